/**
 * Plays a schedule against a standby cluster, while the remote cluster fails over. Once both have converged, the primary
 * site is moved, which must need no rewind or clone and lose no acknowledged write.
 */
import { check } from '../../../src/api/health.ts';
import type { Line, Violation } from '../checks/checks.ts';
import { Clients } from '../clients.ts';
import type { FaultKind } from '../fault-kinds.ts';
import { inflict } from '../faults/faults.ts';
import { both, cut, type Undo } from '../faults/target.ts';
import { EmptyWorld } from '../making.ts';
import type { SimNode } from '../node.ts';
import { witness } from '../playground.ts';
import { PORT } from '../postgres/facts.ts';
import type { WalRecord } from '../postgres/wal.ts';
import { type Fault, nodeNames, type Schedule, SETTLED_MS } from '../schedule.ts';
import type { Outcome } from '../simulation.ts';
import type { Machine, Witness } from '../world.ts';
import { Site } from './site.ts';

const REMOTE = ['r1', 'r2'];
const CHECK_MS = 200;
/** For each phase: longer than the wait before a standby without WAL is cloned, ms. */
const CONVERGE_MS = 480_000;
/** A cluster counts as converged after this long without a problem, ms. */
const STABLE_MS = 12_000;
/** A standby has caught up when it has what was written this long ago, ms. */
const LAG_MS = 2000;
const MOST_EVENTS = 1_500_000;
/** An operator creates a primary or restores etcd behind the daemons; and the simulated Patroni has no standby clusters. */
const LEFT_OUT: readonly FaultKind[] = [
  'changeover',
  'promoted by hand',
  'started as a primary',
  'other cluster',
  'store restored',
  'store replaced',
  'leases revoked',
  'bootstrap breaks',
  'tags changed',
];
/** These take the leader key from a holder that cannot know it yet. */
const UNSEEN: readonly FaultKind[] = ['store wiped', 'pause', 'pause, then cut'];

const following = (names: readonly string[]): Record<string, unknown> => ({
  standby_cluster: { host: names.join(), port: PORT },
});

export class SimSites {
  readonly #schedule: Schedule;
  readonly #recording: boolean;
  readonly #nodes: SimNode[] = [];
  readonly #world: EmptyWorld;
  readonly #remote: Site;
  readonly #standby: Site;
  readonly #violations: Violation[] = [];
  readonly #lines: Line[] = [];
  readonly #rules: Record<string, number> = {};
  readonly #faults: Record<string, number> = {};
  #phase: 'faults' | 'converging' | 'demoting' | 'moved' | 'done' = 'faults';
  #phaseAt = 0;
  #problemAt = 0;
  #healedMs: number | null = null;
  #promotions = 0;
  #acknowledged = 0;
  #lastWrite: WalRecord | null = null;
  /** When the standby leader was last refused WAL that the remote primary no longer has. */
  #refusedAt = Number.NEGATIVE_INFINITY;

