/** Applies reloads in order, so that the file that was read last takes effect last. */
import pLimit from 'p-limit';

export class Reloads {
  readonly #logError: (text: string) => void;
  readonly #applyInTurn = pLimit(1);
  readonly #saveInTurn = pLimit(1);

  constructor(logError: (text: string) => void) {
    this.#logError = logError;
  }

  /**
   * @param apply must have its own timeout
   * @param save runs after a successful `apply`, also in order. No reload waits for it, as the disk may
   * hang.
   */
  add(apply: () => Promise<void>, save: () => Promise<unknown>): void {
    void this.#applyInTurn(() =>
      apply().then(
        () => void this.#saveInTurn(save),
        (error: unknown) => this.#logError(`reload failed: ${String(error)}`),
      ),
    );
  }
}
