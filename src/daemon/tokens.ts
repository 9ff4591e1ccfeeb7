/** The API tokens that this daemon accepts: those last seen in etcd, with a copy in `tokens.json`. */
import { join } from 'node:path';
import { decodeTokens, type StoredToken } from '../api/http/tokens.ts';
import { messageOf } from '../base/errors.ts';
import { readIfThere, writePrivate } from '../base/files.ts';
import type { Log } from '../base/log/log.ts';
import { SingleFlight } from '../base/single-flight.ts';

export class Tokens {
  readonly #path: string;
  readonly #log: Log;
  readonly #saves = new SingleFlight(() => this.#save());
  /** The value of the key, or null if it is absent. */
  #value: string | null = null;
  #tokens: readonly StoredToken[] | undefined;
  #saveFailed = false;

  constructor(stateDirectory: string, log: Log) {
    this.#path = join(stateDirectory, 'tokens.json');
    this.#log = log;
  }

  /** Undefined if the cluster has never had a token. */
  get current(): readonly StoredToken[] | undefined {
    return this.#tokens;
  }

  /** Reads the copy. Call it before etcd is read. An unreadable copy counts as invalid, not as absent. */
  async load(): Promise<void> {
    this.#use(await readIfThere(this.#path).catch(() => ''), this.#path);
  }

  /** Applies the value that etcd has. Resolves when the copy is written, and never rejects. */
  async update(value: string | null): Promise<void> {
    if (value === this.#value && !this.#saveFailed) return;
    if (value !== this.#value) this.#use(value, 'the etcd key tenure/tokens');
    await this.#saves.run();
  }

  #use(value: string | null, source: string): void {
    const tokens = value === null ? undefined : decodeTokens(value);
    if (tokens === null) this.#log('warning', `${source} is invalid, so no API token is accepted`);
    this.#value = value;
    this.#tokens = tokens === null ? [] : tokens;
  }

  /** With fsync, or a revoked token could return after a power loss. */
  async #save(): Promise<void> {
    try {
      await writePrivate(this.#path, this.#value);
      this.#saveFailed = false;
    } catch (error) {
      if (!this.#saveFailed)
        this.#log(
          'warning',
          `cannot write ${this.#path}, so a start without etcd would use outdated API tokens: ${messageOf(error)}`,
        );
      this.#saveFailed = true;
    }
  }
}
