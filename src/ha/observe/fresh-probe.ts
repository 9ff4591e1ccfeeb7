/** Probes PostgreSQL on request, so that peers in a leader race compare current LSNs. */
export class FreshProbe {
  readonly #probe: () => Promise<void>;
  #running: Promise<void> | null = null;
  #next: Promise<void> | null = null;

  constructor(probe: () => Promise<void>) {
    this.#probe = probe;
  }

  /**
   * Callers share the next probe, but never one that has already begun: its LSN could be stale, and the member
   * with the most WAL could lose the race. Rejects if the probe does.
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
    const running = this.#probe().finally(() => {
      this.#running = null;
    });
    this.#running = running;
    return running;
  }
}
