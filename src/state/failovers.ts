/** `failovers.json`: a copy of the failover records, for a daemon that starts while etcd is unreachable. */
import { join } from 'node:path';
import { makePrivateFolder, readIfThere, replaceWithoutSync } from '../base/files.ts';

const FILE = 'failovers.json';

export class FailoversFile {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  read(): Promise<string | null> {
    return readIfThere(join(this.#directory, FILE));
  }

  /** Without fsync, which would compete with a new primary's first commits. */
  async write(text: string): Promise<void> {
    await makePrivateFolder(this.#directory);
    await replaceWithoutSync(join(this.#directory, FILE), text, 0o600);
  }
}
