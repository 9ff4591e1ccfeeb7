/** Reloads, one after the other: the file that was read last is in force at the end. */
export class Reloads {
  readonly #complain: (text: string) => void;
  #applied: Promise<void> = Promise.resolve();
  #kept: Promise<unknown> = Promise.resolve();

  constructor(complain: (text: string) => void) {
    this.#complain = complain;
  }

  /**
   * @param apply is bounded
   * @param keep follows when it was applied, also one after the other. No reload waits for it: on a disk that
   *   hangs it may never end
   */
  add(apply: () => Promise<void>, keep: () => Promise<unknown>): void {
    const applying = this.#applied.then(apply);
    this.#applied = applying.catch((error: unknown) =>
      this.#complain(`reload failed: ${String(error)}`),
    );
    this.#kept = Promise.all([applying, this.#kept]).then(keep, () => undefined);
  }
}
