/** What really stands in the store, and what stood there: who led, under which leases, how it ended. */
import type { Unconfirmed } from '../../src/core/model/model.ts';
import { keysOf } from '../../src/store/codec/keys.ts';
import type { MemoryStore } from '../store/memory.ts';
import { Tenures } from './checks/lease-deadlines.ts';
import { NAMESPACE, SCOPE } from './node.ts';
import type { WalRecord } from './postgres/wal.ts';
import { Requests } from './requests.ts';
import type { Scheduler } from './scheduler.ts';
import type { World } from './world.ts';

/** The leader key became free. */
export interface Vacancy {
  readonly at: number;
  readonly by: string;
  /** Floor of a planned hand-over with everything known; null otherwise. */
  readonly floor: { readonly record: WalRecord | null } | null;
  /** Given away after a shutdown in order, whatever the marker says: where that ended. */
  readonly end: {
    readonly record: WalRecord;
    /** Others were there who may lead, and nobody else had it. */
    readonly unshared: boolean;
  } | null;
  /** Named in the marker of a hand-over. */
  readonly candidate: string | null;
  /** Its holder gave the key back, and its marker says so. */
  readonly released: boolean;
}

/** `/sync` as it stands. */
export interface SyncTruth {
  readonly leader: string | null;
  readonly standbys: readonly string[];
  readonly quorum: number;
}

/** Virtual ms. */
interface Revoked {
  readonly at: number;
  /** When it would have ended. */
  readonly until: number;
}

/** Longer than a shutdown in order takes, ms. */
const HANDOVER_MS = 5000;

const WITHDRAWN = /"nosync":true|"state":"stop/;

export class StoreTruth {
  readonly keys = keysOf(NAMESPACE, SCOPE);
  readonly #store: MemoryStore;
  readonly #scheduler: Scheduler;
  readonly #world: World;
  /** Leases that ever backed the leader key of each node, newest last. */
  readonly #leases = new Map<string, string[]>();
  readonly #tenures: Tenures;
  /**
   * `/failsafe` of each earlier etcd. A leader in failsafe mode uses the list that it last read. See
   * test/sim/found/failsafe-through-two-restores.json.
   */
  readonly formerFailsafes: (readonly string[])[] = [];
  #initialized = false;
  /** Timelines whose claims were deleted by hand, and whose those were. */
  readonly #forgotten = new Map<number, string>();
  /** What stood in keys that were deleted by hand. */
  readonly #deleted = new Map<string, string>();
  leader: string | null = null;
  /** Since when it leads. */
  since = 0;
  /** The last one before the present leader. */
  vacancy: Vacancy | null = null;
  /** The last planned hand-over, while the store can know of it. */
  handedOver: { readonly by: string; readonly end: WalRecord } | null = null;
  /** Took the key as the candidate of a hand-over, whatever became of the key since. */
  named: string | null = null;
  /** An operator has chosen the present leader by a failover while nobody led: he has taken losses upon himself. */
  chosen = false;
  sync: SyncTruth | null = null;
  /** What a backup of the store says of it: the next leader inherits from that. */
  backupSync: SyncTruth | null = null;
  /** What stood there before it was deleted by hand or the store became another one: members remember it, and the next leader inherits that. */
  formerSync: SyncTruth | null = null;
  /** The store has become another one at some time: keys of the past may name a leader. */
  replaced = false;
  /** Told when `/sync` has changed, with what it was. */
  onSync: (before: SyncTruth | null) => void = () => undefined;
  /** Told when `/config` has changed, and whether it came back from a backup. */
  onConfig: (restored: boolean) => void = () => undefined;
  /** Told when commits that nobody has confirmed were published. */
  onUnconfirmed: () => void = () => undefined;
  /** Told when another member has taken the leader key. */
  onElection: (name: string) => void = () => undefined;
  /** Since when the key of each member has been there without a break. */
  readonly memberSince = new Map<string, number>();
  /** Whose keys ask not to be named in `/sync`, and when each last took that back. */
  readonly #withdrawn = new Set<string>();
  readonly #offeredAt = new Map<string, number>();
  /** When `/status` was last written, virtual ms. */
  statusAt = 0;
  /** Whose address `tenure/elected` has; until the election that is being told of. */
  addressed: string | null = null;
  readonly requests = new Requests();
  #config = { text: '{}', values: {} };
  /** mod_revision of the leader key, also when it has gone. */
  #leaderRevision = 0;

