/**
 * What every operation on the cluster's keys goes through: its time budget, and the memory of how
 * far the store had got (rule S3).
 */
import type { Clock } from '../base/clock.ts';
import { sameKeys } from './codec/decode-cache.ts';
import type { Keys } from './codec/keys.ts';
import {
  type CallOptions,
  type Compare,
  type Header,
  type KeyValue,
  type KeyValueStore,
  type Operation,
  StoreRefused,
  StoreUnavailable,
} from './keyvalue.ts';
import { FORGET_AFTER_MS } from './reset/histories.ts';
import { NO_RESULT, retry } from './retry.ts';

/** Only a store that serves the past on purpose needs more. */
const MOST_READS = 5;

type Seen = Pick<Header, 'clusterId' | 'revision'>;

type Range = Header & { readonly kvs: readonly KeyValue[] };

export type Transaction = Awaited<ReturnType<KeyValueStore['transact']>>;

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

/** A cluster that is restored or set up anew never has an id again that it had. */
const TWO_CLUSTERS =
  'the etcd endpoints belong to more than one etcd cluster, and each could elect its own primary; set etcd3.hosts to the same etcd cluster on all members';

/**
 * More revisions than etcd makes by writes: at once, and in each second. Its manual has a restore add 1,000,000,000; the
 * cluster id may stay, and every key be what this member last saw (rule S1; simulator, test-917688).
 */
const LEAP = 10_000_000;
const LEAP_PER_SECOND = 100_000;
/** However long it was away: hours may pass before somebody restores it. */
const CERTAIN_LEAP = 500_000_000;

export class Calls {
  readonly keys: Keys;
  readonly store: KeyValueStore;
  readonly #clock: Clock;
  #retryTimeoutMs: number;
  readonly #onOtherHistory: () => void;
  #forgetAfterMs = FORGET_AFTER_MS;
  #lastSeen: Seen | null = null;
  /** The newest effect of this agent's own. */
  #lastWritten: Seen | null = null;
  #lastRange: Range | null = null;
  /** When the store last answered a read or a transaction, monotonic ms. */
  #answeredAt: number;
  /** The last renewal of the leader key got no answer to its proof. */
  proofFailed = false;
  /** An election was asked for, and nothing was heard from the store since: it may have been won (simulator, 1-553). */
  electionUnheard = false;
  /** How often the store has become another one. */
  replaced = 0;
  /** The last write was refused for want of space. */
  full = false;
  /** Ids that etcd had before it was restored or replaced. */
  readonly #formerClusters = new Set<string>();
  /** Of the store before this one. */
  #formerRange: Range | null = null;
  #wentBack: { readonly why: string; readonly at: number } | null = null;

  /** @param onOtherHistory the store is not the one it was: nothing written before is there */
  constructor(
    store: KeyValueStore,
    keys: Keys,
    clock: Clock,
    retryTimeoutMs: number,
    onOtherHistory: () => void = () => undefined,
  ) {
    this.store = store;
    this.keys = keys;
    this.#clock = clock;
    this.#answeredAt = clock.now();
    this.#retryTimeoutMs = retryTimeoutMs;
    this.#onOtherHistory = onOtherHistory;
  }

  get retryTimeoutMs(): number {
    return this.#retryTimeoutMs;
  }

  /** Applies from the next operation on. @throws RangeError unless positive */
  set retryTimeoutMs(ms: number) {
    if (!(ms > 0)) throw new RangeError(`retry timeout must be positive, found ${ms} ms`);
    this.#retryTimeoutMs = ms;
  }

  /** The store had at least come to this one. */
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

  /** That the store lost its history, for as long as people should be told; else null. */
  get wentBack(): string | null {
    const found = this.#wentBack;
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
   * One transaction. Its answer, and no earlier one, is what later reads have to reach.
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
    this.saw(answer);
    const done = answer.succeeded ? then : otherwise;
    if (done.some((operation) => !('get' in operation))) {
      this.#lastWritten = newer(this.#lastWritten, answer);
      this.full = false;
    }
    return answer;
  }

  /** Linearizable and read-only; a transaction without a read would be answered without raft. */
  async get(keys: readonly string[], budget: Budget): Promise<Transaction> {
    const reads = keys.map((key) => ({ get: key }));
    return this.transact([], reads, [], budget);
  }

