/** Runs pieces of work beside a loop that must not wait for them, one of each name at a time. */
import type { Clock } from './clock.ts';

export class Background {
  readonly #clock: Clock;
  readonly #onError: (what: string, error: unknown) => void;
  /** By name, when the work may start again. It is infinite while the work runs. */
  readonly #notBefore = new Map<string, number>();

  constructor(clock: Clock, onError: (what: string, error: unknown) => void) {
    this.#clock = clock;
    this.#onError = onError;
  }

  /** Starts `work` unless it runs or ended less than `pauseMs` ago. */
  start(what: string, pauseMs: number, work: () => Promise<void>): void {
    for (const [name, at] of this.#notBefore)
      if (at <= this.#clock.now()) this.#notBefore.delete(name);
    if (this.#notBefore.has(what)) return;
    this.#notBefore.set(what, Number.POSITIVE_INFINITY);
    void work()
      .catch((error: unknown) => this.#onError(what, error))
      .then(() => this.#notBefore.set(what, this.#clock.now() + pauseMs));
  }
}
