/** A hardware watchdog below the real `WatchdogKeeper`: it outlives daemon and guard, and stands still with its machine. */
import type { Clock } from '../../src/clock.ts';
import { type Watchdog, WatchdogError } from '../../src/fence/watchdog.ts';
import type { WatchdogDevice } from '../../src/fence/watchdog-device.ts';
import { WatchdogKeeper, type WatchdogKeeperOptions } from '../../src/fence/watchdog-keeper.ts';
import type { Scheduler } from './scheduler.ts';
import type { Machine } from './world.ts';

/** For the helper that sets a timeout, ms. */
const HELPER_MS = 20;
/** The minute for which a daemon does not try it again, and an election, ms. */
const BARRED_MS = 65_000;

export class SimWatchdog {
  /** It cannot be opened, and hears no keep-alives; it goes on counting. */
  fails = false;
  #failedAt = Number.NEGATIVE_INFINITY;
  readonly #machine: Machine;
  readonly #scheduler: Scheduler;
  readonly #reset: (heardAt: number) => void;
  #turnOff: () => void = () => undefined;

  constructor(scheduler: Scheduler, machine: Machine, reset: (heardAt: number) => void) {
    this.#scheduler = scheduler;
    this.#machine = machine;
    this.#reset = reset;
  }

  /** Its member may not lead for it. */
  get bars(): boolean {
    return this.#scheduler.now - this.#failedAt < BARRED_MS;
  }

  /** For one life of a daemon, with `watchdog.mode: required`. */
  keeper(daemon: Omit<WatchdogKeeperOptions, 'policy' | 'device' | 'driver'>): Watchdog {
    return new WatchdogKeeper({
      ...daemon,
      policy: { mode: 'required', safetyMarginMs: 0 },
      device: '/dev/watchdog',
      driver: {
        obstacle: () => null,
        endless: () => false,
        open: (seconds) => this.#open(seconds, daemon.clock),
      },
    });
  }

  async #open(seconds: number, clock: Clock): Promise<WatchdogDevice> {
    const device = {
      timeoutMs: 0,
      identity: 'simulated',
      magicClose: true,
      endless: false,
      keepAlive: () => this.#count(device.timeoutMs),
      // Linux takes a new timeout for a keep-alive.
      retime: async (next: number) => {
        this.#count(next * 1000);
        await clock.wait(HELPER_MS);
        device.timeoutMs = next * 1000;
      },
      close: (off: boolean) => {
        if (off) this.#turnOff();
      },
    };
    await device.retime(seconds);
    return device;
  }

  #count(ms: number): void {
    if (this.fails) {
      this.#failedAt = this.#scheduler.now;
      throw new WatchdogError('/dev/watchdog: EIO');
    }
    this.#turnOff();
    const { now } = this.#scheduler;
    this.#turnOff = this.#machine.later(ms, () => this.#reset(now));
  }
}
