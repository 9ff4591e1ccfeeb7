/** A small file in state_dir that tells the next run what it must know before etcd answers. */
import { messageOf } from '../base/errors.ts';
import { readIfThere, writePrivate } from '../base/files.ts';
import { WarnOnce } from '../base/warn-once.ts';

export class StateFile {
  readonly #path: string;
  readonly #failures: WarnOnce;
  #saved: string | null = null;
  #saving = false;

  constructor(path: string, warn: (text: string) => void) {
    this.#path = path;
    this.#failures = new WarnOnce(warn);
  }

  /** Returns null if the file does not exist. */
  async load(): Promise<string | null> {
    this.#saved = await readIfThere(this.#path);
    return this.#saved;
  }

  /** A null text removes the file. Returns null if no write was begun. Never rejects. */
  save(text: string | null): Promise<void> | null {
    return text === this.#saved || this.#saving ? null : this.#write(text);
  }

  async #write(text: string | null): Promise<void> {
    this.#saving = true;
    try {
      await writePrivate(this.#path, text);
      this.#saved = text;
    } catch (error) {
      this.#failures.warn(`could not update ${this.#path}: ${messageOf(error)}`);
    } finally {
      this.#saving = false;
    }
  }
}
