/**
 * Runs one piece of work at a time. Callers share the next run and never one that has begun, so a
 * result reflects everything that happened before the call.
 */
export class SingleFlight<T> {
  readonly #work: () => Promise<T>;
  readonly #pause: () => unknown;
  #ready: Promise<unknown> = Promise.resolve();
  #next: Promise<T> | null = null;

  /** @param pause is awaited between two runs, and must not reject */
  constructor(work: () => Promise<T>, pause: () => unknown = () => undefined) {
    this.#work = work;
    this.#pause = pause;
  }

  /** Settles as the run does. A failure does not affect later runs. */
  run(): Promise<T> {
    if (this.#next === null) {
      this.#next = this.#ready.then(() => {
        this.#next = null;
        return this.#work();
      });
      this.#ready = this.#next.then(this.#pause, this.#pause);
    }
    return this.#next;
  }
}
