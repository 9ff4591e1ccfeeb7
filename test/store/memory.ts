/**
 * An in-memory etcd: linearizable, with leases, transactions and watches, and with the failure modes
 * of a real one. One {@link MemoryStore} is the whole etcd cluster. Each daemon has its own client,
 * with its own faults.
 */
import type { Clock } from '../../src/base/clock.ts';
import {
  type Change,
  type Compare,
  type Header,
  type KeyValue,
  LeaseGone,
  type LeaseSeconds,
  type Operation,
  StoreRefused,
} from '../../src/store/keyvalue.ts';
import { type FaultPolicy, MemoryClient } from './memory-client.ts';

interface Lease {
  readonly ttlMs: number;
  expiresAt: number;
}

export interface Snapshot extends Header {
  readonly kvs: readonly KeyValue[];
}

/** What `etcdctl snapshot save` writes: all keys and leases of one moment. */
export interface Backup {
  readonly revision: number;
  readonly kvs: ReadonlyMap<string, KeyValue>;
  /** The granted TTL of each lease, in ms. A snapshot does not record the remaining time. */
  readonly leases: ReadonlyMap<string, number>;
}

type Watcher = {
  readonly prefix: string;
  readonly onChange: (changes: readonly Change[]) => void;
  readonly onGap: (why: string) => void;
};

/** The shortest TTL that etcd grants with its default election timeout. */
const LEAST_TTL_SECONDS = 2;
/** How many states of the past a stale member can still show. */
const KEPT_SNAPSHOTS = 20;

