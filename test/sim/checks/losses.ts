/**
 * Acknowledged writes and what becomes of them. Asynchronous mode: a planned hand-over loses
 * nothing; a crash loses only what no living member had, and no more than maximum_lag_on_failover
 * behind the last published position; nothing is destroyed while it is the only copy.
 */
import { COMING_BACK_MS } from '../../../src/core/memory/former-members.ts';
import type { SimNode } from '../node.ts';
import type { Wal, WalRecord } from '../postgres/wal.ts';
import type { StoreTruth, Vacancy } from '../store-truth.ts';
import { neverLeads } from '../tags.ts';
import type { Machine, World } from '../world.ts';
import { AwaitedEnd } from './shutdown-lsn.ts';

/** A member counts as living when nothing has disturbed it for this long, ms. */
const STEADY_MS = 4000;
/** A standby is no candidate for this long after its promotion has failed (docs/guide/failover.md). */
const NO_CANDIDATE_MS = 30_000;

/** By name of the member, bytes. */
type Ends = ReadonlyMap<string, number>;

export class Losses {
  /** Acknowledged under a guarded lease, not lost so far. */
  #kept: WalRecord[] = [];
  acknowledgedCount = 0;
  lostCount = 0;
  /** Acknowledged while no agent guarded the server; whatever becomes of them. */
  unguardedCount = 0;
  readonly #world: World;
  readonly #nodes: readonly SimNode[];
  readonly #truth: StoreTruth;
  readonly #violate: (kind: string, text: string) => void;
  /** Positions and lag decide who leads, not `/sync`. */
  readonly #racing: boolean;
  readonly #disturbedAt = new Map<string, number>();
  /** When each member last asked the others, and where their WAL ended then. */
  readonly #asked = new Map<string, { readonly at: number; readonly ends: Ends }>();
  /**
   * The same of the leader, when it was elected: who streams more afterwards was no better candidate. One silent member
   * holds the answers of all others up for 2 s, and a former leader may be back meanwhile.
   */
  #endsKnown: Ends = new Map();
  #askedAt = Number.POSITIVE_INFINITY;
  /**
   * When each member last requested the leader key, in virtual ms. The request may arrive seconds later.
   * See test/sim/found/campaign-that-arrives-late.json.
   */
  readonly #campaigns = new Map<string, number>();
  #campaignedAt = Number.POSITIVE_INFINITY;
  /**
   * The vacancy that the last election ended. The winner may lose its key again before it is promoted. See
   * test/sim/found/unpromoted-heir-tries-again.json.
   */
  #filled: Vacancy | null = null;
  /**
   * When the vacancy ended that each member left without having been promoted. See
   * test/sim/found/failed-promotion-before-the-last-leader.json.
   */
  readonly #unpromotedAt = new Map<string, number>();
  readonly #end: AwaitedEnd;
  /** The timeline that each member was promoted to by hand. */
  readonly #strays = new Map<string, number>();

  constructor(
    world: World,
    nodes: readonly SimNode[],
    truth: StoreTruth,
    violate: (kind: string, text: string) => void,
    racing: boolean,
  ) {
    this.#racing = racing;
    this.#world = world;
    this.#nodes = nodes;
    this.#truth = truth;
    this.#violate = violate;
    this.#end = new AwaitedEnd(nodes, truth);
  }

  acknowledged(record: WalRecord, guarded: boolean): void {
    this.acknowledgedCount += 1;
    if (guarded) this.#kept.push(record);
    else this.unguardedCount += 1;
  }

  /** A fault hit this node, or ended there. */
  disturbed(name: string): void {
    this.#disturbedAt.set(name, this.#world.scheduler.now);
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
    this.#kept = this.#kept.filter((record) => others.some(({ disk }) => disk.wal.holds(record)));
  }

  asked(by: string): void {
    this.#asked.set(by, { at: this.#world.scheduler.now, ends: this.#ends() });
  }

