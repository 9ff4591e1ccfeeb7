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

/**
 * Returns a function that starts `work` without waiting for it, unless it runs or began less than `everyMs` ago.
 * A failure is ignored.
 */
export function throttled<Args extends unknown[]>(
  clock: Pick<Clock, 'now'>,
  everyMs: number,
  work: (...args: Args) => Promise<unknown>,
): (...args: Args) => void {
  let notBefore = Number.NEGATIVE_INFINITY;
  return (...args) => {
    const now = clock.now();
    if (now < notBefore) return;
    notBefore = Number.POSITIVE_INFINITY;
    const ended = (): void => {
      notBefore = now + everyMs;
    };
    work(...args).then(ended, ended);
  };
}
