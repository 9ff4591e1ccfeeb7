/** A hardware watchdog below the real `WatchdogKeeper`: it outlives daemon and guard, and stands still with its machine. */
import type { Clock } from '../../src/base/clock.ts';
import type { WatchdogPolicy } from '../../src/core/model/watchdog.ts';
import { TimeoutRefused, type Watchdog, WatchdogError } from '../../src/fence/watchdog.ts';
import type { WatchdogDevice } from '../../src/fence/watchdog-device.ts';
import { WatchdogKeeper, type WatchdogKeeperOptions } from '../../src/fence/watchdog-keeper.ts';
import type { Scheduler } from './scheduler.ts';
import type { Setup } from './watchdog-setups.ts';
import type { Machine } from './world.ts';

/** For the helper that sets a timeout, ms. */
const HELPER_MS = 20;
/** The minute for which a daemon does not try it again, and an election, ms. */
const BARRED_MS = 65_000;

const POLICIES: Readonly<Record<Setup, WatchdogPolicy>> = {
  tight: { mode: 'required', safetyMarginMs: 0 },
  default: { mode: 'automatic', safetyMarginMs: 5000 },
  half: { mode: 'automatic', safetyMarginMs: null },
  nowayout: { mode: 'required', safetyMarginMs: 0 },
  fixed: { mode: 'automatic', safetyMarginMs: 0 },
};
/** Of a device that takes no other timeout, ms. */
const FIXED_MS = 8000;

/** As scripts/env/watchdog-kernel.sh finds Linux to be. */
export class SimWatchdog {
  /** It cannot be opened, and hears no keep-alives; it goes on counting. */
  fails = false;
  /** Its daemon has proven a lease since it began, and since the last pause: only that activates it. */
  proven = false;
  #failedAt = Number.NEGATIVE_INFINITY;
  readonly #machine: Machine;
  readonly #scheduler: Scheduler;
  readonly #reset: (heardAt: number) => void;
  readonly #setup: Setup;
  #timeoutMs = FIXED_MS;
  /** `abandoned`: closed and counting. */
  #state: 'off' | 'open' | 'abandoned' = 'off';
  /** The last that a daemon has said of it is that it cannot be used. */
  #declined = false;
  #cancel: () => void = () => undefined;

  constructor(
    scheduler: Scheduler,
    machine: Machine,
    setup: Setup,
    reset: (heardAt: number) => void,
  ) {
    this.#scheduler = scheduler;
    this.#machine = machine;
    this.#setup = setup;
    this.#reset = reset;
  }

  get failedLately(): boolean {
    return this.#scheduler.now - this.#failedAt < BARRED_MS;
  }

  /** Its member may not lead for it. */
  get bars(): boolean {
    return this.failedLately && POLICIES[this.#setup].mode === 'required';
  }

  /** It answers for the lease by itself. Not once it was closed: that is a keep-alive which no proof has allowed. */
  get fences(): boolean {
    if (!this.proven || this.failedLately || this.#state === 'abandoned') return false;
    return this.#state === 'open' || !this.#declined || POLICIES[this.#setup].mode === 'required';
  }

  /** Nothing turns it off, and it hears nothing: no daemon can avert the reset. */
  get doomed(): boolean {
    return this.#setup === 'nowayout' && this.failedLately;
  }

  /** For one life of a daemon. */
  keeper(daemon: Omit<WatchdogKeeperOptions, 'policy' | 'device' | 'driver'>): Watchdog {
    this.proven = false;
    const keeper = new WatchdogKeeper({
      ...daemon,
      onChange: (why) => {
        this.#declined = why.includes('cannot be used');
        daemon.onChange(why);
      },
      policy: POLICIES[this.#setup],
      device: '/dev/watchdog',
      driver: {
        obstacle: () => null,
        nowayout: () => this.#setup === 'nowayout',
        open: (seconds) => this.#open(seconds, daemon.clock),
      },
    });
    const proven = keeper.proven.bind(keeper);
    keeper.proven = (...proof) => {
      this.proven = true;
      proven(...proof);
    };
    return keeper;
  }

  /** Closed without being turned off, as when its daemon is killed. */
  abandon(): void {
    if (this.#state !== 'open') return;
    this.#state = 'abandoned';
    if (!this.fails) this.#count();
  }

  turnOff(): void {
    this.#cancel();
    this.#state = 'off';
  }

  async #open(seconds: number, clock: Clock): Promise<WatchdogDevice> {
    const device = {
      timeoutMs: 0,
      identity: 'simulated',
      magicClose: true,
      nowayout: this.#setup === 'nowayout',
      keepAlive: () => this.#count(),
      changeTimeout: async (next: number) => {
        if (this.#setup !== 'fixed') this.#count(next * 1000);
        const refused = this.#timeoutMs > next * 1000;
        if (refused) this.#failedAt = this.#scheduler.now;
        await clock.wait(HELPER_MS);
        if (refused) throw new TimeoutRefused(`/dev/watchdog cannot be told to wait for ${next} s`);
        device.timeoutMs = this.#timeoutMs;
      },
      close: (off: boolean) => (off && !device.nowayout ? this.turnOff() : this.abandon()),
    };
    if (this.#state === 'off' || this.fails) this.#count();
    this.#state = 'open';
    await device.changeTimeout(seconds).catch((error: unknown) => {
      device.close(true);
      throw error;
    });
    return device;
  }

  #count(timeoutMs = this.#timeoutMs): void {
    const { now } = this.#scheduler;
    if (this.fails) {
      this.#failedAt = now;
      throw new WatchdogError('/dev/watchdog: EIO');
    }
    this.#cancel();
    this.#timeoutMs = timeoutMs;
    this.#cancel = this.#machine.later(timeoutMs, () => this.#reset(now));
  }
}
