/** Reads and changes `tenure/backup`. Every write compares the revision, so only one member gets a job. */

import { messageOf } from '../base/errors.ts';
import { decodeJson } from '../base/json-file.ts';
import type { Repo } from '../config/schema/backup.ts';
import type { Keys } from '../store/codec/keys.ts';
import type { KeyValueStore } from '../store/keyvalue.ts';
import { withRestore } from './last-restored.ts';
import { type Restore, type State, stateSchema } from './state.ts';

const CALL = { timeoutMs: 10_000 };
const MAX_CONFLICTS = 10;

/** The second repository has a key of its own. */
export const backupKey = ({ backup }: Keys, repo: Repo): string =>
  repo === 1 ? backup : `${backup}-second`;

export class StateKey {
  readonly #store: KeyValueStore;
  readonly #keys: Keys;

  constructor(store: KeyValueStore, keys: Keys, repo: Repo = 1) {
    this.#store = store;
    this.#keys = { ...keys, backup: backupKey(keys, repo) };
  }

  /** Null: the key is absent or invalid, and the leader will write a new one. */
  read(): Promise<State | null> {
    return this.update((state) => state);
  }

  /**
   * @param change returns its argument to write nothing; called again after a conflict
   * @param initial used when there is no state; without it the result is then null
   */
  async update(change: (state: State) => State, initial?: State): Promise<State | null> {
    const { backup: key, initialize } = this.#keys;
    for (let conflicts = 0; conflicts < MAX_CONFLICTS; conflicts++) {
      const { reads } = await this.#store.transact(
        [],
        [{ get: key }, { get: initialize }],
        [],
        CALL,
      );
      const [found, cluster] = reads;
      const stored = decodeJson(found?.value, stateSchema);
      const before = stored ?? initial;
      // A removed cluster must not get a key again.
      if (before === undefined || !cluster) return null;
      const after = change(before);
      if (after === stored) return stored;
      const { succeeded } = await this.#store.transact(
        [
          { key, modRevision: found?.modRevision ?? 0 },
          { key: initialize, value: cluster.value },
        ],
        [{ put: key, value: JSON.stringify(after) }],
        [],
        CALL,
      );
      if (succeeded) return after;
    }
    throw new Error(`${key} keeps changing in etcd`);
  }

  /** Never rejects, because the restore has succeeded all the same. */
  async noteRestore(restore: Restore, warn: (text: string) => void): Promise<void> {
    await this.update((state) => withRestore(state, restore)).catch((error: unknown) =>
      warn(`cannot record that backup ${restore.label} was restored: ${messageOf(error)}`),
    );
  }

  watch(onChange: () => void): { stop(): void } {
    return this.#store.watch(this.#keys.backup, onChange, onChange);
  }
}
