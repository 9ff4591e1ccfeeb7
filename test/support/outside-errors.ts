/** Errors that belong to no test: vitest fails because of them, but its JSON report does not have them. */
import { writeFileSync } from 'node:fs';
import type { Reporter } from 'vitest/node';

export class OutsideErrors implements Reporter {
  readonly #file: string;

  /** @param file gets one line for each; none is made when there are none */
  constructor(file: string) {
    this.#file = file;
  }

  onTestRunEnd(_files: unknown, errors: readonly { readonly message: string }[]): void {
    if (errors.length === 0) return;
    // Anything can be thrown, and each has to leave a line.
    const lines = errors.map(
      ({ message }) => `${String(message).replaceAll('\n', ' ') || 'error'}\n`,
    );
    writeFileSync(this.#file, lines.join(''));
  }
}
