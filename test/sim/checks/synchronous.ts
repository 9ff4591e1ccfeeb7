/**
 * Synchronous modes: no acknowledged commit is missing on the leader of a later timeline, and at every
 * moment what `/sync` says is true (S5): of the voters and the leader, no more than `quorum` lack a
 * commit that was acknowledged. Strict: nothing is acknowledged that no standby has.
 *
 * Where operators change the mode, what was acknowledged without a promise is promised as soon as `/sync` names
 * the leader that has it: whoever is named later has to hold all of it.
 */

import { HELD_WALSENDER_MS } from '../faults/faults.ts';
import type { SimNode } from '../node.ts';
import type { WalRecord } from '../postgres/wal.ts';
import type { Modes } from '../schedule.ts';
import type { StoreTruth, SyncTruth } from '../store-truth.ts';
import type { Machine, World } from '../world.ts';
import { canTell } from './losses.ts';

/** Well within ttl / 2, ms for each second of ttl. */
const SOON_PER_TTL = 300;
/** Well within `standby_timeout: 2s`. */
const SOON_MS = 1000;
/** A leader looks at its standbys every 250 ms; a look for a switchover that asks a silent member takes 2 s, ms. */
const SEEN_MS = 2500;
/** Until every leader has heard of a change of the mode, and acts by it, ms. */
const HEARD_MS = 10_000;

export class SynchronousPromises {
  readonly #modes: Modes;
  readonly #nodes: readonly SimNode[];
  readonly #truth: StoreTruth;
  readonly #world: World;
  readonly #violate: (kind: string, text: string) => void;
  /** Acknowledged under the promise of `/sync`. */
  #kept: WalRecord[] = [];
  /** Acknowledged while nobody was promised anything. */
  #loose: WalRecord[] = [];
  /** The names were set for the first time: from then on the strict mode is in force. */
  #begun = false;
  /** As `/config` has it. */
  #mode: Pick<Modes, 'synchronous' | 'strict'>;
  #changedAt = Number.NEGATIVE_INFINITY;
  /** Until then a leader may go by a mode that a restore has replaced. */
  #unheardUntil = Number.NEGATIVE_INFINITY;
  /** The last `/sync` that was deleted, until its leader writes another. */
  #deleted: SyncTruth | null = null;
  /** A member has lost this commit with its WAL, so `/sync` cannot answer for it. */
  isAtRisk: (record: WalRecord) => boolean = () => false;

  constructor(
    modes: Modes,
    nodes: readonly SimNode[],
    truth: StoreTruth,
    world: World,
    violate: (kind: string, text: string) => void,
  ) {
    this.#modes = modes;
    this.#nodes = nodes;
    this.#truth = truth;
    this.#world = world;
    this.#violate = violate;
    this.#mode = modes;
    if (!this.on) return;
    truth.onSync = (before) => this.#syncChanged(before);
    if (modes.switched === true) truth.onConfig = (restored) => this.#configChanged(restored);
  }

