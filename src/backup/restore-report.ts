/** What a restore changed or left out. It is printed, and kept in files with the source's own configuration. */
import { join } from 'node:path';
import { makePrivateFolder, writeAtomically } from '../base/files.ts';

const MOST_WARNINGS = 1000;

export class RestoreReport {
  readonly lines: string[] = [];
  readonly #files = new Map<string, string>();
  readonly #warnings = new Set<string>();

  /** Names come from the database, so control characters must not reach the terminal. */
  say(line: string): void {
    this.lines.push(line.replace(/\p{Cc}/gu, ' '));
  }

  /** False for a repetition: pgBackRest runs once for each WAL file, and may warn each time. */
  warn(text: string): boolean {
    if (this.#warnings.has(text)) return false;
    if (this.#warnings.size < MOST_WARNINGS) {
      this.#warnings.add(text);
      this.say(`Warning: ${text}`);
    }
    return true;
  }

  /** Appends to a file that `save` writes. */
  keep(file: string, text: string): void {
    this.#files.set(file, (this.#files.get(file) ?? '') + text);
  }

  /** The files are private, because settings can hold passwords. */
  async save(folder: string): Promise<void> {
    this.keep('report.txt', `${this.lines.join('\n')}\n`);
    await makePrivateFolder(folder);
    for (const [file, text] of this.#files) await writeAtomically(join(folder, file), text, 0o600);
  }
}
