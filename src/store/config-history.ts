/**
 * Records the versions of `/config`. A writer records its change once that is stored. Daemons record all other changes,
 * which they learn from the HA loop's own reads and watch. Requests bypass `Calls`, so none influences a decision.
 */
import type { Clock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { isObject, type Tree } from '../base/objects.ts';
import { SingleFlight } from '../base/single-flight.ts';
import { parseJson } from '../core/model/input-limits.ts';
import type { ConfigAuthor, ConfigVersion } from '../protocol/config-history.ts';
import { Budget } from './calls.ts';
import {
  configHistoryPrefix,
  decodeVersions,
  historyUpdate,
  keptVersions,
  MAX_CONFIG_BYTES,
} from './codec/config-versions.ts';
import type { Keys } from './codec/keys.ts';
import { type Change, type KeyValue, type KeyValueStore, StoreRefused } from './keyvalue.ts';

/** Includes connecting, and a login to a busy etcd takes seconds. */
const TIMEOUT_MS = 10_000;
/** Lets the author record first, and the HA loop apply the change. */
const OBSERVER_DELAY_MS = 1000;
const RETRY_MS = 30_000;
/** A conflict means that another recorder has made progress. */
const ATTEMPTS = 5;

type Stored = Pick<KeyValue, 'value' | 'modRevision'>;

export interface Recording {
  readonly withoutSecrets: (config: Tree) => Tree;
  readonly warn: (text: string) => void;
  readonly daemon?: {
    readonly name: string;
    /** Opens a client for one use. A timeout or a denied permission closes a connection, and must spare the HA loop's. */
    readonly connect: () => KeyValueStore;
  };
}

export class ConfigHistory {
  readonly #store: KeyValueStore;
  readonly #keys: Keys;
  readonly #prefix: string;
  readonly #clock: Clock;
  readonly #recording: Recording | undefined;
  readonly #flushes = new SingleFlight(() => this.#flush());
  #pending: readonly ConfigVersion[] = [];
  #readRevision = 0;
  #ownWrite: { readonly value: string; readonly author: ConfigAuthor } | null = null;
  #cancelTimer: (() => void) | null = null;
  #warned = false;
  #closed = false;

  /** @param recording without it, nothing is recorded */
  constructor(store: KeyValueStore, keys: Keys, clock: Clock, recording?: Recording) {
    this.#store = store;
    this.#keys = keys;
    this.#prefix = configHistoryPrefix(keys);
    this.#clock = clock;
    this.#recording = recording;
  }

  /** Newest first. @throws Error etcd is unavailable, or refuses */
  async read(): Promise<readonly ConfigVersion[]> {
    try {
      const options = { timeoutMs: TIMEOUT_MS };
      const { kvs } = await this.#withClient((etcd) => etcd.range(this.#prefix, options));
      return decodeVersions(kvs);
    } catch (error) {
      const why = this.#explain(error);
      throw new Error(`cannot read the configuration history: ${why}`, { cause: error });
    }
  }

  /** Records a write of this process. Never rejects. Only a command waits for etcd, because it is about to exit. */
  async wrote(before: Stored | null, after: Stored, author: ConfigAuthor): Promise<void> {
    if (before !== null) this.#add(before, 'read', null);
    this.#add(after, 'writer', author);
    const flushed = this.#flushes.run();
    if (this.#recording?.daemon === undefined) await flushed;
  }

  /** The HA loop is about to write this value. If it is the next one to appear, this daemon is its author. */
  expectOwnWrite(value: string, via: string): void {
    const from = this.#recording?.daemon?.name;
    if (from !== undefined) this.#ownWrite = { value, author: { user: 'the daemon', from, via } };
  }

  onRead(kvs: readonly KeyValue[]): void {
    const config = kvs.find(({ key }) => key === this.#keys.config);
    if (config && config.modRevision !== this.#readRevision) this.#observed(config, 'read');
    this.#readRevision = config?.modRevision ?? 0;
  }

  onWatchEvents(changes: readonly Change[]): void {
    for (const { key, value, modRevision } of changes) {
      if (key === this.#keys.config && value !== null)
        this.#observed({ value, modRevision }, 'watch');
      // A cluster that is removed must leave no keys behind.
      if (key === this.#keys.initialize && value === null) this.forget();
    }
  }

  /** Discards the unwritten versions. After a reset of etcd, their revisions mean nothing. */
  forget(): void {
    this.#pending = [];
    this.#readRevision = 0;
  }

  close(): void {
    this.#closed = true;
    this.#cancelTimer?.();
  }

  #observed(stored: Stored, source: 'read' | 'watch'): void {
    if (this.#recording?.daemon === undefined) return;
    const author = this.#ownWrite?.value === stored.value ? this.#ownWrite.author : null;
    this.#ownWrite = null;
    this.#add(stored, author === null ? source : 'writer', author);
    this.#flushAfter(OBSERVER_DELAY_MS);
  }

  #add(stored: Stored, source: ConfigVersion['source'], author: ConfigAuthor | null): void {
    if (this.#recording === undefined) return;
    const config = keptConfig(stored.value, this.#recording.withoutSecrets);
    const at = this.#clock.wall().toISOString();
    const version = { revision: stored.modRevision, source, at, author, config };
    this.#pending = keptVersions([...this.#pending, version]);
  }

  #flushAfter(ms: number): void {
    if (this.#closed) return;
    this.#cancelTimer ??= this.#clock.after(ms, () => {
      this.#cancelTimer = null;
      void this.#flushes.run();
    });
  }

  /** Never rejects. */
  async #flush(): Promise<void> {
    const versions = this.#pending;
    if (versions.length === 0) return;
    try {
      await this.#withClient((etcd) => this.#write(etcd, versions));
      this.#warned = false;
    } catch (error) {
      // The HA loop reports an outage of etcd.
      if (this.#recording?.daemon && !(error instanceof StoreRefused))
        return this.#flushAfter(RETRY_MS);
      if (!this.#warned)
        this.#recording?.warn(`cannot record the configuration history: ${this.#explain(error)}`);
      this.#warned = true;
      // The next change tries these versions again.
      return;
    }
    this.#pending = this.#pending.filter((version) => !versions.includes(version));
  }

  async #write(etcd: KeyValueStore, versions: readonly ConfigVersion[]): Promise<void> {
    const budget = new Budget(this.#clock, TIMEOUT_MS);
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const { kvs } = await etcd.range(this.#prefix, { timeoutMs: budget.leftMs });
      const { compare, operations } = historyUpdate(this.#prefix, kvs, versions);
      if (operations.length === 0) return;
      const answer = await etcd.transact(compare, operations, [], { timeoutMs: budget.leftMs });
      if (answer.succeeded) return;
    }
    throw new Error('other writers keep changing it');
  }

  async #withClient<T>(work: (etcd: KeyValueStore) => Promise<T>): Promise<T> {
    const own = this.#recording?.daemon?.connect();
    try {
      return await work(own ?? this.#store);
    } finally {
      own?.close();
    }
  }

  #explain(error: unknown): string {
    return isDenied(error)
      ? `the etcd user needs readwrite permission on the prefix ${this.#prefix}`
      : messageOf(error);
  }
}

export function isDenied(error: unknown): boolean {
  return error instanceof StoreRefused && error.code === 'PERMISSION_DENIED';
}

/** What the history keeps of a value of `/config`. Text that cannot be searched for secrets is not kept. */
export function keptConfig(
  value: string,
  withoutSecrets: Recording['withoutSecrets'],
): ConfigVersion['config'] {
  if (Buffer.byteLength(value) > MAX_CONFIG_BYTES)
    return `it is larger than ${MAX_CONFIG_BYTES / 1024} kB`;
  const config = parseJson(value);
  return isObject(config) ? withoutSecrets(config) : 'it is not a JSON object';
}
