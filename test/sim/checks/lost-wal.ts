/**
 * Rule S14: what one member has lost of its WAL is not lost to the cluster while another copy can answer. In a
 * synchronous mode, a member may lead without such a commit only after it has waited about a ttl for that copy.
 */
import type { SimNode } from '../node.ts';
import type { WalRecord } from '../postgres/wal.ts';
import type { Machine } from '../world.ts';
import { canTell, isWanted } from './losses.ts';
import type { Watched } from './watched.ts';

/** The daemon's wait begins a moment before its server is seen here, and its clock may be fast. */
const WAITED = 0.9;
/** A server that has run for this long has been heard by any member that asks, ms. */
const HEARD_MS = 4000;

/** Those that keep track of the acknowledged commits. */
interface Ledger {
  readonly kept: readonly WalRecord[];
  giveUp(records: readonly WalRecord[]): void;
}

export class LostWal {
  readonly #watched: Watched;
  readonly #ledgers: { readonly all: Ledger; readonly promised: Ledger };
  /** The member that has lost WAL and has neither led nor caught up since, and the commits that it lost. */
  #damage: { readonly node: SimNode; readonly at: number; readonly lost: Set<WalRecord> } | null =
    null;
  /** The members that have ever lost WAL. Their slots have moved on, so the leader may have recycled what they need. */
  readonly victims = new Set<string>();

  constructor(watched: Watched, all: Ledger, promised: Ledger) {
    this.#watched = watched;
    this.#ledgers = { all, promised };
  }

  /** The member that still lacks what it has lost. */
  #damaged(): SimNode | null {
    const { nodes, truth } = this.#watched;
    const node = this.#damage?.node;
    const leader = nodes.find(({ name, server }) => name === truth.leader && server.serves);
    if (node === undefined || leader === undefined) return node ?? null;
    const lacks = [...(this.#damage?.lost ?? [])].some(
      (record) => leader.disk.wal.holds(record) && !node.disk.wal.holds(record),
    );
    if (node === leader || (!lacks && node.server.replication.streaming)) this.#damage = null;
    return this.#damage?.node ?? null;
  }

  /** The damaged member has lost this commit. {@link leads} judges what becomes of it. */
  isAtRisk(record: WalRecord): boolean {
    return this.#damage?.lost.has(record) === true;
  }

  /** The fault model has one damaged copy at a time. */
  mayBegin(): boolean {
    return this.#damaged() === null;
  }

  losesWal(node: SimNode, damage: () => void): void {
    const { nodes, world } = this.#watched;
    const before = node.disk.wal;
    damage();
    const lost = before.records.filter((record) => !node.disk.wal.holds(record));
    this.#damage = { node, at: world.scheduler.now, lost: new Set(lost) };
    this.victims.add(node.name);
    this.#giveUp(lost.filter((record) => !nodes.some(({ disk }) => disk.wal.holds(record))));
  }

  /** `machine` is about to take writes. */
  leads(machine: Machine): void {
    const { nodes, truth, world, violate } = this.#watched;
    const damage = this.#damage;
    const winner = nodes.find((node) => node === machine);
    if (damage === null || winner === undefined || truth.leader !== machine.name) return;
    const { all, promised } = this.#ledgers;
    const lacked = ({ kept }: Ledger): readonly WalRecord[] =>
      kept.filter((record) => damage.lost.has(record) && !machine.disk.wal.holds(record));
    // An asynchronous failover to a sound member has its own checks.
    const missing =
      winner === damage.node ? [...lacked(promised), ...lacked(all)] : lacked(promised);
    if (missing.length === 0) return;
    const holder = nodes.find(
      (node) =>
        missing.some((record) => node.disk.wal.holds(record)) && this.#answers(node, winner),
    );
    const since = Math.min(
      Math.max(damage.at, damage.node.daemon?.process.startedAt ?? 0),
      winner.daemon?.process.startedAt ?? 0,
    );
    const waitedMs = world.scheduler.now - since;
    const isEarly =
      lacked(promised).length > 0 && waitedMs < WAITED * 1000 * Number(truth.config.ttl);
    if ((holder !== undefined || isEarly) && !isWanted(truth, machine.name))
      violate(
        'damaged copy wins',
        `${machine.name} leads without writes that ${damage.node.name} has lost, ${holder ? `although ${holder.name} has them` : `after only ${Math.round(waitedMs)} ms`}`,
      );
    this.#giveUp(missing);
  }

  #answers(node: SimNode, asking: SimNode): boolean {
    const { world, truth } = this.#watched;
    const { server, disk, name } = node;
    const runsMs = truth.since - Math.max(server.since, server.wentOnAt);
    const isUp = server.state === 'standby' && server.accepts && disk.hangs === null;
    return isUp && runsMs > HEARD_MS && truth.isMember(name) && canTell(world, node, asking);
  }

  #giveUp(records: readonly WalRecord[]): void {
    for (const ledger of Object.values(this.#ledgers)) ledger.giveUp(records);
  }
}