  /**
   * Everything below the prefix. Read again when a write of this agent was answered meanwhile; not
   * when a mere look of its was, or on a store that others keep busy no read would ever do.
   * @throws StoreUnavailable, StoreRefused
   */
  async range(budget: Budget): Promise<Range> {
    let why = '';
    const hasTime = (): boolean => budget.leftMs > 0;
    const range = await retry({ on: NO_RESULT, attempts: MOST_READS, hasTime }, async () => {
      const atStart = this.#lastSeen;
      const answer = await this.store.range(this.keys.prefix, this.options(budget));
      const needed = Math.max(
        knownOf(answer.clusterId, atStart),
        knownOf(answer.clusterId, this.#lastWritten),
      );
      if (answer.revision >= needed) {
        this.saw(answer);
        if (isAnotherPast(this.#lastRange, answer) || this.#isFromBefore(answer))
          this.isAnother('etcd returned older versions of the keys: it was restored from a backup');
        this.#lastRange = answer;
        return answer;
      }
      why = `stale etcd response: revision ${answer.revision} is older than ${needed}`;
      return null;
    });
    if (range === null) throw new StoreUnavailable(`read: ${why}`, false);
    return range;
  }

  /** For longer than leases live it has answered neither reads nor transactions, or not since an election. */
  get isBlind(): boolean {
    return this.electionUnheard || this.#clock.now() - this.#answeredAt > this.#forgetAfterMs;
  }

  /** It has become another one, and has not been read since: what was decided was so by the one before. */
  get isUnread(): boolean {
    return this.replaced > 0 && this.#lastRange === null;
  }

  saw(header: Header): void {
    const silentSeconds = (this.#clock.now() - this.#answeredAt) / 1000;
    this.#answeredAt = this.#clock.now();
    this.electionUnheard = false;
    const last = this.#lastSeen;
    this.#lastSeen = newer(last, header);
    if (last === null) return;
    if (last.clusterId === header.clusterId) {
      const mostWrites = Math.min(LEAP + LEAP_PER_SECOND * silentSeconds, CERTAIN_LEAP);
      if (header.revision - last.revision > mostWrites)
        this.isAnother(
          `etcd jumped from revision ${last.revision} to ${header.revision}: it was restored`,
        );
      return;
    }
    const changed =
      header.revision < last.revision
        ? `etcd went back from revision ${last.revision} to ${header.revision}: it was restored or wiped`
        : `the identity of the etcd cluster changed after revision ${last.revision}: it was restored, wiped or replaced`;
    this.isAnother(this.#formerClusters.has(header.clusterId) ? TWO_CLUSTERS : changed);
    this.#formerClusters.add(last.clusterId);
  }

  /** Nothing that was known of the store is sure to be so any more. */
  isAnother(why: string): void {
    this.replaced += 1;
    this.#wentBack = { why, at: this.#clock.now() };
    this.#formerRange = this.#lastRange ?? this.#formerRange;
    this.#lastRange = null;
    this.#onOtherHistory();
  }

  /** A backup of the store before this one, in which more was written: no key of this one need be another (simulator, z2-0-1939). */
  #isFromBefore({ kvs }: Range): boolean {
    const [last, former] = [this.#lastRange, this.#formerRange];
    if (last === null || former === null || sameKeys(last.kvs, kvs)) return false;
    return kvs.some((key) => key.leaseId !== null && !holds(last, key) && holds(former, key));
  }
}

/** No key gets lease and mod_revision again that it once had. */
function holds({ kvs }: Range, { key, leaseId, modRevision }: Range['kvs'][number]): boolean {
  return kvs.some(
    (kv) => kv.key === key && kv.leaseId === leaseId && kv.modRevision === modRevision,
  );
}

/**
 * A key that has not been written since the last read is what it was then. Otherwise the store was restored from a backup,
 * and its revision has been raised, or has come as far again: neither it nor the cluster id tells.
 */
function isAnotherPast(last: Range | null, { clusterId, revision, kvs }: Range): boolean {
  if (last === null || last.clusterId !== clusterId || revision < last.revision) return false;
  return kvs.some(({ key, modRevision }, index) => {
    if (modRevision > last.revision) return false;
    const inPlace = last.kvs[index];
    const known = inPlace?.key === key ? inPlace : last.kvs.find((kv) => kv.key === key);
    return known?.modRevision !== modRevision;
  });
}

/** What is known of another store says nothing about this one. */
function newer(known: Seen | null, { clusterId, revision }: Header): Seen {
  if (known?.clusterId === clusterId && known.revision >= revision) return known;
  return { clusterId, revision };
}

/** The revision that a view of this store has to reach. */
function knownOf(clusterId: string, known: Seen | null): number {
  return known?.clusterId === clusterId ? known.revision : 0;
}
