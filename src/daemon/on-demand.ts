/** Loads something when it is first needed. Callers share one attempt, and the call after a failure tries again. */
export class OnDemand<T> {
  readonly #load: () => Promise<T>;
  #attempt: Promise<T> | null = null;

  constructor(load: () => Promise<T>) {
    this.#load = load;
  }

  /** It is loaded, or being loaded. */
  get isInUse(): boolean {
    return this.#attempt !== null;
  }

  get(): Promise<T> {
    this.#attempt ??= this.#load().catch((error: unknown) => {
      this.#attempt = null;
      throw error;
    });
    return this.#attempt;
  }
}
