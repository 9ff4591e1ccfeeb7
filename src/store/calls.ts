/**
 * The layer that operations on the cluster's keys go through. It applies their time budget, tracks the newest etcd
 * revision seen (rule S3), and detects a reset, which means that etcd was wiped, restored or replaced.
 */
import type { Clock } from '../base/clock.ts';
import { sameKeys } from './codec/decode-cache.ts';
import type { Keys } from './codec/keys.ts';
import {
  type CallOptions,
  type Compare,
  type Header,
  type KeyValueStore,
  type Operation,
  type Range,
  StoreRefused,
  StoreUnavailable,
  type Transaction,
} from './keyvalue.ts';
import { FORGET_AFTER_MS } from './reset/histories.ts';
import { NO_RESULT, retry } from './retry.ts';

/** Limits how often a stale read is repeated. A healthy etcd never needs more attempts. */
const MAX_READS = 5;

type Position = Pick<Header, 'clusterId' | 'revision'>;

/** Time left for an operation of several calls. */
export class Budget {
  readonly #clock: Clock;
  readonly #end: number;

  constructor(clock: Clock, timeoutMs: number) {
    this.#clock = clock;
    this.#end = clock.now() + timeoutMs;
  }

  get leftMs(): number {
    return Math.max(0, this.#end - this.#clock.now());
  }
}

/** Reported when a former cluster id reappears, which a restored or new etcd cluster does not cause. */
const TWO_CLUSTERS =
  'the etcd endpoints belong to more than one etcd cluster, and each could elect its own primary; set etcd3.hosts to the same etcd cluster on all members';

/**
 * A revision jump that writes cannot explain reveals a restore (rule S1). etcd's manual recommends adding 1,000,000,000
 * on restore, while the cluster id and every key may look unchanged. The limit is a base plus an allowance for each
 * second without a response.
 */
const REVISION_JUMP = 10_000_000;
const REVISION_JUMP_PER_SECOND = 100_000;
/** Caps that limit, because etcd may be down for hours before it is restored. */
const MAX_REVISION_JUMP = 500_000_000;

export class Calls {
  readonly keys: Keys;
  readonly store: KeyValueStore;
  readonly #clock: Clock;
  #retryTimeoutMs: number;
  readonly #onReset: () => void;
  #forgetAfterMs = FORGET_AFTER_MS;
  #lastSeen: Position | null = null;
  /** The revision of this daemon's newest write. */
  #lastWritten: Position | null = null;
  #lastRange: Range | null = null;
  /** When etcd last answered a read or a transaction, in monotonic ms. */
  #answeredAt: number;
  /** The last renewal of the leader's lease failed before etcd answered its proof. */
  proofFailed = false;
  /** A campaign was started and etcd has answered no read or transaction since, so this member may hold the key. */
  campaignUnanswered = false;
  /** The number of etcd resets that this daemon has detected. */
  replaced = 0;
  /** The last write was refused because etcd is out of space. */
  full = false;
  /** Ids that etcd had before it was restored or replaced. */
  readonly #formerClusters = new Set<string>();
  /** The last read before the latest reset. */
  #formerRange: Range | null = null;
  #lastReset: { readonly why: string; readonly at: number } | null = null;

  /** @param onReset called when etcd was reset, so that earlier writes may be gone */
  constructor(
    store: KeyValueStore,
    keys: Keys,
    clock: Clock,
    retryTimeoutMs: number,
    onReset: () => void = () => undefined,
  ) {
    this.store = store;
    this.keys = keys;
    this.#clock = clock;
    this.#answeredAt = clock.now();
    this.#retryTimeoutMs = retryTimeoutMs;
    this.#onReset = onReset;
  }

  get retryTimeoutMs(): number {
    return this.#retryTimeoutMs;
  }

  /** Applies from the next operation on. @throws RangeError unless positive */
  set retryTimeoutMs(ms: number) {
    if (!(ms > 0)) throw new RangeError(`retry timeout must be positive, found ${ms} ms`);
    this.#retryTimeoutMs = ms;
  }

  /** The newest revision seen, which is a lower bound for etcd's current revision. */
  get revision(): number {
    return this.#lastSeen?.revision ?? 0;
  }

  get forgetAfterMs(): number {
    return this.#forgetAfterMs;
  }

  /** See {@link CallOptions.forgetAfterMs}. @throws RangeError unless positive */
  set forgetAfterMs(ms: number) {
    if (!(ms > 0))
      throw new RangeError(`time to accept a wiped etcd must be positive, found ${ms} ms`);
    this.#forgetAfterMs = ms;
  }

  /** Describes the latest reset for `forgetAfterMs` after its detection. Null at other times. */
  get resetWarning(): string | null {
    const found = this.#lastReset;
    return found && this.#clock.now() - found.at < this.#forgetAfterMs ? found.why : null;
  }

