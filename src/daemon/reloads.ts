/** Applies reloads in order, so that the file that was read last takes effect last. */
export class Reloads {
  readonly #logError: (text: string) => void;
  #applied: Promise<void> = Promise.resolve();
  #saved: Promise<unknown> = Promise.resolve();

  constructor(logError: (text: string) => void) {
    this.#logError = logError;
  }

  /**
   * @param apply must have its own timeout
   * @param save runs after a successful `apply`, also in order. No reload waits for it, as the disk may
   * hang.
   */
  add(apply: () => Promise<void>, save: () => Promise<unknown>): void {
    const applying = this.#applied.then(apply);
    this.#applied = applying.catch((error: unknown) =>
      this.#logError(`reload failed: ${String(error)}`),
    );
    this.#saved = Promise.all([applying, this.#saved]).then(save, () => undefined);
  }
}