  constructor(world: World) {
    this.#world = world;
    this.#store = world.store;
    this.#scheduler = world.scheduler;
    this.#tenures = new Tenures(world.store);
    this.#store.watch({
      prefix: this.keys.prefix,
      onChange: (changes) => {
        for (const { key, value } of changes) {
          if (key === this.keys.leader) this.#leaderKey(value);
          if (key === this.keys.elected) this.addressed = value === null ? null : this.leader;
          if (key === this.keys.failover) this.#failoverKey(value);
          if (key === this.keys.sync) this.#syncKey(value);
          // A leader of this store has spoken: only one of the last can still go by an older list.
          if (key === this.keys.failsafe && value !== null)
            this.formerFailsafes.splice(0, this.formerFailsafes.length - 1);
          if (key === this.keys.config) this.onConfig(false);
          if (key === this.keys.status) this.statusAt = this.#scheduler.now;
          if (key === this.keys.unconfirmed) this.onUnconfirmed();
          if (key.startsWith(this.keys.members)) this.#memberKey(key, value);
        }
      },
      onGap: () => undefined,
    });
  }

  /** Since then there is a cluster, whatever becomes of its keys. */
  get initialized(): boolean {
    this.#initialized ||= (this.#store.peek(this.keys.initialize)?.value ?? '') !== '';
    return this.#initialized;
  }

  /** Keys are about to be deleted by hand: what agents knew of them is remembered where the checks need it. */
  deleting(keys: readonly string[]): void {
    for (const key of keys) this.#deleted.set(key, this.#store.peek(key)?.value ?? '');
    if (keys.includes(this.keys.sync)) this.formerSync = this.sync ?? this.formerSync;
    const claims = keys.includes(this.keys.timeline) ? this.#deleted.get(this.keys.timeline) : null;
    for (const [claimed, winner] of claimsIn(claims)) this.#forgotten.set(claimed, winner);
    // Nobody can know any more where a planned stop ended.
    if (keys.includes(this.keys.floor)) this.handedOver = null;
    if (this.vacancy !== null && keys.includes(this.keys.handover))
      this.vacancy = { ...this.vacancy, floor: null, released: false };
  }

  /**
   * The store becomes another one, without a word to those who watch it. What is gone counts as deleted by hand. What a
   * backup says in `/sync` is true of the past alone: it promises nothing, and releases nobody from what was promised.
   */
  replacing(change: () => void): void {
    this.replaced = true;
    this.addressed = null;
    this.deleting(this.#store.now().kvs.map(({ key }) => key));
    this.formerFailsafes.push(this.failsafe);
    const { leader, since, vacancy, named, chosen } = this;
    this.#leaderKey(null);
    change();
    for (const [claimed] of claimsIn(this.#store.peek(this.keys.timeline)?.value))
      this.#forgotten.delete(claimed);
    this.#leaderKey(this.#store.peek(this.keys.leader)?.value ?? null, false);
    // Nobody else has led meanwhile.
    if (leader !== null && this.leader === leader)
      Object.assign(this, { since, vacancy, named, chosen });
    this.sync = null;
    this.backupSync = parseSync(this.#store.peek(this.keys.sync)?.value ?? null);
    this.onConfig(true);
  }

  /** Leases that the store revoked by mistake, by id. */
  readonly #revoked = new Map<string, Revoked>();

  /** Its holder relies on it for as long as it would have lived. */
  revoking(leaseId: string): void {
    const end = this.#store.leaseEnd(leaseId);
    if (end !== null) this.#revoked.set(leaseId, { at: this.#scheduler.now, until: end });
    this.#tenures.revoking(leaseId);
    this.#store.revoke(leaseId);
  }

  /** The last one under which this node led, while it would still live; null when there is none. */
  revoked(name: string): Revoked | null {
    const found = this.#leases.get(name)?.map((id) => this.#revoked.get(id)) ?? [];
    const last = found.findLast((one) => one !== undefined);
    return last !== undefined && last.until > this.#scheduler.now ? last : null;
  }

  /** Its member key is there: others can know of it. */
  isMember(name: string): boolean {
    return this.#store.peek(`${this.keys.members}${name}`) !== null;
  }

  /** It asks not to be named in `/sync`. */
  withdraws(name: string): boolean {
    return WITHDRAWN.test(this.#store.peek(`${this.keys.members}${name}`)?.value ?? '');
  }

  /** It has asked so at some time after `at`, virtual ms, and taken that back. */
  withdrewAfter(name: string, at: number): boolean {
    return (this.#offeredAt.get(name) ?? at) > at;
  }

  /** The time that the leader key has given this node is not over. */
  leased(name: string): boolean {
    return this.#tenures.until(name) > this.#scheduler.now;
  }

  /** Whom `/failsafe` names; empty: nobody. A leader that is cut off goes by the list that it last saw. */
  get failsafe(): readonly string[] {
    return Object.keys(JSON.parse(this.#text(this.keys.failsafe)) as object);
  }

  #text(key: string): string {
    return this.#store.peek(key)?.value ?? this.#deleted.get(key) ?? '{}';
  }

  /** Somebody has deleted the claim of this timeline by hand: another node may come to take the same number. */
  forgot(timeline: number): boolean {
    return this.#forgotten.has(timeline);
  }

  claimant(timeline: number): string | null {
    const claims = claimsIn(this.#store.peek(this.keys.timeline)?.value);
    const claim = claims.findLast(([claimed]) => claimed === timeline);
    return claim?.[1] ?? this.#forgotten.get(timeline) ?? null;
  }

  /** Cancelled commits that the store knows of. */
  get unconfirmed(): Partial<Unconfirmed> {
    const text = this.#store.peek(this.keys.unconfirmed)?.value ?? '{}';
    return JSON.parse(text) as Partial<Unconfirmed>;
  }

  /** Position that the leader last published. */
  get optime(): number | null {
    const text = this.#store.peek(this.keys.status)?.value;
    if (text === undefined) return null;
    const status = JSON.parse(text) as { readonly optime?: number };
    return typeof status.optime === 'number' ? status.optime : null;
  }

  /** Where it was deleted, what it said last. */
  get config(): Readonly<Record<string, unknown>> {
    const text = this.#text(this.keys.config);
    if (text !== this.#config.text) this.#config = { text, values: JSON.parse(text) };
    return this.#config.values;
  }

  #leaderKey(value: string | null, elected = true): void {
    const { now } = this.#scheduler;
    if (value === null) {
      if (this.leader !== null) this.#vacant(this.leader);
      this.leader = null;
      return;
    }
    const { leaseId: lease, modRevision = 0 } = this.#store.peek(this.keys.leader) ?? {};
    this.#leaderRevision = modRevision;
    const leases = this.#leases.get(value) ?? [];
    if (lease != null && !leases.includes(lease)) this.#leases.set(value, [...leases, lease]);
    if (lease != null) this.#tenures.held(value, lease);
    if (this.leader !== value) {
      this.since = now;
      this.named = this.vacancy?.candidate === value ? value : null;
      this.chosen = this.requests.isFailoverTo(value) && this.named === null;
      this.#world.witness.note('store', `leader key: ${value}`);
      this.onElection(value);
    }
    this.leader = value;
    const machine = this.#world.machine(value);
    if (machine !== null && elected) this.#world.trap('elected', machine);
  }

  #vacant(by: string): void {
    const marker = this.#store.peek(this.keys.handover);
    // Patroni does not remove the marker of an earlier vacancy, even one with its own name.
    const stands = marker !== null && marker.modRevision > this.#leaderRevision;
    const fields = JSON.parse(stands ? marker.value : '{}') as {
      readonly leader?: string;
      readonly floor_lsn?: number;
      readonly candidate?: string;
    };
    const planned = fields.leader === by && fields.floor_lsn !== undefined;
    const record = this.#world.machine(by)?.disk.wal.head ?? null;
    const candidate = fields.leader === by ? (fields.candidate ?? null) : null;
    const floor = planned ? { record } : null;
    const end = fields.leader === by ? this.#endOf(by) : null;
    // In a paused cluster the member names itself, and the others wait for it as long as it is alive.
    if (end !== null && candidate === by) end.unshared = false;
    const released = fields.leader === by;
    if (released) this.#tenures.released(by);
    else this.#tenures.lost();
    this.vacancy = { at: this.#scheduler.now, by, floor, end, candidate, released };
    if (floor?.record) this.handedOver = { by, end: floor.record };
    this.#world.witness.note(
      'store',
      `leader key of ${by} is gone${planned ? ', handed over' : ''}`,
    );
  }

  #endOf(name: string): { record: WalRecord; unshared: boolean } | null {
    const { disk, server, watchdog } = this.#world.machine(name) ?? {};
    const record = disk?.wal.head ?? null;
    if (record === null || disk?.control.state !== 'shut down') return null;
    // After a failed start, this counts as a crash and no longer as a switchover.
    if (server?.shutDown !== true) return null;
    // It is no switchover either if the disk hangs, because the shutdown LSN may stay unknown indefinitely.
    if (disk.hangs !== null) return null;
    // Nor where the operator's settings forbid it to serve again.
    if (watchdog?.bars) return null;
    const others = this.#world.machines.filter((one) => one.name !== name);
    for (const { server } of others) server.replication.advance();
    const holders = others.filter((other) => other.disk.wal.holds(record));
    // A member that was absent when the shutdown was requested is not a candidate.
    const before = this.#scheduler.now - HANDOVER_MS;
    // An operator may turn the mode off before the next election, which lets other members lead.
    const barred = (this.config.synchronous_mode ?? 'off') !== 'off' && this.sync?.leader === name;
    const heirs = others.filter(
      ({ name: other }) =>
        this.#mayLead(other) &&
        (this.memberSince.get(other) ?? before) <= before &&
        !(barred && this.sync?.standbys.includes(other) === false),
    );
    return { record, unshared: heirs.length > 0 && holders.length === 0 };
  }

  /** As its key says, which is what others go by. */
  #mayLead(name: string): boolean {
    const text = this.#store.peek(`${this.keys.members}${name}`)?.value;
    return text !== undefined && !/"nofailover":true|"failover_priority":0/.test(text);
  }

  #memberKey(key: string, value: string | null): void {
    const name = key.slice(this.keys.members.length);
    if (this.withdraws(name)) this.#withdrawn.add(name);
    else if (this.#withdrawn.delete(name)) this.#offeredAt.set(name, this.#scheduler.now);
    if (value === null) this.memberSince.delete(name);
    else if (!this.memberSince.has(name)) this.memberSince.set(name, this.#scheduler.now);
  }

  #syncKey(value: string | null): void {
    const before = this.sync;
    this.sync = parseSync(value);
    this.#world.witness.note('store', `sync key: ${value}`);
    this.onSync(before);
  }

  #failoverKey(value: string | null): void {
    this.requests.written(value, this.#scheduler.now);
    this.#world.witness.note('store', `failover key: ${value}`);
  }
}

function parseSync(value: string | null): SyncTruth | null {
  if (value === null) return null;
  const {
    leader = null,
    sync_standby,
    quorum = 0,
  } = JSON.parse(value) as {
    readonly leader?: string | null;
    readonly sync_standby?: string | null;
    readonly quorum?: number;
  };
  const standbys = (sync_standby ?? '').split(',').filter((name) => name !== '');
  return { leader, standbys, quorum };
}

function claimsIn(text: string | null | undefined): readonly (readonly [number, string])[] {
  return JSON.parse(text || '[]') as [number, string][];
}
