/**
 * What must hold in every run, watched from outside of all agents with the truth about every disk,
 * lease and clock at hand. The first violation ends a run.
 */

import { isDeepStrictEqual } from 'node:util';
import { decide } from '../../../src/core/decide.ts';
import type { Decision, Observation } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import type { SimNode } from '../node.ts';
import type { Wal, WalRecord } from '../postgres/wal.ts';
import type { Modes } from '../schedule.ts';
import type { StoreTruth } from '../store-truth.ts';
import { type Machine, STORE, type Witness, type World } from '../world.ts';
import { CancelledWaits } from './cancelled.ts';
import { DamagedData } from './damaged-data.ts';
import { GuardedWrites } from './guarded-writes.ts';
import { needlessKill } from './logins.ts';
import { canTell, isWanted, Losses } from './losses.ts';
import { LostWal } from './lost-wal.ts';
import { KeptWal } from './retained-wal.ts';
import { SynchronousPromises } from './synchronous.ts';
import { Tagged } from './tags.ts';
import { Takeovers } from './takeovers.ts';

export interface Violation {
  readonly kind: string;
  /** Virtual ms. */
  readonly at: number;
  readonly text: string;
}

export interface Line {
  readonly at: number;
  readonly name: string;
  readonly text: string;
}

/** After a suspend of the whole machine, ms of run time: the guard looks every 20 ms. */
const THAW_MS = 100;
/** A daemon that goes on after a stop, with no guard beside it, needs this long for overdue timers, ms. */
const RESUME_MS = 120;
/** A guard that goes on after a stop: from look to look, ms. */
const GUARD_MS = 25;
/** Beyond retry_timeout, a look takes this long at the most: peers and the leader's server are asked, ms. */
const LONGEST_LOOK_MS = 5000;
/** For a standby to connect to a new leader, at least, ms. */
const CHANCE_MS = 10_000;
/** Rejoins and starts of one node in one run: more is going in circles. */
const MOST_ATTEMPTS = 60;

export class Checks implements Witness {
  readonly violations: Violation[] = [];
  readonly lines: Line[] = [];
  /** How often each rule decided. */
  readonly rules = new Map<string, number>();
  /** What each node decided last. */
  readonly last = new Map<string, Decision>();
  /** Time that a server whose agent and guard are both gone, stopped or just back acknowledged beside another, ms. */
  unfencedMs = 0;
  /** Longest time between two acknowledged commits, ms. */
  longestOutageMs = 0;
  shots = 0;
  promotions = 0;
  readonly losses: Losses;
  readonly promises: SynchronousPromises;
  readonly waits: CancelledWaits;
  readonly keptWal: KeptWal;
  readonly lostWal: LostWal;
  readonly takeovers: Takeovers;
  readonly #damaged: DamagedData;
  readonly #tagged: Tagged | null;
  readonly #writes: GuardedWrites;
  readonly #world: World;
  readonly #nodes: readonly SimNode[];
  readonly #truth: StoreTruth;
  readonly #recording: boolean;
  /** Who wrote on each timeline. */
  readonly #writers = new Map<number, string>();
  readonly #promotedBy = new Map<number, string>();
  /**
   * Taken by a promotion that came to its end when neither daemon nor guard was there to end it, or whose claim
   * somebody had deleted.
   */
  readonly #unkept = new Set<number>();
  /** Timelines that Patroni used a second time. Nothing in etcd distinguishes the two uses. */
  readonly #retakenByPatroni = new Set<number>();
  /** Led by a lease that the store revoked, and could not say so when another was elected; virtual ms. */
  readonly #unheardUntil = new Map<string, number>();
  readonly #attempts = new Map<string, number>();
  /** Since when each agent has known of the present pause. */
  readonly #pausedSince = new Map<string, number>();
  readonly #pausedAt = new Map<string, number>();
  /** What each node's last daemon went by. */
  readonly #settings = new Map<string, Settings>();
  #lastElected: SimNode | null = null;
  #lookedAt = 0;
  #acknowledgedAt: number | null = null;