  constructor(schedule: Schedule, recording: boolean) {
    this.#schedule = schedule;
    this.#recording = recording;
    const watching = this.#witness();
    this.#world = new EmptyWorld({
      seed: schedule.seed,
      machines: this.#nodes,
      witness: () => watching,
      trap: () => undefined,
    });
    this.#remote = new Site(this.#world, REMOTE, schedule, {});
    this.#standby = new Site(this.#world, nodeNames(schedule.nodes), schedule, following(REMOTE));
    this.#nodes.push(...this.#remote.nodes, ...this.#standby.nodes);
  }

  async run(): Promise<Outcome> {
    const { scheduler, random } = this.#world;
    const { faults, quietAt, writers } = this.#schedule;
    for (const node of this.#nodes)
      this.#at(random('boot').between(0, 500), () => node.startDaemon());
    for (const fault of faults)
      if (!LEFT_OUT.includes(fault.kind)) this.#at(fault.at, () => this.#inflict(fault));
    this.#at(random('remote').between(SETTLED_MS, quietAt), () => this.#failRemote());
    this.#at(quietAt, () => this.#quiet());
    new Clients(scheduler, this.#nodes, random('clients')).begin(writers);
    this.#check();
    await scheduler
      .run(() => {
        if (scheduler.events > MOST_EVENTS) this.#violate('runaway', `${scheduler.events} events`);
        return this.#phase === 'done' || this.#violations.length > 0;
      })
      .catch((error: unknown) => this.#violate('simulator check', String(error)));
    return {
      violations: this.#violations,
      lines: this.#lines,
      virtualMs: scheduler.now,
      events: scheduler.events,
      faults: this.#faults,
      rules: this.#rules,
      promotions: this.#promotions,
      acknowledged: this.#acknowledged,
      healedMs: this.#healedMs,
      // Not counted in this mode.
      ...{ lost: 0, unguarded: 0, unfencedMs: 0, shots: 0 },
    };
  }

  unhandled(reason: unknown): void {
    this.#violate('unhandled rejection', String(reason));
  }

  #witness(): Witness {
    const mustBeStandby = ({ name }: Machine): boolean =>
      REMOTE.includes(name) === (this.#phase === 'moved');
    return {
      ...witness,
      opened: (machine, how) => {
        if (mustBeStandby(machine))
          this.#violate('writable standby cluster', `${machine.name}: ${how}`);
      },
      promoted: ({ name, disk }) => {
        this.#promotions += 1;
        if (this.#phase === 'moved' && this.#lastWrite !== null && !disk.wal.holds(this.#lastWrite))
          this.#violate('lost write', `${name} lacks the last write of the demoted site`);
      },
      acknowledged: (_machine, record) => {
        this.#acknowledged += 1;
        this.#lastWrite = record;
      },
      discarding: ({ name }, _wal, why) => {
        if (['demoting', 'moved'].includes(this.#phase))
          this.#violate('needless repair', `${name}: ${why}`);
      },
      lacksWal: (machine, { name }) => {
        if (machine === this.#standby.leader() && REMOTE.includes(name))
          this.#refusedAt = this.#world.scheduler.now;
      },
      decided: ({ name }, { rule, why }) => {
        this.#rules[rule] = (this.#rules[rule] ?? 0) + 1;
        if (rule === 'none') this.#violate('no rule', `${name}: ${why}`);
      },
      said: ({ name }, level, text) => {
        if (level === 'crash') this.#violate('daemon crash', text);
        if (level !== 'debug') this.#note(name, text);
      },
      note: (name, text) => this.#note(name, text),
    };
  }

  #at(at: number, call: () => void): void {
    const { scheduler } = this.#world;
    scheduler.at(at, () => {
      scheduler.entered = true;
      call();
    });
  }

  #inflict(fault: Fault): void {
    const { undo, on } = inflict(this.#standby, fault);
    this.#faults[fault.kind] = (this.#faults[fault.kind] ?? 0) + 1;
    this.#note('FAULT', `${fault.kind} on ${on} for ${fault.forMs} ms`);
    this.#at(fault.at + fault.forMs, undo);
  }

  /** Half of the time the standby cluster first receives WAL that the next remote primary lacks. */
  #failRemote(): void {
    const { scheduler, random } = this.#world;
    const primary = this.#remote.leader();
    const heal: Undo = cut(this.#remote, random('remote').chance(0.5) ? both('r1', 'r2') : []);
    this.#note('FAULT', `the remote primary ${primary?.name} is about to crash`);
    this.#at(scheduler.now + 1500, () => primary?.crash());
    this.#at(scheduler.now + 1501, heal);
    this.#at(scheduler.now + 2000 * this.#schedule.timing.ttl, () => primary?.boot());
  }

  #quiet(): void {
    for (const node of this.#standby.nodes) {
      node.supervised = true;
      node.boot();
      node.thaw();
      node.startDaemon();
      node.guard?.goOn();
    }
    this.#standby.hangs.quiet();
    this.#standby.patch({ pause: undefined });
    this.#enter('converging');
  }

  #enter(phase: 'converging' | 'demoting' | 'moved' | 'done'): void {
    this.#phase = phase;
    this.#phaseAt = this.#world.scheduler.now;
    this.#problemAt = this.#phaseAt;
    this.#note('PHASE', phase);
  }

  #check(): void {
    const { now } = this.#world.scheduler;
    this.#at(now + CHECK_MS, () => this.#check());
    const leaders = this.#standby.nodes.filter(isStandbyLeader).map(({ name }) => name);
    if (leaders.length > 1 && !UNSEEN.some((kind) => kind in this.#faults))
      this.#violate('two standby leaders', leaders.join(', '));
    if (this.#phase === 'faults') return;
    const problem = this.#problem();
    if (problem === null) {
      if (this.#phase === 'demoting' || now - this.#problemAt >= STABLE_MS) this.#advance();
      return;
    }
    this.#problemAt = now;
    if (now - this.#phaseAt < CONVERGE_MS) return;
    // Without an archive, only an operator can replace WAL that the remote cluster has removed.
    if (now - this.#refusedAt < STABLE_MS) this.#enter('done');
    else this.#violate('liveness', `${this.#phase}: ${problem}`);
  }

  #advance(): void {
    if (this.#phase === 'converging') {
      this.#healedMs = this.#problemAt - this.#phaseAt;
      this.#remote.patch(following(nodeNames(this.#schedule.nodes)));
      this.#enter('demoting');
    } else if (this.#phase === 'demoting') {
      this.#standby.patch({ standby_cluster: undefined });
      this.#enter('moved');
    } else this.#enter('done');
  }

  #problem(): string | null {
    if (this.#phase === 'demoting') {
      const { world, truth, nodes } = this.#remote;
      const record = world.store.peek(truth.keys.demotion)?.value ?? '{}';
      const { floor_lsn: end } = JSON.parse(record) as { readonly floor_lsn?: number };
      const arrived = end !== undefined && this.#standby.leader()?.disk.wal.end === end;
      return arrived && nodes.some(isStandbyLeader)
        ? null
        : `the demotion ${record} has not arrived`;
    }
    const [first, second] =
      this.#phase === 'moved' ? [this.#standby, this.#remote] : [this.#remote, this.#standby];
    const primary = first.leader();
    const written = primary?.disk.wal.records.findLast(
      ({ at }) => at <= this.#world.scheduler.now - LAG_MS,
    );
    if (primary?.server.state !== 'primary' || written === undefined) return 'there is no primary';
    if (second.nodes.filter(isStandbyLeader).length !== 1) return 'there is not one standby leader';
    const astray = this.#nodes.find((node) => {
      const source =
        first.nodes.includes(node) || node === second.leader() ? primary : second.leader();
      node.server.replication.advance();
      return (
        node !== primary &&
        (node.server.replication.source !== source?.server || !node.disk.wal.holds(written))
      );
    });
    return astray === undefined ? null : `${astray.name} does not stream from its leader`;
  }

  #note(name: string, text: string): void {
    if (this.#recording) this.#lines.push({ at: this.#world.scheduler.now, name, text });
  }

  #violate(kind: string, text: string): void {
    this.#violations.push({ kind, text, at: this.#world.scheduler.now });
  }
}

function isStandbyLeader({ daemon }: SimNode): boolean {
  if (!daemon?.process.runs) return false;
  return check('/standby-leader', new URLSearchParams(), daemon.runtime.status.snapshot()) === 200;
}
