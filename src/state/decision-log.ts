/** `journal.jsonl`: each changed decision with the observation behind it, so that it can be replayed. */
import { appendFile, rename, stat } from 'node:fs/promises';
import { join } from 'node:path';
import pLimit from 'p-limit';
import { makePrivateFolder } from '../base/files.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { DecisionEntry, DecisionLog } from './state.ts';

const FILE = 'journal.jsonl';
/** One older file is kept. */
const ROTATE_AT_BYTES = 4_000_000;
/** Further entries are dropped: a slow disk must not hold up decisions or fill the heap. */
const MAX_PENDING = 100;

export class DecisionLogFile implements DecisionLog {
  readonly #directory: string;
  readonly #errors: WarnOnce;
  readonly #inTurn = pLimit(1);

  constructor(directory: string, warn: (text: string) => void) {
    this.#directory = directory;
    this.#errors = new WarnOnce(warn);
  }

  append(entry: DecisionEntry): void {
    if (this.#inTurn.activeCount + this.#inTurn.pendingCount >= MAX_PENDING) return;
    this.#inTurn(() => this.#write(`${JSON.stringify(entry)}\n`)).then(
      () => this.#errors.see(),
      (error: unknown) => this.#errors.see(`could not write journal.jsonl: ${String(error)}`),
    );
  }

  async #write(line: string): Promise<void> {
    await makePrivateFolder(this.#directory);
    const path = join(this.#directory, FILE);
    const size = (await stat(path).catch(() => null))?.size ?? 0;
    if (size > ROTATE_AT_BYTES) await rename(path, `${path}.1`);
    await appendFile(path, line, { mode: 0o600 });
  }
}