  campaigns(name: string): void {
    this.#campaigns.set(name, this.#world.scheduler.now);
  }

  elected(name: string): void {
    this.#campaignedAt = this.#campaigns.get(name) ?? Number.POSITIVE_INFINITY;
    this.#campaigns.delete(name);
    const { at, ends } = this.#asked.get(name) ?? {
      at: Number.POSITIVE_INFINITY,
      ends: this.#ends(),
    };
    this.#askedAt = at;
    this.#endsKnown = ends;
    this.#filled = this.#truth.vacancy;
    const former = this.#nodes.find((node) => node.name === this.#filled?.by);
    if (former?.server.state === 'standby' && this.#filled?.floor === null)
      this.#unpromotedAt.set(former.name, this.#world.scheduler.now);
    this.#end.elected();
  }

  /** Its key came while the winner, whose own one had been there for long enough, waited for the answers of others. */
  #cameLate(name: string, winner: string): boolean {
    const { memberSince, since } = this.#truth;
    const own = memberSince.get(winner) ?? Number.POSITIVE_INFINITY;
    return (memberSince.get(name) ?? 0) > this.#askedAt && own <= since - COMING_BACK_MS;
  }

  /** If etcd loses requests, the winner's view of the keys may be seconds old. */
  #isUnread(name: string, winner: string): boolean {
    const { memberSince, since } = this.#truth;
    const own = memberSince.get(winner) ?? Number.POSITIVE_INFINITY;
    return (memberSince.get(name) ?? 0) > since - STEADY_MS && own <= since - STEADY_MS;
  }

  /** When the winner read etcd. A late response lacks the keys that were written meanwhile. */
  #storeWasBad(): boolean {
    const { lossRate, slowMs, badUntil } = this.#world.weather;
    return lossRate + slowMs > 0 || badUntil > this.#truth.since - STEADY_MS;
  }

  #ends(): Ends {
    for (const { server } of this.#nodes) server.replication.advance();
    // A member that may not lead at that time is no candidate, even if its tags change before the
    // promotion.
    return new Map(
      this.#nodes.map((node) => [
        node.name,
        neverLeads(node) || node.watchdog?.bars ? Number.NEGATIVE_INFINITY : node.disk.wal.end,
      ]),
    );
  }

  strayed({ name }: Machine, timeline: number): void {
    this.#strays.set(name, timeline);
  }

  promoted(machine: Machine, before: WalRecord | null): void {
    this.#end.promoted();
    // The member has been frozen since its election and another one leads, so it loses nothing.
    const { leader = null } = this.#truth;
    if (leader !== null && leader !== machine.name) return;
    const { wal } = machine.disk;
    const lost = this.#kept.filter((record) => !wal.holds(record));
    const patroni = this.#runsPatroni(machine);
    if (!patroni) this.#planned(machine, lost);
    if (this.#racing && !patroni) {
      this.#unwaited(machine, lost);
      this.#better(machine, before, lost);
      this.#bound(machine, before);
    }
    this.lostCount += lost.length;
    if (lost.length > 0) {
      this.#world.witness.note(machine.name, `${lost.length} acknowledged writes are lost`);
      this.#kept = this.#kept.filter((record) => wal.holds(record));
    }
  }

  /**
   * In a store that was restored from a backup a former leader begins where it was, if nobody is there who knows of a later
   * one (docs/guide/known-limits.md): what was acknowledged since is lost as by a crash.
   */
  begun(machine: Machine): void {
    if (!this.#truth.replaced) return;
    const lost = this.#kept.filter((record) => !machine.disk.wal.holds(record));
    const known = this.#nodes.some(
      (node) =>
        node !== machine &&
        lost.some((record) => node.disk.wal.holds(record)) &&
        canTell(this.#world, node, machine),
    );
    if (lost.length === 0 || known) return;
    this.lostCount += lost.length;
    this.#world.witness.note(machine.name, `${lost.length} acknowledged writes are lost`);
    this.#kept = this.#kept.filter((record) => machine.disk.wal.holds(record));
  }

  discarding(machine: Machine, wal: Wal, why: string): void {
    this.#strays.delete(machine.name);
    // Who was started by hand as a primary may have led since: which of two histories is given up is for an operator.
    if (this.#runsPatroni(machine) || this.#nodes.some(({ besideLeader }) => besideLeader)) return;
    const last = this.#kept.findLast((record) => wal.holds(record));
    if (last === undefined) return;
    const others = this.#world.machines.filter(({ disk }) => disk.broken === null);
    if (others.some((other) => other !== machine && other.disk.wal.holds(last))) return;
    this.#violate(
      'only copy',
      `${machine.name} discards the only copy of acknowledged write ${last.write} (${why})`,
    );
  }

  /** Whom it elects and what it gives up is its own affair. */
  #runsPatroni({ name }: Machine): boolean {
    return (this.#nodes.find((node) => node.name === name)?.patroni ?? null) !== null;
  }

  /** F4: the end of the hand-over is the floor of the race while a living member has it. */
  #planned(machine: Machine, lost: readonly WalRecord[]): void {
    const { vacancy, chosen } = this.#truth;
    // Whoever was shut down in order knows its end, and is held to it whether it says so or not.
    const floor = vacancy?.floor?.record ?? vacancy?.end?.record ?? null;
    if (vacancy === null || floor === null || vacancy.by === machine.name) return;
    if (machine.disk.wal.holds(floor)) {
      if (lost.length > 0)
        this.#violate(
          'hand-over lost',
          `${lost.length} writes lost although ${machine.name} has the shutdown LSN`,
        );
      return;
    }
    if (chosen || lost.length === 0) return;
    if (vacancy.end?.unshared === true) {
      this.#violate(
        'hand-over lost',
        `${vacancy.by} released the leader key before any standby had its shutdown LSN: ${lost.length} writes lost`,
      );
      return;
    }
    const holder = this.#nodes.find(
      (node) =>
        node !== machine &&
        this.living(node, machine) &&
        node.disk.wal.holds(floor) &&
        !this.#isUnread(node.name, machine.name),
    );
    if (holder !== undefined)
      this.#violate(
        'hand-over lost',
        `${machine.name} leads without the shutdown LSN of ${vacancy.by}, which ${holder.name} has`,
      );
  }

  /**
   * Rule F4 still applies after a winner could not be promoted. See
   * test/sim/found/unpromoted-heir-tries-again.json.
   */
  #unwaited({ name, disk }: Machine, lost: readonly WalRecord[]): void {
    if (lost.length === 0 || isWanted(this.#truth, name) || !this.#end.isMissingIn(disk.wal))
      return;
    this.#violate(
      'hand-over lost',
      `${name} did not wait for the old primary's WAL: ${lost.length} writes lost`,
    );
  }

  /** Nobody is promoted who took the key while a living member had more on the same timeline, or was on a later one (S6). */
  #better(machine: Machine, before: WalRecord | null, lost: readonly WalRecord[]): void {
    if (before === null || lost.length === 0 || isWanted(this.#truth, machine.name)) return;
    const { vacancy } = this.#truth;
    if (vacancy?.candidate != null) return;
    const asked = this.#truth.since - STEADY_MS;
    const missed = lost.findLast(({ at }) => at < asked);
    if (missed === undefined) return;
    const { failsafe } = this.#truth;
    const stray = this.#strays.get(machine.name) === before.timeline;
    const better = this.#nodes.find((node) => {
      const { wal } = node.disk;
      // As in Patroni, a member that is not listed in `/failsafe` may not run for leader.
      if (failsafe.length > 0 && !failsafe.includes(node.name)) return false;
      // Whoever gives the key back without a floor has said that it cannot lead, as with a full disk.
      if ([this.#filled, vacancy].some((one) => one?.by === node.name && one.floor === null))
        return false;
      if (this.#campaignedAt - (this.#unpromotedAt.get(node.name) ?? -Infinity) < NO_CANDIDATE_MS)
        return false;
      if (missed.end > (this.#endsKnown.get(node.name) ?? Number.POSITIVE_INFINITY)) return false;
      if (node === machine || this.#cameLate(node.name, machine.name)) return false;
      if (node.server.since > this.#campaignedAt - STEADY_MS) return false;
      if (this.#storeWasBad() && this.#isUnread(node.name, machine.name)) return false;
      if (this.#strays.get(node.name) === wal.timeline) return false;
      const follows = stray || wal.holds(before) || wal.timeline > before.timeline;
      return this.living(node, machine) && follows && wal.holds(missed);
    });
    if (better !== undefined)
      this.#violate(
        'better candidate',
        `${machine.name} leads although ${better.name} has more WAL`,
      );
  }

  #bound(machine: Machine, before: WalRecord | null): void {
    const { vacancy, optime, config } = this.#truth;
    if (vacancy === null || vacancy.floor !== null || optime === null || before === null) return;
    if (isWanted(this.#truth, machine.name) || vacancy.by === machine.name) return;
    const lag = optime - before.end;
    const allowed = Number(config.maximum_lag_on_failover);
    if (lag > allowed)
      this.#violate('lag', `${machine.name} leads ${lag} bytes behind, ${allowed} are allowed`);
  }

  /**
   * As a standby that may lead, undisturbed for a while, and able to say so to `asking`. It has to have run when the key was
   * taken: a promotion may take its time.
   */
  living(node: SimNode, asking: Machine): boolean {
    const { now } = this.#world.scheduler;
    const elected = Math.min(now, this.#truth.since);
    const connectedMs = STEADY_MS + now - elected;
    const { network } = this.#world;
    const daemon = node.daemon;
    return (
      node.up &&
      daemon?.process.runs === true &&
      this.#truth.isMember(node.name) &&
      !neverLeads(node) &&
      elected - daemon.process.startedAt > STEADY_MS &&
      // Whoever stood still for so long that its key is gone is waited for no more than one that is dead.
      elected - daemon.process.resumedAt > STEADY_MS &&
      node.server.state === 'standby' &&
      node.server.stopping === null &&
      !node.server.deaf &&
      !node.server.logins.troubled &&
      node.disk.hangs === null &&
      !node.disk.controlDamaged &&
      // Whoever cannot be promoted has given the key back.
      !node.disk.full &&
      // Its member key says for a while longer that the disk is full.
      elected - node.disk.roomSince > STEADY_MS &&
      elected - Math.max(node.server.since, node.server.wentOnAt) > STEADY_MS &&
      now - (this.#disturbedAt.get(node.name) ?? Number.NEGATIVE_INFINITY) > STEADY_MS &&
      network.connectedFor(node.name, asking.name, connectedMs) &&
      network.connectedFor(node.name, 'store', connectedMs)
    );
  }
}

/** Its daemon has run for a while, and `asking` could ask it. */
export function canTell(world: World, { name, up, daemon }: SimNode, asking: Machine): boolean {
  if (!up || daemon?.process.runs !== true) return false;
  const { startedAt, resumedAt } = daemon.process;
  const { network, scheduler } = world;
  return (
    scheduler.now - Math.max(startedAt, resumedAt) > STEADY_MS &&
    network.connectedFor(name, asking.name, STEADY_MS)
  );
}

/**
 * Whether an operator chose the member. A request for another between election and promotion does not undo
 * that. See test/sim/found/second-request-during-a-promotion.json.
 */
export function isWanted(truth: StoreTruth, name: string): boolean {
  const { requests, chosen, leader, since, replaced } = truth;
  // A backup of the store may bring back a request of any age.
  return requests.named(name, replaced ? 0 : since) || (chosen && leader === name);
}
