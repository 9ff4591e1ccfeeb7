/** Checks a standby's disk between HA cycles, so that the leader knows whether the standby could replace it. */
import type { Parts } from '../parts.ts';

/** The hang timeout is at least this long unless it is configured, ms. */
const HANG_MS = 10_000;

export class StandbyDiskWatch {
  readonly #parts: Pick<Parts, 'clock' | 'configuration' | 'postmaster'>;
  readonly #check: () => void;
  #cancel: (() => void) | null = null;

  constructor(parts: Parts, check: () => void) {
    this.#parts = parts;
    this.#check = check;
  }

  set(running: boolean): void {
    if (running) this.#cancel ??= this.#schedule();
    else {
      this.#cancel?.();
      this.#cancel = null;
    }
  }

  #schedule(): () => void {
    const { clock, configuration, postmaster } = this.#parts;
    return clock.after((configuration.settings.timeouts?.hangMs ?? HANG_MS) / 3, () => {
      this.#cancel = null;
      if (postmaster.current() === null) return;
      this.#check();
      this.set(true);
    });
  }
}
