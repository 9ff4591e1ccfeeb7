/**
 * Manages the hardware watchdog. It is active while this node leads, and only confirmed lease renewals ping
 * it. It is turned off once PostgreSQL is known not to accept writes.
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
  watchdogTimeoutProblem,
} from '../core/model/watchdog.ts';
import { TimeoutRefused, type Watchdog, WatchdogError } from './watchdog.ts';
import type { WatchdogDevice, WatchdogDriver } from './watchdog-device.ts';

/** How long a failed device is not retried. With `mode: required`, other members lead meanwhile. */
const RETRY_MS = 60_000;
/** How long the result of checking a closed device is cached. */
const CHECK_CACHE_MS = 1000;
/** A device that has not reset the machine this long after its timeout is considered broken. */
const OVERDUE_MS = 2000;

export interface WatchdogKeeperOptions {
  readonly clock: Clock;
  readonly policy: WatchdogPolicy;
  readonly driver: WatchdogDriver;
  /** The device's path, for log messages. */
  readonly device: string;
  /** The current `ttl` setting. */
  readonly ttlMs: () => number;
  readonly log: Log;
  /** Called when the watchdog becomes usable or unusable. */
  readonly onChange: (why: string) => void;
}

export class WatchdogKeeper implements Watchdog {
  readonly #options: WatchdogKeeperOptions;
  #device: WatchdogDevice | null = null;
  /** The timeout that was last requested successfully, or 'failed' if the last request failed. */
  #seconds: number | 'failed' = 0;
  /** When the device resets the machine unless it is pinged, in monotonic ms. */
  #resetAt: number | null = null;
  /** The ttl of the lease whose renewal was last confirmed. */
  #leaseTtlMs = Number.POSITIVE_INFINITY;
  /** The pending operation that opens the device or changes its timeout. */
  #changing: Promise<void> | null = null;
  /** The latest allowed time of a reset, in monotonic ms. Null while the watchdog is released. */
  #deadline: number | null = null;
  /** True if the deadline changed, or a retry became due, during the pending operation. */
  #wantedAgain = false;
  #closed = false;
  #failure: { readonly why: string; readonly at: number } | null = null;
  #checked: { readonly at: number; readonly why: string | null } | null = null;
  readonly #problems = new WarnOnce((text) => this.#logProblem(text));
  /** Cancels the periodic pings of a released nowayout device. Null while none are scheduled. */
  #cancelIdlePings: (() => void) | null = null;

  constructor(options: WatchdogKeeperOptions) {
    this.#options = options;
  }

  get resetAt(): number | null {
    return this.#cancelIdlePings === null ? this.#resetAt : null;
  }

  get changing(): Promise<void> | null {
    return this.#changing;
  }

