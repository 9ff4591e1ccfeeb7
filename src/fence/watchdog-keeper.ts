/**
 * Keeps the hardware watchdog: active while this node leads, kept alive by proven renewals and by
 * nothing else, turned off on proof that nothing is left to reset the machine for (contract 5.18).
 */

import type { Clock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log/log.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { WatchdogFacts } from '../core/model/model.ts';
import {
  keepsTooLong,
  secondsBefore,
  type WatchdogPolicy,
  watchdogSeconds,
  watchdogUnfit,
} from '../core/model/watchdog.ts';
import { TimeoutRefused, type Watchdog, WatchdogError } from './watchdog.ts';
import type { WatchdogDevice, WatchdogDriver } from './watchdog-device.ts';

/** After it could not be used, ms: meanwhile others lead, where it is required. */
const RETRY_MS = 60_000;
/** For a look at a device that is not open, ms. */
const CHECKED_MS = 1000;
/** One that hears nothing and has not reset the machine by so much after its time does not work, ms. */
const OVERDUE_MS = 2000;

export interface WatchdogKeeperOptions {
  readonly clock: Clock;
  readonly policy: WatchdogPolicy;
  readonly driver: WatchdogDriver;
  /** As the log names it. */
  readonly device: string;
  /** The ttl in force. */
  readonly ttlMs: () => number;
  readonly log: Log;
  /** Whether it can be used has changed. */
  readonly onChange: (why: string) => void;
}

export class WatchdogKeeper implements Watchdog {
  readonly #options: WatchdogKeeperOptions;
  #device: WatchdogDevice | null = null;
  /** What it was last asked for, and has taken; or that this has failed. */
  #seconds: number | 'failed' = 0;
  /** Monotonic ms. */
  #resetAt: number | null = null;
  /** Of the lease that was last proven, ms. */
  #leaseTtlMs = Number.POSITIVE_INFINITY;
  /** Opening it, or changing its timeout. */
  #changing: Promise<void> | null = null;
  /** By when it must reset the machine, monotonic ms; null: it is let go. */
  #deadline: number | null = null;
  /** While it was changing. */
  #wantedAgain = false;
  #closed = false;
  #failure: { readonly why: string; readonly at: number } | null = null;
  #checked: { readonly at: number; readonly why: string | null } | null = null;
  readonly #problems = new WarnOnce((text) => this.#logProblem(text));
  /** Ends the keep-alives of a device that nothing turns off; null: it is not fed so. */
  #feeding: (() => void) | null = null;

  constructor(options: WatchdogKeeperOptions) {
    this.#options = options;
  }

  get resetAt(): number | null {
    return this.#feeding === null ? this.#resetAt : null;
  }

  get changing(): Promise<void> | null {
    return this.#changing;
  }

  proven(deadline: number, leaseTtlMs = Number.POSITIVE_INFINITY): void {
    this.#leaseTtlMs = leaseTtlMs;
    const { timeoutMs = 0 } = this.#device ?? {};
    // A store that is slow for good would end a primary whose every renewal is proven.
    this.#want(deadline, keepsTooLong(this.#options.clock.now(), timeoutMs, deadline));
    // While it changes, nobody knows which timeout a keep-alive would begin.
    if (this.#device !== null && this.#changing === null) this.#keepAlive(this.#device, deadline);
  }

  async ready(deadline = this.#deadline ?? Number.POSITIVE_INFINITY): Promise<void> {
    const { clock, device, policy } = this.#options;
    if (secondsBefore(deadline, clock.now()) > 0) this.#want(deadline);
    await this.#changing;
    if (policy.mode !== 'required') return;
    const { failure } = this.facts();
    if (failure !== null || this.resetAt === null || this.resetAt > deadline)
      throw new WatchdogError(failure ?? `${device} would not reset the machine in time`);
  }

  release(): void {
    this.#leaseTtlMs = Number.POSITIVE_INFINITY;
    this.#deadline = null;
    const device = this.#device;
    if (device === null || this.#feeding !== null) return;
    if (device.endless) {
      this.#feed(device);
      // With what was left of a lease, a daemon that is busy for a second would lose its machine.
      if (this.#changing === null && this.#failedLately() === null) this.#prepare();
      return;
    }
    this.#letGo(true);
    this.#options.log('info', `the watchdog ${this.#options.device} is turned off`);
  }

  facts(): WatchdogFacts {
    const required = this.#options.policy.mode === 'required';
    const why = required ? this.#whyLately() : this.#failedLately();
    if (required && why !== null) return { state: 'failed', failure: why };
    if (this.#device !== null && this.#feeding === null) return { state: 'active', failure: null };
    return { state: why === null ? 'idle' : 'failed', failure: null };
  }

  close(stopped: boolean): void {
    this.#starve();
    const { log, device } = this.#options;
    const { timeoutMs, endless } = this.#device ?? { timeoutMs: 0, endless: false };
    this.#closed = true;
    if (this.#device !== null && (endless || !stopped))
      log(
        'critical',
        `${device} resets this machine in ${timeoutMs} ms: ${endless ? 'the watchdog cannot be turned off (nowayout)' : 'PostgreSQL may still be running'}`,
      );
    this.#letGo(stopped);
  }

  /** After ttl was raised the leader key may still be on the lease of before. */
  get #ttlMs(): number {
    return Math.min(this.#options.ttlMs(), this.#leaseTtlMs);
  }

  #failedLately(): string | null {
    const failed = this.#failure;
    return failed !== null && this.#options.clock.now() - failed.at < RETRY_MS ? failed.why : null;
  }

  /** Health checks ask as well, and cost nothing (rule F6). */
  #whyLately(): string | null {
    const now = this.#options.clock.now();
    if (this.#checked === null || now - this.#checked.at >= CHECKED_MS)
      this.#checked = { at: now, why: this.#why() };
    return this.#checked.why;
  }

  /** Why it cannot be used; null: nothing is known against it. */
  #why(): string | null {
    const { device, driver, policy } = this.#options;
    const failed = this.#failedLately();
    if (failed !== null) return failed;
    if (this.#device !== null) return null;
    const obstacle = driver.obstacle();
    if (obstacle !== null) return `the watchdog ${device} cannot be used: ${obstacle}`;
    if (policy.mode === 'automatic' && driver.endless())
      return `the watchdog ${device} is not used: it cannot be turned off (nowayout), so stopping the daemon would reset the machine; set watchdog.mode: required to use it anyway`;
    const seconds = watchdogSeconds(this.#ttlMs, policy);
    const unfit = watchdogUnfit(seconds * 1000, this.#ttlMs);
    return unfit === null ? null : `the watchdog ${device} cannot be used: ${unfit}`;
  }

  #want(deadline: number, shorten = false): void {
    this.#wantedAgain ||= deadline !== this.#deadline;
    this.#deadline = deadline;
    this.#starve();
    if (this.#changing === null) this.#prepare(shorten);
  }

  get #inTime(): boolean {
    return this.#deadline === null || (this.#resetAt ?? 0) <= this.#deadline;
  }

  get #usualSeconds(): number {
    return watchdogSeconds(this.#ttlMs, this.#options.policy);
  }

  /** Opens it, or gives it another timeout. Either is a keep-alive, so it gets no more than the lease has left (field D5). */
  #prepare(shorten = false): void {
    const device = this.#device;
    const deadline = this.#deadline ?? Number.POSITIVE_INFINITY;
    const usual = this.#usualSeconds;
    const seconds = Math.min(usual, secondsBefore(deadline, this.#options.clock.now()));
    if (device === null) {
      const why = this.#why();
      if (why !== null && this.#failedLately() === null) this.#fail(why);
      if (why === null && seconds > 0 && !this.#closed) this.#change(this.#open(seconds));
      return;
    }
    // One that is open counts, whatever has failed lately.
    if (this.#seconds === usual && this.#inTime && !(shorten && seconds > 0)) return;
    const least = Math.max(1, seconds);
    if (least !== this.#seconds) this.#change(this.#retime(device, least));
  }

  /** What is wanted may be something else by its end. */
  #change(work: Promise<void>): void {
    this.#wantedAgain = false;
    this.#changing = work
      .catch((error: unknown) => this.#fail(messageOf(error)))
      .then(async () => {
        this.#changing = null;
        this.#starve();
        if (this.#deadline === null) this.release();
        else if (this.#wantedAgain) this.proven(this.#deadline, this.#leaseTtlMs);
        await this.#changing;
      });
  }

  /** @throws WatchdogError what it has made of `seconds` will not do between two renewals */
  #accept(device: WatchdogDevice, seconds: number): void {
    const obeys = device.timeoutMs === seconds * 1000;
    const unfit = watchdogUnfit(obeys ? this.#usualSeconds * 1000 : device.timeoutMs, this.#ttlMs);
    if (unfit !== null)
      throw new WatchdogError(`the watchdog ${this.#options.device} cannot be used: ${unfit}`);
    this.#seconds = seconds;
  }

  #onlyTooShort(error: unknown, seconds: number): boolean {
    return error instanceof TimeoutRefused && seconds < this.#usualSeconds;
  }

  /** One that nothing turns off is kept, to be fed. */
  #giveUp(device: WatchdogDevice): void {
    this.#seconds = 'failed';
    if (this.#device === device && !device.endless) this.#letGo(true);
  }

  async #open(seconds: number): Promise<void> {
    const { clock, device: name, driver, log, onChange } = this.#options;
    const openedAt = clock.now();
    let device: WatchdogDevice;
    try {
      device = await driver.open(seconds);
    } catch (error) {
      // Some have one timeout, which may do all the same.
      if (!this.#onlyTooShort(error, seconds) || this.#closed) throw error;
      return this.#open(this.#usualSeconds);
    }
    if (this.#closed) return device.close(true);
    this.#device = device;
    this.#resetAt = openedAt + device.timeoutMs;
    try {
      this.#accept(device, seconds);
    } catch (error) {
      this.#giveUp(device);
      throw error;
    }
    this.#failure = null;
    this.#checked = null;
    this.#problems.clear();
    log(
      'info',
      `the watchdog ${name} (${device.identity}) is active with a timeout of ${device.timeoutMs} ms`,
    );
    if (!device.magicClose)
      log(
        'warning',
        `${name} does not support magic close: if the daemon is killed, the watchdog turns off and only the guard process can fence PostgreSQL`,
      );
    // One that an earlier life left counting has heard nothing yet, unless it took the timeout.
    if (this.#deadline !== null) this.#keepAlive(device, this.#deadline);
    onChange('the watchdog is active');
  }

  async #retime(device: WatchdogDevice, seconds: number): Promise<void> {
    const { clock, device: name, log } = this.#options;
    const [askedAt, formerMs] = [clock.now(), device.timeoutMs];
    try {
      await device.retime(seconds);
      if (this.#device !== device) return;
      // Linux takes a new timeout for a keep-alive (scripts/env/watchdog-kernel.sh); not one that the driver refuses.
      if (device.timeoutMs !== formerMs) this.#resetAt = askedAt + device.timeoutMs;
      this.#accept(device, seconds);
    } catch (error) {
      const first = this.#seconds !== 'failed';
      this.#seconds = 'failed';
      // It has missed one keep-alive by that.
      if (this.#onlyTooShort(error, seconds) && this.#inTime) return;
      // One failure of the helper, under the load that made a proof slow, is no reason for a failover.
      this.#wantedAgain ||= first;
      if (first) return;
      this.#giveUp(device);
      throw error;
    }
    if (device.timeoutMs === formerMs && this.#deadline !== null)
      this.#keepAlive(device, this.#deadline);
    log('info', `the watchdog ${name} has a timeout of ${device.timeoutMs} ms now`);
  }

  #keepAlive(device: WatchdogDevice, deadline: number): void {
    const now = this.#options.clock.now();
    if (keepsTooLong(now, device.timeoutMs, deadline)) return;
    try {
      device.keepAlive();
      this.#resetAt = now + device.timeoutMs;
    } catch (error) {
      // It goes on counting: PostgreSQL is stopped before it resets the machine, unless a later one is heard.
      this.#fail(messageOf(error));
      if (this.#resetAt !== null && now > this.#resetAt + OVERDUE_MS) this.#letGo(false);
    }
  }

  #fail(why: string): void {
    const text = why.includes(this.#options.device) ? why : `${this.#options.device}: ${why}`;
    this.#failure = { why: text, at: this.#options.clock.now() };
    this.#checked = null;
    this.#problems.see(text);
    this.#options.onChange('the watchdog cannot be used');
  }

  #logProblem(text: string): void {
    const { log, policy, driver } = this.#options;
    // Most machines have none, and by default one is used only where there is one.
    const missing = driver.obstacle()?.includes('ENOENT') === true;
    const level = policy.mode === 'required' ? 'error' : missing ? 'info' : 'warning';
    log(level, text);
  }

  #letGo(off: boolean): void {
    this.#device?.close(off);
    this.#device = null;
    this.#resetAt = null;
  }

  /** It would reset a machine on which there is nothing to fence. */
  #feed(device: WatchdogDevice): void {
    const { clock, device: name, log } = this.#options;
    log(
      'warning',
      `the watchdog ${name} cannot be turned off (nowayout): it is kept alive while this daemon runs, and resets the machine ${device.timeoutMs} ms after the daemon exits`,
    );
    const next = (): void => {
      try {
        device.keepAlive();
        this.#resetAt = clock.now() + device.timeoutMs;
      } catch (error) {
        this.#fail(messageOf(error));
      }
      this.#feeding = clock.after(device.timeoutMs / 4, next);
    };
    next();
  }

  #starve(): void {
    this.#feeding?.();
    this.#feeding = null;
  }
}