  budget(timeoutMs: number = this.#retryTimeoutMs): Budget {
    return new Budget(this.#clock, timeoutMs);
  }

  options(budget: Budget): CallOptions {
    return {
      timeoutMs: budget.leftMs,
      forgetAfterMs: this.#forgetAfterMs,
      ...(this.#lastSeen ? { notBefore: this.#lastSeen } : {}),
    };
  }

  /**
   * Sends one transaction. Later reads must reach at least the revision of its response.
   * @throws StoreUnavailable, StoreRefused, LeaseGone
   */
  async transact(
    compare: readonly Compare[],
    then: readonly Operation[],
    otherwise: readonly Operation[],
    budget: Budget,
  ): Promise<Transaction> {
    const sent = this.store.transact(compare, then, otherwise, this.options(budget));
    const answer = await sent.catch((error: unknown) => {
      if (error instanceof StoreRefused && error.code === 'RESOURCE_EXHAUSTED') this.full = true;
      throw error;
    });
    this.noteResponse(answer);
    const done = answer.succeeded ? then : otherwise;
    if (done.some((operation) => !('get' in operation))) {
      this.#lastWritten = newer(this.#lastWritten, answer);
      this.full = false;
    }
    return answer;
  }

  /** Reads keys linearizably. `keys` must not be empty: etcd answers a transaction without a read outside raft. */
  async get(keys: readonly string[], budget: Budget): Promise<Transaction> {
    const reads = keys.map((key) => ({ get: key }));
    return this.transact([], reads, [], budget);
  }

  /**
   * Reads all keys of the cluster. The read is repeated if a newer write of this daemon completed meanwhile. A newer
   * read does not count, because on a busy etcd no read would ever be recent enough.
   * @throws StoreUnavailable, StoreRefused
   */
  async range(budget: Budget): Promise<Range> {
    let why = '';
    const hasTime = (): boolean => budget.leftMs > 0;
    const range = await retry({ on: NO_RESULT, attempts: MAX_READS, hasTime }, async () => {
      const atStart = this.#lastSeen;
      const answer = await this.store.range(this.keys.prefix, this.options(budget));
      const needed = Math.max(
        requiredRevision(answer.clusterId, atStart),
        requiredRevision(answer.clusterId, this.#lastWritten),
      );
      if (answer.revision >= needed) {
        this.noteResponse(answer);
        if (contradictsLastRead(this.#lastRange, answer) || this.#isBackupFromBeforeReset(answer))
          this.noteReset('etcd returned older versions of the keys: it was restored from a backup');
        this.#lastRange = answer;
        return answer;
      }
      why = `stale etcd response: revision ${answer.revision} is older than ${needed}`;
      return null;
    });
    if (range === null) throw new StoreUnavailable(`read: ${why}`, false);
    return range;
  }

  /** etcd has answered no read or transaction since the last campaign, or for longer than `forgetAfterMs`. */
  get needsReadBeforeKeepAlive(): boolean {
    return this.campaignUnanswered || this.#clock.now() - this.#answeredAt > this.#forgetAfterMs;
  }

  /** etcd was reset and has not been read since, so pending decisions rest on the state before the reset. */
  get isUnreadSinceReset(): boolean {
    return this.replaced > 0 && this.#lastRange === null;
  }

  noteResponse(header: Header): void {
    const silentSeconds = (this.#clock.now() - this.#answeredAt) / 1000;
    this.#answeredAt = this.#clock.now();
    this.campaignUnanswered = false;
    const last = this.#lastSeen;
    this.#lastSeen = newer(last, header);
    if (last === null) return;
    if (last.clusterId === header.clusterId) {
      const maxWrites = Math.min(
        REVISION_JUMP + REVISION_JUMP_PER_SECOND * silentSeconds,
        MAX_REVISION_JUMP,
      );
      if (header.revision - last.revision > maxWrites)
        this.noteReset(
          `etcd jumped from revision ${last.revision} to ${header.revision}: it was restored`,
        );
      return;
    }
    const changed =
      header.revision < last.revision
        ? `etcd went back from revision ${last.revision} to ${header.revision}: it was restored or wiped`
        : `the identity of the etcd cluster changed after revision ${last.revision}: it was restored, wiped or replaced`;
    this.noteReset(this.#formerClusters.has(header.clusterId) ? TWO_CLUSTERS : changed);
    this.#formerClusters.add(last.clusterId);
  }

  /** Records a reset. Nothing that was read or written before it can be relied on. */
  noteReset(why: string): void {
    this.replaced += 1;
    this.#lastReset = { why, at: this.#clock.now() };
    this.#formerRange = this.#lastRange ?? this.#formerRange;
    this.#lastRange = null;
    this.#onReset();
  }

  /**
   * Detects the restore of a backup from before the previous reset. Its keys may all have higher revisions than the
   * current ones, so it is recognized by a leased key that reappears.
   */
  #isBackupFromBeforeReset({ kvs }: Range): boolean {
    const [last, former] = [this.#lastRange, this.#formerRange];
    if (last === null || former === null || sameKeys(last.kvs, kvs)) return false;
    return kvs.some(
      (key) => key.leaseId !== null && !hasVersion(last, key) && hasVersion(former, key),
    );
  }
}

/** Whether the read contains this version of the key. A lease and mod_revision never recur without a restore. */
function hasVersion({ kvs }: Range, { key, leaseId, modRevision }: Range['kvs'][number]): boolean {
  return kvs.some(
    (kv) => kv.key === key && kv.leaseId === leaseId && kv.modRevision === modRevision,
  );
}

/**
 * A key whose mod_revision is not newer than the last read must have been the same in that read. Otherwise etcd was
 * restored from a backup, even if its cluster id is unchanged and its revision was raised or has caught up.
 */
function contradictsLastRead(last: Range | null, { clusterId, revision, kvs }: Range): boolean {
  if (last === null || last.clusterId !== clusterId || revision < last.revision) return false;
  return kvs.some(({ key, modRevision }, index) => {
    if (modRevision > last.revision) return false;
    const inPlace = last.kvs[index];
    const known = inPlace?.key === key ? inPlace : last.kvs.find((kv) => kv.key === key);
    return known?.modRevision !== modRevision;
  });
}

/** Returns the newer position. Revisions of different etcd clusters are not comparable, so a new cluster wins. */
function newer(known: Position | null, { clusterId, revision }: Header): Position {
  if (known?.clusterId === clusterId && known.revision >= revision) return known;
  return { clusterId, revision };
}

/** The revision that a read from this etcd cluster must reach. */
function requiredRevision(clusterId: string, known: Position | null): number {
  return known?.clusterId === clusterId ? known.revision : 0;
}