  constructor(
    world: World,
    nodes: readonly SimNode[],
    truth: StoreTruth,
    modes: Modes,
    recording: boolean,
  ) {
    this.#world = world;
    this.#nodes = nodes;
    this.#truth = truth;
    this.#recording = recording;
    const violate = (kind: string, text: string): void => this.violate(kind, text);
    this.promises = new SynchronousPromises(modes, nodes, truth, world, violate);
    this.losses = new Losses(world, nodes, truth, violate, !this.promises.on);
    this.waits = new CancelledWaits({ world, nodes, truth, violate });
    this.keptWal = new KeptWal({ world, truth, violate });
    this.lostWal = new LostWal({ world, nodes, truth, violate }, this.losses, this.promises);
    this.promises.isAtRisk = (record) => this.lostWal.isAtRisk(record);
    this.#damaged = new DamagedData({ world, nodes, truth, violate }, this.losses);
    this.#writes = new GuardedWrites({ world, truth, violate });
    this.#tagged = modes.tagged ? new Tagged({ world, nodes, truth, violate }) : null;
    this.takeovers = new Takeovers({ world, nodes, truth, violate }, modes.takeover === true);
    truth.onElection = (name) => this.#elected(name);
  }

  violate(kind: string, text: string): void {
    this.note('CHECK', `VIOLATION ${kind}: ${text}`);
    this.violations.push({ kind, at: this.#world.scheduler.now, text });
  }

  #elected(name: string): void {
    this.losses.elected(name);
    this.takeovers.elected(name);
    this.#damaged.elected(name);
    const leader = this.#nodes.find((node) => node.name === name);
    if (leader !== undefined) this.#notBesideLastPrimary(leader);
    this.#lastElected = leader ?? null;
    // A primary that kept running without its daemon counts from when it gets the leader key.
    if (leader?.server.serves === true && !this.#showsLater(leader)) this.losses.begun(leader);
    for (const node of this.#nodes) {
      const revoked = this.#truth.revoked(node.name);
      if (node === leader || leader === undefined || revoked === null) continue;
      const knew = this.#truth.addressed === node.name || this.#knew(leader, revoked.at);
      if (!knew || !canTell(this.#world, node, leader))
        this.#unheardUntil.set(node.name, revoked.until);
    }
  }

  /** A primary whose daemon was stopped in a pause is not fenced, so no standby that reaches it may be elected. */
  #notBesideLastPrimary(winner: SimNode): void {
    const last = this.#lastElected;
    if (last === null || last === winner || winner.patroni !== null || winner.server.serves) return;
    const { name, server, daemon, frozen, thawedAt, supervised } = last;
    const { network, scheduler } = this.#world;
    const wasLeft = daemon === null && !supervised && this.#settings.get(name)?.paused === true;
    const answers = server.serves && server.accepts && !server.deaf && !frozen;
    const isSteady = scheduler.now - Math.max(thawedAt, server.since) > CHANCE_MS;
    if (wasLeft && answers && isSteady && network.connectedFor(winner.name, name, CHANCE_MS))
      this.violate('two primaries', `${winner.name} was elected beside ${name}, which it reaches`);
  }

  /** The store knows of a timeline after the one of this node, which some member is on. */
  #showsLater({ disk: { wal } }: SimNode): boolean {
    const later = this.#nodes
      .map(({ disk }) => disk.wal.timeline)
      .filter((one) => one > wal.timeline);
    return later.some(
      (timeline) => this.#truth.claimant(timeline) !== null && !this.#truth.forgot(timeline),
    );
  }

  /**
   * Where `tenure/elected` does not have it, a member's address is gone with its keys: a daemon that has begun since
   * they were revoked, or was cut off then, has nobody to ask.
   */
  #knew({ name, daemon }: SimNode, revokedAt: number): boolean {
    const { scheduler, network } = this.#world;
    const began = daemon?.process.startedAt ?? 0;
    return began <= revokedAt && network.connectedFor(name, STORE, scheduler.now - revokedAt);
  }

  /** After every event. */
  look(): void {
    const { now } = this.#world.scheduler;
    const passed = now - this.#lookedAt;
    this.#lookedAt = now;
    let guarded: SimNode | null = null;
    let unguarded = false;
    for (const node of this.#nodes) {
      this.#notePause(node);
      if (!node.server.acknowledges) continue;
      if (!this.guarded(node)) {
        unguarded = true;
        continue;
      }
      const deposed = this.takeovers.isDeposed(node);
      if (guarded !== null && !deposed) {
        this.violate('two primaries', `${guarded.name} and ${node.name} both acknowledge writes`);
        return;
      }
      if (!deposed) guarded = node;
      if (!this.#truth.leased(node.name) && !this.#promised(node))
        this.violate('no lease', `${node.name} acknowledges writes after its lease has ended`);
    }
    if (unguarded && guarded !== null) this.unfencedMs += passed;
  }

  /** Failsafe mode: everybody who may race has promised this leader not to, and it still stands. */
  #promised({ name }: SimNode): boolean {
    const { failsafe, formerFailsafes } = this.#truth;
    return [failsafe, ...formerFailsafes].some((named) => this.#agreed(name, named));
  }

  #agreed(name: string, named: readonly string[]): boolean {
    if (!named.includes(name)) return false;
    return this.#nodes.every(({ name: other, clockNow, disk: { journal, kind, lostPromise } }) => {
      if (other === name || !named.includes(other) || kind === 'empty') return true;
      const promise = journal.promise ?? lostPromise;
      return promise?.leader === name && promise.until > clockNow;
    });
  }

  #notePause({ name, daemon, watchdog }: SimNode): void {
    if (daemon?.policy.settings.paused !== true) {
      const ended = this.#pausedSince.size > 0 && this.#pausedSince.delete(name);
      if (ended && daemon != null) this.#settings.set(name, daemon.policy.settings);
      return;
    }
    this.#settings.set(name, daemon.policy.settings);
    if (watchdog !== null) watchdog.proven = false;
    // Also of a server that acknowledges nothing just now: it may go on after the pause.
    this.#pausedAt.set(name, this.#lookedAt);
    if (!this.#pausedSince.has(name)) this.#pausedSince.set(name, this.#lookedAt);
  }

  /** The agent or its guard is there to keep the promise: running, not just back, and not told to let go. */
  guarded(node: SimNode): boolean {
    const { now } = this.#world.scheduler;
    const { daemon, guard, patroni } = node;
    // Patroni keeps its promises while it runs and leads: what it does too late is its own affair.
    if (patroni !== null)
      return patroni.process.runs && !patroni.paused && this.#truth.leader === node.name;
    // Noted in a suspend too: what it learns when it goes on ends the pause for it.
    const paused = this.#paused(node, now);
    if (node.frozen || now - node.thawedAt < THAW_MS) return false;
    const daemonActs = daemon?.process.runs === true && now - daemon.process.resumedAt >= RESUME_MS;
    const guardActs = guard?.runs === true && now - guard.resumedAt >= GUARD_MS;
    const watchdogActs = node.watchdog?.fences === true;
    if (!daemonActs && !guardActs && !watchdogActs) return false;
    if (paused) return false;
    // A primary found running, and no guard that knew of its lease, gets its time to be proven (S8).
    if (now < Math.max(node.adoptedUntil, this.#unheardUntil.get(node.name) ?? 0)) return false;
    return this.#truth.initialized;
  }

  /** The node's last daemon knew of a pause: its guard is disarmed, and it has one ttl when it ends. */
  #paused({ name, daemon }: SimNode, now: number): boolean {
    const known = daemon?.policy.settings ?? this.#settings.get(name);
    if (known === undefined) return false;
    if (daemon !== null) this.#settings.set(name, known);
    if (known.paused) this.#pausedAt.set(name, now);
    return now - (this.#pausedAt.get(name) ?? Number.NEGATIVE_INFINITY) < known.ttlMs;
  }

  promoted(machine: Machine, timeline: number, before: WalRecord | null): void {
    this.promotions += 1;
    this.note(machine.name, `PROMOTED to timeline ${timeline} at ${before?.end ?? 0}`);
    const holder = this.#truth.claimant(timeline);
    const node = this.#nodes.find(({ name }) => name === machine.name);
    if (node?.promotedByHand === machine.server.generation) {
      this.#unkept.add(timeline);
      this.losses.strayed(machine, timeline);
      return;
    }
    // With neither a daemon that runs nor a guard nothing keeps a promotion that was begun from its end.
    // Nor does a Patroni know of claims.
    const kept = node === undefined || (node.patroni === null && this.guarded(node));
    if (!kept || this.#truth.forgot(timeline)) this.#unkept.add(timeline);
    const earlier = this.#promotedBy.get(timeline);
    if (earlier !== undefined && !this.#unkept.has(timeline))
      this.violate('timeline twice', `${earlier} and ${machine.name} promoted to ${timeline}`);
    if (earlier !== undefined && this.#runsPatroni(machine)) this.#retakenByPatroni.add(timeline);
    this.#promotedBy.set(timeline, machine.name);
    if (holder !== machine.name && kept)
      this.violate('unclaimed timeline', `${machine.name} took ${timeline}, claimed by ${holder}`);
    const asked = isWanted(this.#truth, machine.name) || this.#truth.named === machine.name;
    // What was decided before the agent could know of the pause is carried through.
    const known = this.#pausedSince.get(machine.name);
    if (known !== undefined && known < this.#truth.since && !asked)
      this.violate(
        'promoted in pause',
        `${machine.name} was promoted although it knows of the pause`,
      );
    this.#tagged?.promoted(machine);
    this.lostWal.leads(machine);
    this.promises.promoted(machine, timeline);
    this.losses.promoted(machine, before);
  }

  acknowledged(machine: Machine, record: WalRecord): void {
    // No client has an account there yet.
    if (machine.disk.marker?.kind === 'bootstrap') return;
    const { now } = this.#world.scheduler;
    this.longestOutageMs = Math.max(this.longestOutageMs, now - (this.#acknowledgedAt ?? now));
    this.#acknowledgedAt = now;
    this.takeovers.acknowledged(machine, record);
    const writer = this.#writers.get(record.timeline);
    if (writer === undefined) this.#writers.set(record.timeline, machine.name);
    else if (writer !== machine.name && !this.#unkept.has(record.timeline))
      this.violate('timeline twice', `${writer} and ${machine.name} write on ${record.timeline}`);
    const node = this.#nodes.find(({ name }) => name === machine.name);
    const bound = node !== undefined && this.guarded(node) && machine.server.alive;
    this.losses.acknowledged(record, bound);
    // Whoever has started it by hand, beside its leader, has nobody's promise.
    if (node?.adoptedUntil !== Number.POSITIVE_INFINITY)
      this.promises.acknowledged(machine, record);
  }

  cancelled(machine: Machine, record: WalRecord): void {
    this.waits.cancelled(machine, record);
  }

  opened(machine: Machine, how: string): void {
    this.#attempt(machine.name);
    this.note(machine.name, `takes writes: ${how}`);
    if (machine.disk.ofAnotherCluster)
      this.violate('other cluster', `${machine.name} serves another cluster's data`);
    const node = this.#nodes.find(({ name }) => name === machine.name);
    // Started without its daemon, perhaps beside the leader of that timeline.
    if (node?.daemon === null) this.#unkept.add(machine.disk.wal.timeline);
    this.lostWal.leads(machine);
    this.losses.begun(machine);
    this.promises.begun(machine);
  }

  guardShot(machine: Machine, killed: number): void {
    this.shots += 1;
    this.note(machine.name, `the guard killed ${killed} processes of PostgreSQL`);
  }

  startedBroken(machine: Machine, why: string): void {
    this.violate(
      'started broken',
      `${machine.name} starts a data directory that a ${why} left incomplete`,
    );
  }

  diverged(machine: Machine, upstream: Machine, why: string): void {
    if (this.#runsPatroni(machine) || this.#retakenByPatroni.has(machine.disk.wal.timeline)) return;
    this.violate('silent divergence', `${machine.name} streams from ${upstream.name} ${why}`);
  }

  lacksWal(machine: Machine, upstream: Machine): void {
    // No slot is kept for a nostream member. It asks for WAL only during an election, and gives that up.
    if (this.#nodes.some(({ name, tags }) => name === machine.name && tags.nostream)) return;
    const patronis = this.#nodes.some(({ changedOver }) => changedOver);
    this.keptWal.lacks(machine, upstream, patronis || this.lostWal.victims.has(machine.name));
  }

  discarding(machine: Machine, wal: Wal, why: string, _from: Machine | null): void {
    this.#attempt(machine.name);
    this.note(machine.name, `gives up its data directory (${why})`);
    if (machine.disk.ofAnotherCluster)
      this.violate('other cluster', `${machine.name} deletes another cluster's data`);
    this.losses.discarding(machine, wal, why);
    this.promises.discarding(machine, why);
  }

  #runsPatroni({ name }: Machine): boolean {
    return this.#nodes.some((node) => node.name === name && node.patroni !== null);
  }

  #attempt(name: string): void {
    const count = (this.#attempts.get(name) ?? 0) + 1;
    this.#attempts.set(name, count);
    if (count === MOST_ATTEMPTS)
      this.violate('going in circles', `${name} rejoined ${count} times`);
  }

  stores<T>(name: string, take: () => T): T {
    return this.#writes.during(name, take);
  }

  asks(name: string): void {
    this.losses.asked(name);
  }

  decided(machine: Machine, decision: Decision, observation: Observation): void {
    if (decision.steps[0]?.do === 'campaign') this.losses.campaigns(machine.name);
    this.rules.set(decision.rule, (this.rules.get(decision.rule) ?? 0) + 1);
    this.last.set(machine.name, decision);
    this.note(machine.name, `${decision.why} [${decision.rule}]`);
    if (decision.rule === 'none' || decision.why === '')
      this.violate('no rule', `${machine.name}: ${JSON.stringify(decision)}`);
    if (!isDeepStrictEqual(decide(observation), decision))
      this.violate(
        'undetermined',
        `${machine.name} decided ${decision.rule}, then differently for the same observation`,
      );
    this.#fresh(machine, observation);
    this.#damaged.decided(machine, decision);
    const needless = needlessKill(machine, decision, observation);
    if (needless !== null) this.violate('needless kill', needless);
    if (decision.rule === 'follow.lost-way') this.#hadItsChance(machine);
  }

  /** A restart ends the clients of a standby: not before it could have connected to its leader by itself. */
  #hadItsChance({ name, disk }: Machine): void {
    const leader = this.#nodes.find((one) => one.name === this.#truth.leader);
    const { network, scheduler } = this.#world;
    // The daemon could not make it follow at the time, regardless of who restarted the server meanwhile.
    const hung = disk.hangs !== null || scheduler.now - disk.hungUntil < LONGEST_LOOK_MS;
    if (leader === undefined || hung) return;
    const serves = scheduler.now - leader.server.since;
    if (serves < CHANCE_MS || !network.connectedFor(name, leader.name, CHANCE_MS))
      this.violate('restarted early', `${name} had no time to stream from ${leader.name}`);
  }

  /** S3: the view shows whatever this agent knew that it had written when the look began. */
  #fresh({ name }: Machine, { cluster, settings }: Observation): void {
    const node = this.#nodes.find((one) => one.name === name);
    const daemon = node?.daemon ?? null;
    if (node === undefined || daemon === null || !cluster.known) return;
    const { now } = this.#world.scheduler;
    const latest = now - settings.retryTimeoutMs - LONGEST_LOOK_MS;
    // Stopped in the middle of a look, it decides on what it saw before.
    if (Math.max(daemon.process.resumedAt, node.thawedAt) > latest) return;
    this.viewed(name, cluster.value.revision, daemon.client.writtenBefore(latest));
  }

  viewed(name: string, revision: number, written: number): void {
    if (revision < written)
      this.violate(
        'stale view',
        `${name} uses etcd revision ${revision}, older than its own write at ${written}`,
      );
  }

  said(machine: Machine, level: string, text: string): void {
    if (level === 'crash' || text.includes('please report it as a bug'))
      this.violate('agent error', `${machine.name}: ${text}`);
    else if (level !== 'debug') this.note(machine.name, `${level}: ${text}`);
    this.waits.said(machine, text);
  }

  note(name: string, text: string): void {
    if (this.#recording) this.lines.push({ at: this.#world.scheduler.now, name, text });
  }
}
