/**
 * Checks a primary and its disk between HA cycles, and wakes the loop when one of them is late. The cycle decides
 * whether that is a hang; without this check it would notice one up to `loop_wait` later.
 */
import type { Parts } from '../parts.ts';
import type { DiskProbe } from './disk-probe.ts';
import { isFrozen } from './liveness.ts';

/** The interval is a tenth of the hang timeout, within these limits. Each check writes to the file system's journal. */
const INTERVAL_MS = { least: 1000, most: 5000 };
const LATE_MS = 500;

export class HangWatch {
  readonly #parts: Pick<Parts, 'clock' | 'configuration' | 'postmaster' | 'session'>;
  readonly #disk: DiskProbe;
  readonly #wake: (why: string) => void;
  #cancel: (() => void) | null = null;
  #querying = false;
  #reported = false;

  constructor(parts: Parts, disk: DiskProbe, wake: (why: string) => void) {
    this.#parts = parts;
    this.#disk = disk;
    this.#wake = wake;
  }

  get running(): boolean {
    return this.#cancel !== null;
  }

  get late(): boolean {
    return this.#reported;
  }

  /** Does nothing if the watch is already running. */
  start(): void {
    if (this.#cancel === null) this.#check();
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = null;
  }

  #check(): void {
    const { clock, configuration, postmaster, session } = this.#parts;
    this.#cancel = null;
    if (postmaster.current() === null) return;
    const { least, most } = INTERVAL_MS;
    const hangMs = configuration.settings.timeouts?.hangMs ?? Number.POSITIVE_INFINITY;
    const intervalMs = Math.min(most, Math.max(least, hangMs / 10));
    this.#disk.startIfDue(0);
    if (session.connected && !this.#querying) {
      this.#querying = true;
      const done = (): void => {
        this.#querying = false;
      };
      session.query('SELECT', most).then(done, done);
    }
    this.#cancel = clock.after(LATE_MS, () => {
      this.#cancel = clock.after(intervalMs - LATE_MS, () => this.#check());
      this.#report();
    });
  }

  /** Wakes the loop once per delay. After that the loop schedules its own probes. */
  #report(): void {
    const disk = this.#disk.pendingSince !== null;
    const late = disk || this.#querying || isFrozen(this.#parts.postmaster.current());
    if (late && !this.#reported)
      this.#wake(`${disk ? 'the data disk' : 'PostgreSQL'} is slow to respond`);
    this.#reported = late;
  }
}