export class MemoryStore {
  readonly clock: Clock;
  clusterId = '1000';
  raftTerm = 2;
  /** NOSPACE: puts and grants are refused; reads, deletes and keep-alives still work. */
  full = false;
  /** Counts wipes, restores and replacements. A request sent before one is never delivered after it. */
  histories = 0;
  #revision = 1;
  #kvs = new Map<string, KeyValue>();
  readonly #leases = new Map<string, Lease>();
  readonly #watchers = new Set<Watcher>();
  readonly #past: Snapshot[] = [];
  /** The keys in sorted order. Null after a key was added or deleted. */
  #inOrder: readonly KeyValue[] | null = null;
  /** No lease expires before this time. */
  #nextExpiry = Number.POSITIVE_INFINITY;
  #cancelExpiry: () => void = () => undefined;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  client(fault: FaultPolicy = () => null): MemoryClient {
    return new MemoryClient(this, fault);
  }

  header(): Header {
    return { clusterId: this.clusterId, revision: this.#revision, raftTerm: this.raftTerm };
  }

  /** Reads a key directly, for tests and checks. Daemons must use a client. */
  peek(key: string): KeyValue | null {
    return this.#kvs.get(key) ?? null;
  }

  /** When the lease ends unless it is kept alive; null when there is none. */
  leaseEnd(leaseId: string): number | null {
    return this.#leases.get(leaseId)?.expiresAt ?? null;
  }

  /** Granted time to live, seconds; 0 when there is no such lease. */
  ttlOf(leaseId: string): number {
    return (this.#leases.get(leaseId)?.ttlMs ?? 0) / 1000;
  }

  now(): Snapshot {
    this.expire();
    return this.#snapshot();
  }

  /** The state `back` writes ago, as a member that lags behind would show it. */
  past(back: number): Snapshot {
    return this.#past.at(-back) ?? this.now();
  }

  /** Elects a new etcd leader: the raft term rises, and every lease gets its full TTL again. */
  changeLeader(): void {
    this.expire();
    this.raftTerm += 1;
    for (const lease of this.#leases.values()) lease.expiresAt = this.clock.now() + lease.ttlMs;
    this.#scheduleExpiry();
  }

  /** Replaces etcd with an empty cluster that has another id. */
  replace(): void {
    this.clusterId = String(Number(this.clusterId) + 1);
    this.wipe();
  }

  save(): Backup {
    this.expire();
    const leases = [...this.#leases].map(([id, { ttlMs }]) => [id, ttlMs] as const);
    return { revision: this.#revision, kvs: new Map(this.#kvs), leases: new Map(leases) };
  }

  /**
   * `etcdctl snapshot restore` into the same cluster id; after {@link replace} into another one. Revisions go on where
   * the backup ended, and its leases get their full TTL again (`reset/backup.real.test.ts`).
   * @param bump `--bump-revision`: raises the current revision by this much, but not those of the keys
   */
  restore({ revision, kvs, leases }: Backup, bump = 0): void {
    this.wipe();
    this.#revision = revision + bump;
    this.#kvs = new Map(kvs);
    const now = this.clock.now();
    for (const [id, ttlMs] of leases) this.#leases.set(id, { ttlMs, expiresAt: now + ttlMs });
    this.#scheduleExpiry();
  }

  /** Set up anew with the same flags: etcd derives its cluster id from them. */
  wipe(): void {
    this.histories += 1;
    this.raftTerm = 2;
    this.#revision = 1;
    this.#kvs = new Map();
    this.#inOrder = null;
    this.#leases.clear();
    this.#past.length = 0;
  }

  breakWatches(why: string): void {
    for (const watcher of [...this.#watchers]) {
      watcher.onGap(why);
      watcher.onGap('watch: started');
    }
  }

  transact(
    compare: readonly Compare[],
    effects: readonly Operation[],
    otherwise: readonly Operation[],
  ): Header & { readonly succeeded: boolean; readonly reads: readonly (KeyValue | null)[] } {
    this.expire();
    const succeeded = compare.every((one) => this.#holds(one));
    const operations = succeeded ? effects : otherwise;
    for (const one of operations) {
      if ('put' in one && one.leaseId !== undefined && !this.#leases.has(one.leaseId)) {
        throw new LeaseGone('requested lease not found');
      }
    }
    // As in etcd, a transaction that contains a put is refused regardless of its comparisons.
    if (this.full && [...effects, ...otherwise].some((one) => 'put' in one)) {
      throw new StoreRefused('RESOURCE_EXHAUSTED', 'mvcc: database space exceeded');
    }
    const reads = this.#apply(operations);
    const { clusterId, revision, raftTerm } = this.header();
    return { clusterId, revision, raftTerm, succeeded, reads };
  }

  grant(leaseId: string, ttlSeconds: number): Header & { readonly ttlSeconds: number } {
    this.expire();
    if (this.full) throw new StoreRefused('RESOURCE_EXHAUSTED', 'mvcc: database space exceeded');
    if (this.#leases.has(leaseId)) {
      throw new StoreRefused('FAILED_PRECONDITION', 'lease already exists');
    }
    const granted = Math.max(LEAST_TTL_SECONDS, Math.floor(ttlSeconds));
    const ttlMs = granted * 1000;
    this.#leases.set(leaseId, { ttlMs, expiresAt: this.clock.now() + ttlMs });
    this.#scheduleExpiry();
    return { ...this.header(), ttlSeconds: granted };
  }

  keepAlive(leaseId: string): Header & { readonly ttlSeconds: number } {
    this.expire();
    const header = this.header();
    const lease = this.#leases.get(leaseId);
    if (!lease) return { ...header, ttlSeconds: 0 };
    lease.expiresAt = this.clock.now() + lease.ttlMs;
    this.#scheduleExpiry();
    return { ...header, ttlSeconds: lease.ttlMs / 1000 };
  }

  timeToLive(leaseId: string): Header & LeaseSeconds {
    this.expire();
    const { expiresAt, ttlMs } = this.#leases.get(leaseId) ?? { expiresAt: 0, ttlMs: 0 };
    const remainingMs = Math.max(0, expiresAt - this.clock.now());
    return {
      ...this.header(),
      remainingSeconds: Math.ceil(remainingMs / 1000),
      grantedSeconds: ttlMs / 1000,
    };
  }

  revoke(leaseId: string): void {
    this.expire();
    if (this.#leases.delete(leaseId)) this.#deleteKeysOf([leaseId]);
  }

  watch(watcher: Watcher): { stop(): void } {
    this.#watchers.add(watcher);
    queueMicrotask(() => {
      if (this.#watchers.has(watcher)) watcher.onGap('watch: started');
    });
    return { stop: () => void this.#watchers.delete(watcher) };
  }

  /** Ends the leases whose time is over, and deletes their keys. */
  expire(): void {
    const now = this.clock.now();
    if (now < this.#nextExpiry) return;
    const over: string[] = [];
    for (const [id, { expiresAt }] of this.#leases) if (expiresAt <= now) over.push(id);
    if (over.length === 0) return;
    for (const leaseId of over) this.#leases.delete(leaseId);
    this.#deleteKeysOf(over);
  }

  #scheduleExpiry(): void {
    let next = Number.POSITIVE_INFINITY;
    for (const { expiresAt } of this.#leases.values()) next = Math.min(next, expiresAt);
    this.#nextExpiry = next;
    this.#cancelExpiry();
    if (!Number.isFinite(next)) return;
    this.#cancelExpiry = this.clock.after(next - this.clock.now(), () => {
      this.expire();
      this.#scheduleExpiry();
    });
  }

  #deleteKeysOf(leaseIds: readonly string[]): void {
    const gone = new Set(leaseIds);
    const keys = [...this.#kvs.values()].filter(({ leaseId }) => leaseId && gone.has(leaseId));
    this.#apply(keys.map(({ key }) => ({ delete: key })));
  }

  #holds(compare: Compare): boolean {
    const found = this.#kvs.get(compare.key);
    if ('value' in compare) return found?.value === compare.value;
    if ('createRevision' in compare) return (found?.createRevision ?? 0) === compare.createRevision;
    if ('modRevision' in compare) return (found?.modRevision ?? 0) === compare.modRevision;
    return (found?.leaseId ?? '0') === compare.leaseId;
  }

  /** In order, at one new revision; the reads see what was written before them. */
  #apply(operations: readonly Operation[]): readonly (KeyValue | null)[] {
    const reads: (KeyValue | null)[] = [];
    const changes: Change[] = [];
    const before = this.#snapshot();
    const modRevision = this.#revision + 1;
    for (const one of operations) {
      if ('get' in one) {
        reads.push(this.#kvs.get(one.get) ?? null);
      } else if ('delete' in one) {
        if (this.#kvs.delete(one.delete))
          changes.push({ key: one.delete, value: null, modRevision });
      } else {
        const { put: key, value, leaseId = null } = one;
        const createRevision = this.#kvs.get(key)?.createRevision ?? modRevision;
        this.#kvs.set(key, { key, value, createRevision, modRevision, leaseId });
        changes.push({ key, value, modRevision });
      }
    }
    if (changes.length === 0) return reads;
    this.#revision = modRevision;
    this.#inOrder = this.#updated(before.kvs, changes);
    this.#past.push(before);
    if (this.#past.length > KEPT_SNAPSHOTS) this.#past.shift();
    const watchers = [...this.#watchers];
    queueMicrotask(() => {
      for (const watcher of watchers) this.#tell(watcher, changes);
    });
    return reads;
  }

  #tell(watcher: Watcher, changes: readonly Change[]): void {
    const seen = changes.filter(({ key }) => key.startsWith(watcher.prefix));
    if (seen.length > 0 && this.#watchers.has(watcher)) watcher.onChange(seen);
  }

  #snapshot(): Snapshot {
    const { clusterId, revision, raftTerm } = this.header();
    return { clusterId, revision, raftTerm, kvs: this.#sorted() };
  }

  /** Null means that keys were added or deleted, so they must be sorted again. */
  #updated(before: readonly KeyValue[], changes: readonly Change[]): readonly KeyValue[] | null {
    const kvs = before.slice();
    for (const { key } of changes) {
      const index = kvs.findIndex((kv) => kv.key === key);
      const kv = this.#kvs.get(key);
      if (index < 0 || kv === undefined) return null;
      kvs[index] = kv;
    }
    return kvs;
  }

  #sorted(): readonly KeyValue[] {
    this.#inOrder ??= [...this.#kvs.values()].sort((one, other) => (one.key < other.key ? -1 : 1));
    return this.#inOrder;
  }
}
