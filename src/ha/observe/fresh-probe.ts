/** Probes PostgreSQL on request, so that peers in a leader race compare current LSNs. */
export class FreshProbe {
  readonly #look: () => Promise<void>;
  #running: Promise<void> | null = null;
  #next: Promise<void> | null = null;

  constructor(look: () => Promise<void>) {
    this.#look = look;
  }

  /**
   * One look for all who ask until it begins. Never one that has begun before: what has come since is not in it, and a
   * member that had more would lose its race (simulator, ry-666). Rejects as the look does.
   */
  take(): Promise<void> {
    if (this.#running === null) return this.#begin();
    this.#next ??= this.#running
      .catch(() => undefined)
      .then(() => {
        this.#next = null;
        return this.#begin();
      });
    return this.#next;
  }

  #begin(): Promise<void> {
    const running = this.#look().finally(() => {
      this.#running = null;
    });
    this.#running = running;
    return running;
  }
}
