/** One run of one schedule: builds the world, lets time pass, and says what came of it. */

import type { Decision } from '../../src/core/model/model.ts';
import { STRANDED_MS } from '../../src/core/replica/compare-wal.ts';
import { Checks, type Line, type Violation } from './checks/checks.ts';
import { Outages } from './checks/outages.ts';
import { Wellness } from './checks/recovery.ts';
import { watchResets } from './checks/resets.ts';
import { Sicknesses } from './checks/sickness.ts';
import { Survivors } from './checks/survivors.ts';
import { Clients } from './clients.ts';
import { configOf } from './config.ts';
import type { FaultKind } from './fault-kinds.ts';
import { inflict } from './faults/faults.ts';
import { Hangs } from './faults/hangs.ts';
import { Backups } from './faults/restores.ts';
import { ask, type FaultTarget } from './faults/target.ts';
import { EmptyWorld } from './making.ts';
import { SimNode } from './node.ts';
import { type Fault, nodeNames, type Schedule } from './schedule.ts';
import { Consumers } from './slots/consumers.ts';
import { StoreTruth } from './store-truth.ts';
import type { Machine, TrapEvent, World } from './world.ts';

export interface Outcome {
  readonly violations: readonly Violation[];
  /** Empty unless recorded. */
  readonly lines: readonly Line[];
  readonly virtualMs: number;
  readonly events: number;
  readonly faults: Readonly<Record<string, number>>;
  readonly rules: Readonly<Record<string, number>>;
  readonly promotions: number;
  /** Leader keys that were replaced before their lease ended. Absent: none. */
  readonly takeovers?: number;
  /** Longest time between two acknowledged commits, ms. Absent in a standby cluster. */
  readonly longestOutageMs?: number;
  readonly acknowledged: number;
  readonly lost: number;
  readonly unguarded: number;
  readonly unfencedMs: number;
  /** Times that a guard killed something of PostgreSQL. */
  readonly shots: number;
  /** From the end of disturbances until all was well, ms; null when it never was. */
  readonly healedMs: number | null;
}

/** All was well at each of this many looks in a row. */
const LOOKS = 3;
const LOOK_MS = 400;
/** After a fault has ended, for what it has set off, ms. */
const CALM_MS = 3000;
const OPERATOR_TRIES_MS = 500;
const LEAST_MS = 120_000;
/** More than any run needs: an agent that spins without time passing. */
const MOST_EVENTS = 600_000;
/** Longest pause between two tries of an agent whose work failed (core/model/timing.ts), ms. */
const LONGEST_BACKOFF_MS = 60_000;
/** A standby's second and third restart for the same logical slot wait this long together, ms. */
const SLOT_COPIES_MS = 300_000;

const HANGS: ReadonlySet<string> = new Set<FaultKind>(['server hangs', 'disk hangs']);