  proven(deadline: number, leaseTtlMs = Number.POSITIVE_INFINITY): void {
    this.#leaseTtlMs = leaseTtlMs;
    const { timeoutMs = 0 } = this.#device ?? {};
    // Shorten the timeout if a ping would outlast the lease. Otherwise a consistently slow etcd would get a
    // primary fenced although all its renewals succeed.
    this.#setDeadline(deadline, keepsTooLong(this.#options.clock.now(), timeoutMs, deadline));
    // During a change it is unknown which timeout a ping would start.
    if (this.#device !== null && this.#changing === null) this.#keepAlive(this.#device, deadline);
  }

  async ready(deadline = this.#deadline ?? Number.POSITIVE_INFINITY): Promise<void> {
    const { clock, device, policy } = this.#options;
    if (secondsBefore(deadline, clock.now()) > 0) this.#setDeadline(deadline);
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
    if (device === null || this.#cancelIdlePings !== null) return;
    if (device.nowayout) {
      this.#startIdlePings(device);
      // Restore the usual timeout. With a shortened one, a brief stall of the daemon would reset the
      // machine.
      if (this.#changing === null && this.#recentFailure() === null) this.#prepare();
      return;
    }
    this.#closeDevice(true);
    this.#options.log('info', `the watchdog ${this.#options.device} is turned off`);
  }

  facts(): WatchdogFacts {
    const required = this.#options.policy.mode === 'required';
    const why = required ? this.#cachedProblem() : this.#recentFailure();
    if (required && why !== null) return { state: 'failed', failure: why };
    if (this.#device !== null && this.#cancelIdlePings === null)
      return { state: 'active', failure: null };
    return { state: why === null ? 'idle' : 'failed', failure: null };
  }

  close(stopped: boolean): void {
    this.#stopIdlePings();
    const { log, device } = this.#options;
    const { timeoutMs, nowayout: endless } = this.#device ?? { timeoutMs: 0, nowayout: false };
    this.#closed = true;
    if (this.#device !== null && (endless || !stopped))
      log(
        'critical',
        `${device} resets this machine in ${timeoutMs} ms: ${endless ? 'the watchdog cannot be turned off (nowayout)' : 'PostgreSQL may still be running'}`,
      );
    this.#closeDevice(stopped);
  }

  /** After `ttl` is raised, the leader key may still be on the previous, shorter lease. */
  get #ttlMs(): number {
    return Math.min(this.#options.ttlMs(), this.#leaseTtlMs);
  }

  #recentFailure(): string | null {
    const failed = this.#failure;
    return failed !== null && this.#options.clock.now() - failed.at < RETRY_MS ? failed.why : null;
  }

  /** Cached, because health checks call it and must stay cheap (rule F6). */
  #cachedProblem(): string | null {
    const now = this.#options.clock.now();
    if (this.#checked === null || now - this.#checked.at >= CHECK_CACHE_MS)
      this.#checked = { at: now, why: this.#findProblem() };
    return this.#checked.why;
  }

  /** Returns why the device cannot be used, or null if no reason is known. */
  #findProblem(): string | null {
    const { device, driver, policy } = this.#options;
    const failed = this.#recentFailure();
    if (failed !== null) return failed;
    if (this.#device !== null) return null;
    const obstacle = driver.obstacle();
    if (obstacle !== null) return `the watchdog ${device} cannot be used: ${obstacle}`;
    if (policy.mode === 'automatic' && driver.nowayout())
      return `the watchdog ${device} is not used: it cannot be turned off (nowayout), so stopping the daemon would reset the machine; set watchdog.mode: required to use it anyway`;
    const seconds = watchdogSeconds(this.#ttlMs, policy);
    const unfit = watchdogTimeoutProblem(seconds * 1000, this.#ttlMs);
    return unfit === null ? null : `the watchdog ${device} cannot be used: ${unfit}`;
  }

  #setDeadline(deadline: number, shorten = false): void {
    this.#wantedAgain ||= deadline !== this.#deadline;
    this.#deadline = deadline;
    this.#stopIdlePings();
    if (this.#changing === null) this.#prepare(shorten);
  }

  get #inTime(): boolean {
    return this.#deadline === null || (this.#resetAt ?? 0) <= this.#deadline;
  }

  get #usualSeconds(): number {
    return watchdogSeconds(this.#ttlMs, this.#options.policy);
  }

  /**
   * Opens the device or changes its timeout. Both act as a ping, so the timeout is limited to the rest of
   * the lease (field D5).
   */
  #prepare(shorten = false): void {
    const device = this.#device;
    const deadline = this.#deadline ?? Number.POSITIVE_INFINITY;
    const usual = this.#usualSeconds;
    const seconds = Math.min(usual, secondsBefore(deadline, this.#options.clock.now()));
    if (device === null) {
      const why = this.#findProblem();
      if (why !== null && this.#recentFailure() === null) this.#fail(why);
      if (why === null && seconds > 0 && !this.#closed) this.#change(this.#open(seconds));
      return;
    }
    // An open device is running, so its timeout is adjusted even after a recent failure.
    if (this.#seconds === usual && this.#inTime && !(shorten && seconds > 0)) return;
    const least = Math.max(1, seconds);
    if (least !== this.#seconds) this.#change(this.#retime(device, least));
  }

  /** Tracks an operation on the device, and then applies any request that arrived meanwhile. */
  #change(work: Promise<void>): void {
    this.#wantedAgain = false;
    this.#changing = work
      .catch((error: unknown) => this.#fail(messageOf(error)))
      .then(async () => {
        this.#changing = null;
        this.#stopIdlePings();
        if (this.#deadline === null) this.release();
        else if (this.#wantedAgain) this.proven(this.#deadline, this.#leaseTtlMs);
        await this.#changing;
      });
  }

  /** @throws WatchdogError if the device's timeout is too short for the interval between renewals */
  #accept(device: WatchdogDevice, seconds: number): void {
    const exact = device.timeoutMs === seconds * 1000;
    const unfit = watchdogTimeoutProblem(
      exact ? this.#usualSeconds * 1000 : device.timeoutMs,
      this.#ttlMs,
    );
    if (unfit !== null)
      throw new WatchdogError(`the watchdog ${this.#options.device} cannot be used: ${unfit}`);
    this.#seconds = seconds;
  }

  #onlyTooShort(error: unknown, seconds: number): boolean {
    return error instanceof TimeoutRefused && seconds < this.#usualSeconds;
  }

  /** Closes a failed device. A nowayout device stays open, because it must still be pinged. */
  #giveUp(device: WatchdogDevice): void {
    this.#seconds = 'failed';
    if (this.#device === device && !device.nowayout) this.#closeDevice(true);
  }

  async #open(seconds: number): Promise<void> {
    const { clock, device: name, driver, log, onChange } = this.#options;
    const openedAt = clock.now();
    let device: WatchdogDevice;
    try {
      device = await driver.open(seconds);
    } catch (error) {
      // Some devices have a fixed timeout, which may still be short enough.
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
    // If a previous run left the device running, only a changed timeout has restarted its timer so far.
    if (this.#deadline !== null) this.#keepAlive(device, this.#deadline);
    onChange('the watchdog is active');
  }

  async #retime(device: WatchdogDevice, seconds: number): Promise<void> {
    const { clock, device: name, log } = this.#options;
    const [askedAt, formerMs] = [clock.now(), device.timeoutMs];
    try {
      await device.changeTimeout(seconds);
      if (this.#device !== device) return;
      // Linux treats a new timeout as a ping, unless the driver refuses it
      // (scripts/env/watchdog-kernel.sh).
      if (device.timeoutMs !== formerMs) this.#resetAt = askedAt + device.timeoutMs;
      this.#accept(device, seconds);
    } catch (error) {
      const first = this.#seconds !== 'failed';
      this.#seconds = 'failed';
      // This has cost only one ping.
      if (this.#onlyTooShort(error, seconds) && this.#inTime) return;
      // Retry once: the load that delayed a renewal may also fail the helper, and should not cause a
      // failover.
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
      // The timer keeps running. Unless a later ping succeeds, PostgreSQL is stopped before the reset.
      this.#fail(messageOf(error));
      if (this.#resetAt !== null && now > this.#resetAt + OVERDUE_MS) this.#closeDevice(false);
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
    // Most machines have no watchdog, and the default mode uses one only if it exists.
    const missing = driver.obstacle()?.includes('ENOENT') === true;
    const level = policy.mode === 'required' ? 'error' : missing ? 'info' : 'warning';
    log(level, text);
  }

  #closeDevice(off: boolean): void {
    this.#device?.close(off);
    this.#device = null;
    this.#resetAt = null;
  }

  /** Keeps pinging a released nowayout device, which would otherwise reset a machine with nothing to fence. */
  #startIdlePings(device: WatchdogDevice): void {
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
      this.#cancelIdlePings = clock.after(device.timeoutMs / 4, next);
    };
    next();
  }

  #stopIdlePings(): void {
    this.#cancelIdlePings?.();
    this.#cancelIdlePings = null;
  }
}