  #now(): number {
    return this.#world.scheduler.now;
  }

  /** At any time of the run. */
  get on(): boolean {
    return this.#modes.synchronous !== 'off' || this.#modes.switched === true;
  }

  #configChanged(restored: boolean): void {
    const { synchronous_mode: mode = 'off', synchronous_mode_strict: strict } = this.#truth.config;
    const synchronous = mode as Modes['synchronous'];
    const before = this.#mode;
    // The mode and `/sync` of an etcd backup say nothing about commits that were acknowledged without them.
    if (restored && before.synchronous === 'off') {
      this.#loose = [];
      this.#unheardUntil = this.#now() + HEARD_MS;
    }
    if (synchronous === before.synchronous && (strict === true) === before.strict) return;
    this.#mode = { synchronous, strict: strict === true };
    this.#changedAt = this.#now();
    this.#begun = false;
    // From now on others lead by the rules of asynchronous mode.
    if (synchronous === 'off') this.#release();
  }

  #release(): void {
    this.#loose.push(...this.#kept.splice(0));
  }

  #syncChanged(before: SyncTruth | null): void {
    const { sync } = this.#truth;
    if (sync === null) this.#deleted = before ?? this.#deleted;
    else if (sync.leader === this.#deleted?.leader) this.#deleted = null;
    if (this.#mode.synchronous === 'off') return;
    const leader = this.#nodes.find(({ name }) => name === sync?.leader);
    if (leader !== undefined) this.begun(leader);
    if (leader === undefined) this.#release();
    else this.#kept.push(...this.#loose.splice(0).filter((record) => holds(leader, record)));
    this.#check('/sync is written', this.#kept);
    if (before !== null) this.#emptied(before);
  }

  acknowledged(machine: Machine, record: WalRecord): void {
    if (!this.on) return;
    const { names } = machine.server.commits;
    const { sync } = this.#truth;
    const named = sync?.leader === machine.name;
    // Before `/sync` is first written nobody is promised anything; an ex-primary whose set was emptied
    // is a matter of the lease. Names may be from before a change of the mode.
    const former = names !== '' && sync !== null && this.#modes.switched !== true;
    const promised = named || (former && !this.#isBypassed(machine));
    if (!promised || this.#mode.synchronous === 'off') {
      if (this.#now() > this.#unheardUntil) this.#loose.push(record);
      return;
    }
    this.#begun ||= names !== '' && this.#now() - this.#changedAt > HEARD_MS;
    this.#kept.push(record);
    if (named) this.#check(`write ${record.write} is acknowledged`, [record]);
    if (!this.#mode.strict || !this.#begun) return;
    const others = this.#nodes.filter(({ name }) => name !== machine.name);
    if (!others.some((other) => holds(other, record)))
      this.#violate('strict', `write ${record.write} is acknowledged by ${machine.name} alone`);
  }

  /**
   * `/sync` was deleted and a member that it did not name leads, while the standbys still acknowledge the
   * former leader. See test/sim/found/sync-deleted-beside-a-former-leader.json.
   */
  #isBypassed({ name }: Machine): boolean {
    const deleted = this.#deleted;
    return deleted?.leader === name && !deleted.standbys.includes(this.#truth.sync?.leader ?? '');
  }

  /**
   * Who leads by a store that has forgotten the last leader, with nobody there who knows of it, is to blame for nothing
   * (docs/guide/known-limits.md). Members are found by their keys.
   */
  begun(machine: Machine): void {
    if (!this.on || !this.#truth.replaced) return;
    const lost = this.#kept.filter((record) => !holds(machine, record));
    const known = this.#nodes.some(
      (node) =>
        node.name !== machine.name &&
        this.#truth.isMember(node.name) &&
        lost.some((record) => holds(node, record)) &&
        canTell(this.#world, node, machine),
    );
    if (lost.length === 0 || known) return;
    this.#world.witness.note(machine.name, `${lost.length} promised writes are lost`);
    this.#kept = this.#kept.filter((record) => holds(machine, record));
  }

  promoted(machine: Machine, timeline: number): void {
    if (!this.on) return;
    // A member that was frozen between election and promotion does not succeed the one elected meanwhile.
    const { leader } = this.#truth;
    if (leader !== null && leader !== machine.name) return;
    this.begun(machine);
    const { wal } = machine.disk;
    // Nor than one whose key has gone again.
    const holds = (record: WalRecord): boolean => record.timeline > timeline || wal.holds(record);
    this.#loose = this.#loose.filter(holds);
    const lost = this.#kept.filter((record) => !holds(record));
    if (lost.length === 0) return;
    this.#kept = this.#kept.filter(holds);
    this.#violate(
      'synchronous loss',
      `${machine.name} leads without ${lost.length} acknowledged writes, the first of them ${lost[0]?.write}`,
    );
  }

  /** A voter asks to be left out before its data directory is touched. */
  discarding({ name }: Machine, why: string): void {
    const { sync } = this.#truth;
    if (!this.on || sync === null || sync.leader === name) return;
    if (this.#mode.synchronous === 'off' || this.#now() - this.#changedAt < HEARD_MS) return;
    if (!sync.standbys.includes(name) || this.#truth.withdraws(name)) return;
    this.#violate('sync voter', `${name} gives up its data (${why}), and /sync names it`);
  }

  get kept(): readonly WalRecord[] {
    return this.#kept;
  }

  /** The fault model excuses the loss of these commits. */
  giveUp(records: readonly WalRecord[]): void {
    const gone = new Set(records);
    this.#kept = this.#kept.filter((record) => !gone.has(record));
  }

  /** An operator's doing: what only this disk had is gone. */
  diskLost(node: SimNode): void {
    const others = this.#nodes.filter((other) => other !== node);
    this.#kept = this.#kept.filter((record) => others.some((other) => holds(other, record)));
  }

  /** Emptied only when nobody named there may come back soon: who was there a moment ago may. */
  #emptied(before: SyncTruth): void {
    const { sync, config } = this.#truth;
    if (sync === null || sync.leader !== before.leader || sync.standbys.length > 0) return;
    // Another mode may ask for more than those who were named have confirmed.
    if (this.#now() - this.#changedAt < HEARD_MS) return;
    const soonMs = Number(config.ttl) * SOON_PER_TTL;
    const recently = this.#now() - (this.#modes.timeouts ? Math.min(soonMs, SOON_MS) : soonMs);
    const leader = this.#nodes.find(({ name }) => name === sync.leader);
    // A lost request to etcd delays an HA cycle by a whole retry_timeout.
    const { lossRate, slowMs, badUntil } = this.#world.weather;
    const goodMs = lossRate + slowMs > 0 ? 0 : this.#now() - badUntil;
    const lossy = goodMs < HEARD_MS + 1000 * Number(config.retry_timeout);
    const seenMs = SEEN_MS + (lossy ? 1000 * Number(config.retry_timeout) : 0);
    // An answer that comes late is of when it was asked for.
    if (leader === undefined || leader.server.wentOnAt >= recently) return;
    const { stoppedAt = 0, resumedAt = 0 } = leader.daemon?.process ?? {};
    const back = this.#nodes.find(
      ({
        name,
        server: { replication, replay, hung, wentOnAt, keepsCrashing },
        disk: { hangs },
        frozen,
        thawedAt,
        daemon,
      }) =>
        before.standbys.includes(name) &&
        this.#truth.isMember(name) &&
        !this.#truth.withdraws(name) &&
        // The leader went by the key that it read, and its write may arrive seconds later.
        !this.#truth.withdrewAfter(name, this.#now() - seenMs) &&
        // The previous standby had published nosync for its shutdown, which may be what the leader last
        // read.
        (daemon?.process.startedAt ?? 0) < recently &&
        !frozen &&
        thawedAt < recently &&
        // Nor who could confirm nothing, though it was connected.
        !hung &&
        !keepsCrashing &&
        hangs === null &&
        wentOnAt < recently &&
        // standby_timeout counts from the last confirmation, which a held walsender delays.
        replication.lagMs < HELD_WALSENDER_MS &&
        // Nor who cannot connect again until replay has caught up.
        !replay.hinderedSince(recently) &&
        replication.source === null &&
        replication.ended?.source === leader.server &&
        replication.ended.at > recently &&
        // The standby came and went while the leader's daemon was frozen.
        !(stoppedAt < replication.ended.since && resumedAt > replication.ended.at) &&
        // The standby may have appeared or recovered, and left again, between two HA cycles of the leader.
        replication.ended.at - Math.max(replication.ended.since, thawedAt, wentOnAt) > seenMs,
    );
    if (back !== undefined)
      this.#violate(
        'emptied early',
        `${sync.leader} removes ${back.name} from /sync although it was just streaming`,
      );
  }

  #check(when: string, records: readonly WalRecord[]): void {
    const { sync } = this.#truth;
    if (sync === null || sync.leader === null || records.length === 0) return;
    const electors = electorsOf(sync, this.#nodes);
    // Nobody else is left to name: until its copy is complete a member cannot lead or vote.
    const whole = electors.filter(({ disk }) => disk.broken === null);
    for (const { server } of whole) server.replication.advance();
    for (const record of records) {
      const lacking = whole.filter((node) => !holds(node, record));
      if (lacking.length <= sync.quorum || this.isAtRisk(record)) continue;
      const names = lacking.map(({ name }) => name).join(', ');
      this.#violate(
        'sync promise',
        `${when}, and ${names} of /sync ${JSON.stringify(sync)} lack write ${record.write}`,
      );
      return;
    }
  }
}

function electorsOf(
  { leader, standbys }: SyncTruth,
  nodes: readonly SimNode[],
): readonly SimNode[] {
  return nodes.filter(({ name }) => name === leader || standbys.includes(name));
}

function holds({ disk }: Pick<Machine, 'disk'>, record: WalRecord): boolean {
  return disk.wal.holds(record);
}