export class Simulation {
  readonly #schedule: Schedule;
  readonly #world: World;
  readonly #nodes: SimNode[] = [];
  readonly #truth: StoreTruth;
  readonly #checks: Checks;
  readonly #clients: Clients;
  readonly #consumers: Consumers | undefined;
  readonly #hangs: Hangs;
  readonly #wellness: Wellness;
  readonly #sicknesses: Sicknesses;
  readonly #backups = new Backups();
  /** Faults that last, other than hangs; and when one last began or ended. */
  #lasting = 0;
  #disturbedAt = 0;
  readonly #counts: Record<string, number> = {};
  readonly #latestPuts = new Map<string, object>();
  readonly #traps = new Set<{
    readonly event: TrapEvent;
    readonly afterMs: number;
    readonly call: (node: SimNode) => void;
    /** What it has set off and not done yet. */
    cancel: () => void;
  }>();
  #wellLooks = 0;
  /** An operator has helped. */
  #operated = false;
  readonly #copied = new Set<SimNode>();
  #healedAt: number | null = null;
  #deadline: number;

  constructor(schedule: Schedule, recording: boolean) {
    this.#schedule = schedule;
    const nodes = this.#nodes;
    let witness: Checks | null = null;
    const world = new EmptyWorld({
      seed: schedule.seed,
      machines: nodes,
      witness: () => {
        if (witness === null) throw new Error('the world is not complete yet');
        return witness;
      },
      trap: (event, machine) => this.#sprung(event, machine),
    });
    const { scheduler, random } = world;
    this.#world = world;
    this.#truth = new StoreTruth(world);
    this.#checks = new Checks(world, nodes, this.#truth, schedule.modes, recording);
    witness = this.#checks;
    const violate = (kind: string, text: string): void => this.#checks.violate(kind, text);
    if (schedule.modes.slots)
      this.#consumers = new Consumers(
        { world, nodes, truth: this.#truth, violate },
        (name) => this.#checks.last.get(name)?.rule ?? '',
      );
    for (const name of nodeNames(schedule.nodes)) {
      nodes.push(
        new SimNode(world, name, {
          config: configOf(name, schedule),
          clockRate: 1 + random(`clock ${name}`).between(-0.0005, 0.0005),
          narrow: schedule.narrow.includes(name),
          libc: schedule.libc?.[name],
          unguarded: schedule.modes.unguarded === true,
          watchdog: schedule.modes.watchdog ? (schedule.modes.device ?? 'tight') : null,
          slots: this.#consumers?.checks,
        }),
      );
    }
    this.#clients = new Clients(scheduler, nodes, random('clients'));
    this.#wellness = new Wellness({ world, nodes, truth: this.#truth }, this.#consumers?.checks);
    this.#sicknesses = new Sicknesses({ world, nodes, truth: this.#truth, violate }, schedule);
    this.#hangs = new Hangs({
      world,
      nodes,
      truth: this.#truth,
      timing: schedule.timing,
      synchronous: this.#checks.promises.on,
      hangTimeout: schedule.modes.timeouts === true,
      calm: () => this.#lasting === 0 && scheduler.now - this.#disturbedAt > CALM_MS,
      disturbed: (name) => this.#checks.losses.disturbed(name),
      violate,
    });
    const { ttl, loop_wait } = schedule.timing;
    this.#deadline = schedule.quietAt + (3 * ttl + 10 * loop_wait) * 1000 + LONGEST_BACKOFF_MS;
    if (schedule.modes.slots) this.#deadline += SLOT_COPIES_MS;
  }

  async run(): Promise<Outcome> {
    const { scheduler } = this.#world;
    for (const node of this.#nodes) {
      scheduler.after(this.#world.random('boot').between(0, 500), () => node.startDaemon());
    }
    for (const fault of this.#schedule.faults) scheduler.at(fault.at, () => this.#inflict(fault));
    if (this.#schedule.faults.some(({ kind }) => kind === 'store restored'))
      this.#backups.begin(scheduler, this.#world.store, () => !this.#world.weather.outage);
    const violate = (kind: string, text: string): void => this.#checks.violate(kind, text);
    const watched = { world: this.#world, nodes: this.#nodes, truth: this.#truth, violate };
    watchResets(watched);
    new Outages(watched).begin(this.#schedule);
    new Survivors(watched, this.#schedule).begin();
    this.#clients.begin(this.#schedule.writers);
    this.#consumers?.begin();
    scheduler.at(this.#schedule.quietAt, () => this.#quiet());
    try {
      await scheduler.run(() => this.#over());
    } catch (error) {
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
      this.#checks.violate('simulator error', text);
    }
    this.#clients.stop();
    return this.#outcome();
  }

  /** An error that reached nobody, noticed by whoever runs this. */
  unhandled(reason: unknown): void {
    const text = reason instanceof Error ? (reason.stack ?? reason.message) : String(reason);
    this.#checks.violate('unhandled rejection', text);
  }

  #over(): boolean {
    this.#checks.look();
    const { now, events } = this.#world.scheduler;
    if (events > MOST_EVENTS) this.#checks.violate('runaway', `${events} events by ${now} ms`);
    if (this.#checks.violations.length > 0) return true;
    if (this.#healedAt !== null && now >= (this.#schedule.leastMs ?? LEAST_MS)) return true;
    const strandedMs = this.#checks.keptWal.stranded ? STRANDED_MS + LONGEST_BACKOFF_MS : 0;
    if (now > this.#deadline + strandedMs && this.#healedAt === null) {
      this.#checks.violate(
        'liveness',
        `not recovered by ${Math.round(now)} ms: ${this.#wellness.degradations()}`,
      );
      return true;
    }
    return false;
  }

  #inflict(fault: Fault): void {
    const { scheduler, witness } = this.#world;
    scheduler.entered = true;
    const hangs = HANGS.has(fault.kind);
    const { waits } = this.#checks;
    const cancels = fault.kind === 'waits cancelled';
    if (!hangs) this.#disturb(1);
    if (!cancels) waits.disturb(1);
    const { undo, on } = inflict(this.#target, fault);
    this.#counts[fault.kind] = (this.#counts[fault.kind] ?? 0) + 1;
    witness.note('FAULT', `${fault.kind} on ${on} for ${fault.forMs} ms`);
    this.#checks.losses.disturbed(on);
    this.#checks.losses.disturbed(fault.other);
    scheduler.after(fault.forMs, () => {
      scheduler.entered = true;
      undo();
      if (!hangs) this.#disturb(-1);
      if (!cancels) waits.disturb(-1);
      this.#checks.losses.disturbed(on);
      if (fault.forMs > 0) witness.note('FAULT', `end of ${fault.kind} on ${on}`);
    });
  }

  #disturb(by: number): void {
    this.#lasting += by;
    this.#disturbedAt = this.#world.scheduler.now;
  }

  /** Whatever is still away comes back. */
  #quiet(): void {
    this.#world.scheduler.entered = true;
    this.#world.witness.note('FAULT', 'all faults have ended');
    for (const node of this.#nodes) {
      node.supervised = true;
      node.boot();
      node.thaw();
      node.startDaemon();
      node.guard?.goOn();
    }
    this.#hangs.quiet();
    const { config } = this.#truth;
    // Also one that etcd has forgotten since: members go by what it said last.
    const paused = this.#nodes.some(({ daemon }) => daemon?.policy.settings.paused === true);
    if (config.pause === true || paused)
      this.#put(this.#truth.keys.config, { ...config, pause: undefined });
    this.#watchHealth();
  }

  /** What the manual has an operator do where the members may not decide by themselves. */
  #operate(): void {
    const { now } = this.#world.scheduler;
    const patience = 2000 * this.#schedule.timing.ttl;
    if (this.#operated || now < this.#schedule.quietAt + patience) return;
    const { keys, config } = this.#truth;
    const last = this.#nodes.map(({ name }) => this.#checks.last.get(name));
    const beside = this.#nodes.some(({ besideLeader }) => besideLeader);
    const stuck = this.#nodes.find(
      (node, index) => !this.#copied.has(node) && needsCopy(last[index], beside),
    );
    if (last.every((decision) => decision?.rule === 'campaign.wiped-store')) {
      const member = furthest(this.#nodes);
      this.#byHand(`names ${member}`, keys.failover, { member });
    } else if (this.#truth.leader === null && last.some(isLeftOut))
      this.#byHand('ends failsafe mode', keys.config, { ...config, failsafe_mode: false });
    else if (stuck !== undefined) {
      this.#copied.add(stuck);
      this.#world.witness.note('FAULT', `an operator reinitializes ${stuck.name}`);
      ask(stuck, { do: 'reinitialize', force: false, fromLeader: true });
    }
  }

  #byHand(what: string, key: string, value: Readonly<Record<string, unknown>>): void {
    this.#operated = true;
    this.#world.witness.note('FAULT', `an operator ${what}`);
    this.#world.store.transact([], [{ put: key, value: JSON.stringify(value) }], []);
  }

  #watchHealth(): void {
    this.#operate();
    this.#wellLooks = this.#wellness.degradations() === '' ? this.#wellLooks + 1 : 0;
    if (this.#wellLooks >= LOOKS) {
      this.#healedAt ??= this.#world.scheduler.now;
      return;
    }
    this.#world.scheduler.after(LOOK_MS, () => this.#watchHealth());
  }

  #leader(): SimNode | null {
    return this.#nodes.find(({ name }) => name === this.#truth.leader) ?? null;
  }

  get #target(): FaultTarget {
    const { keys } = this.#truth;
    return {
      world: this.#world,
      nodes: this.#nodes,
      hangs: this.#hangs,
      sicknesses: this.#sicknesses,
      consumers: this.#consumers,
      damages: this.#checks.lostWal,
      synchronous: this.#checks.promises.on,
      leader: () => this.#leader(),
      put: (key, value) => this.#put(keys[key], JSON.parse(value) as Record<string, unknown>),
      deleteLeaderKey: () => void this.#world.store.transact([], [{ delete: keys.leader }], []),
      deleteKeys: (wanted) => this.#deleteKeys(wanted),
      backups: this.#backups,
      replaceStore: (change) => {
        this.#truth.replacing(change);
        this.#world.store.breakWatches('watch: another store');
      },
      revoke: (leaseId) => this.#truth.revoking(leaseId),
      config: () => this.#truth.config,
      trap: (event, afterMs, call) => {
        const trap = { event, afterMs, call, cancel: () => undefined };
        this.#traps.add(trap);
        return () => {
          this.#traps.delete(trap);
          trap.cancel();
        };
      },
      diskLost: (node) => {
        this.#checks.losses.diskLost(node);
        this.#checks.promises.diskLost(node);
      },
    };
  }

  #sprung(event: TrapEvent, { name }: Machine): void {
    const { scheduler, witness } = this.#world;
    const node = this.#nodes.find((one) => one.name === name);
    for (const trap of [...this.#traps]) {
      if (trap.event !== event || node === undefined) continue;
      this.#traps.delete(trap);
      this.#checks.losses.disturbed(name);
      trap.cancel = scheduler.after(trap.afterMs, () => {
        scheduler.entered = true;
        witness.note('FAULT', `the fault waiting for "${event}" strikes ${name}`);
        trap.call(node);
      });
    }
  }

  #deleteKeys(wanted: (key: string) => boolean): void {
    const { store, witness } = this.#world;
    const { prefix } = this.#truth.keys;
    const keys = store.now().kvs.map(({ key }) => key);
    const found = keys.filter((key) => wanted(key.slice(prefix.length)));
    witness.note('FAULT', `deleted by hand: ${found.join(', ')}`);
    this.#truth.deleting(found);
    const effects = found.map((key) => ({ delete: key }));
    store.transact([], effects, []);
  }

  #put(key: string, value: Readonly<Record<string, unknown>>): void {
    const { store, weather, scheduler } = this.#world;
    this.#latestPuts.set(key, value);
    if (weather.outage) {
      // The operator retries only the latest write, or a pause could overtake its own resume.
      scheduler.after(OPERATOR_TRIES_MS, () => {
        scheduler.entered = true;
        if (this.#latestPuts.get(key) === value) this.#put(key, value);
      });
      return;
    }
    if (store.full || !this.#truth.initialized) return;
    store.transact([], [{ put: key, value: JSON.stringify(value) }], []);
  }

  #outcome(): Outcome {
    const { violations, lines, rules, promotions, losses, unfencedMs, shots } = this.#checks;
    const { now, events } = this.#world.scheduler;
    return {
      violations,
      lines,
      virtualMs: now,
      events,
      faults: this.#counts,
      rules: Object.fromEntries(rules),
      promotions,
      takeovers: this.#checks.takeovers.count,
      longestOutageMs: this.#checks.longestOutageMs,
      acknowledged: losses.acknowledgedCount,
      lost: losses.lostCount,
      unguarded: losses.unguardedCount,
      unfencedMs,
      shots,
      healedMs: this.#healedAt === null ? null : this.#healedAt - this.#schedule.quietAt,
    };
  }
}

function furthest(nodes: readonly SimNode[]): string {
  const [first] = [...nodes].sort(
    ({ disk: { wal: one } }, { disk: { wal: other } }) =>
      other.timeline - one.timeline || other.end - one.end,
  );
  return first?.name ?? '';
}

/** @param beside some member was a primary beside its leader: others may have followed it */
function needsCopy(decision: Decision | undefined, beside: boolean): boolean {
  const { rule = '', why = '' } = decision ?? {};
  if (rule === 'join.unusable-data') return why.includes('tenurectl reinit');
  if (rule === 'follow.wal-gone' || why.includes('reinitialize this')) return true;
  return beside && /a secondary, .* but not streaming/.test(why);
}

function isLeftOut(decision: Decision | undefined): boolean {
  return decision?.why.includes('/failsafe does not name') === true;
}
