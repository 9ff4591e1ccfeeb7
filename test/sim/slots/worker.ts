/**
 * Carries out the decisions of src/core/slots/logical-plan.ts, in the order of `LogicalSlotsWorker` and `SlotCopier`
 * in src/postgres/replication. It must be kept in step with them.
 */
import type { Clock } from '../../../src/base/clock.ts';
import type {
  LogicalSlotsChange,
  LogicalSlotsTask,
} from '../../../src/core/model/logical-slots.ts';
import type { PostgresFacts, Upstream } from '../../../src/core/model/model.ts';
import type { KeptSlot } from '../../../src/core/model/settings.ts';
import {
  isCopyable,
  planSlot,
  type ServerSlots,
  type SlotAction,
  slotNamed,
  verifyCopy,
} from '../../../src/core/slots/logical-plan.ts';
import { DueCopies } from '../../../src/postgres/replication/due-copies.ts';
import type { Machine, World } from '../world.ts';
import type { SlotChecks } from './checks.ts';
import { isActive, type LogicalSlot, newSlot, serverSlots, slotsOn } from './slot.ts';

const ROUND_MS = 500;
const QUICK_ROUNDS = 40;

export interface WorkerParts {
  readonly world: World;
  readonly machine: Machine;
  readonly clock: Clock;
  readonly checks: SlotChecks;
  /** Null: that server does not answer. */
  readonly reach: (upstream: Upstream) => Promise<Machine | null>;
  readonly hint: (why: string) => void;
}

interface Round {
  readonly task: LogicalSlotsTask;
  readonly source: Machine | null;
  readonly primary: ServerSlots | null;
}

export class SimSlotWorker {
  readonly #parts: WorkerParts;
  readonly #due: DueCopies;
  readonly #anchors = new Map<string, { readonly run: string; readonly xid: number | null }>();
  #next: LogicalSlotsTask | null = null;
  #running = false;

  constructor(parts: WorkerParts) {
    this.#parts = parts;
    this.#due = new DueCopies(parts.clock);
  }

  get copyable(): PostgresFacts['copyableSlots'] {
    return this.#due.copyable;
  }

  change({ leftovers = [], discard = {}, forks = {}, logical }: LogicalSlotsChange): void {
    for (const name of leftovers) this.#drop(name, 'as a leftover before the promotion', true);
    for (const [name, why] of Object.entries(discard)) this.#drop(name, why, false);
    for (const [name, forkLsn] of Object.entries(forks)) this.#edit(name, { forkLsn });
    this.#next = logical ?? null;
    if (this.#next === null) this.#due.retain([]);
    if (!this.#running) void this.#run();
  }

  async beforeStandbyStart(upstream: Upstream | null, kept: readonly KeptSlot[]): Promise<void> {
    const { machine, reach, checks } = this.#parts;
    const from = this.#due.start() ?? upstream;
    const missing = kept.filter(({ name }) => !slotsOn(machine).has(name));
    if (upstream === null || from === null || missing.length === 0) return;
    const source = await reach(from);
    if (source === null || source.server.inRecovery || machine.server.alive) return;
    for (const slot of missing) {
      const original = slotsOn(source).get(slot.name);
      if (!original || !isCopyable(slotNamed(serverSlots(source), slot.name), slot)) continue;
      const copy: LogicalSlot = { ...newSlot(original, original.confirmedLsn), mark: 'unverified' };
      slotsOn(machine).set(slot.name, copy);
      checks.copied(machine, copy, original);
    }
  }

  async #run(): Promise<void> {
    this.#running = true;
    for (let quickRounds = 0; this.#next !== null;) {
      const task = this.#next;
      this.#next = null;
      const pending = await this.#round(task);
      await this.#parts.clock.wait(ROUND_MS);
      quickRounds = pending ? quickRounds + 1 : 0;
      if (pending && quickRounds <= QUICK_ROUNDS) this.#parts.hint('a logical slot is not ready');
    }
    this.#running = false;
  }

  /** @returns whether a copy is pending */
  async #round(task: LogicalSlotsTask): Promise<boolean> {
    const { machine, reach } = this.#parts;
    const kept = [...task.slots.map(({ name }) => name), ...(task.watched ?? [])];
    const names = [...new Set([...kept, ...task.unwanted])];
    this.#due.retain(names);
    if (!machine.server.accepts) return false;
    const { generation } = machine.server;
    const local = serverSlots(machine);
    const asked = task.primary !== null && kept.length > 0 ? await reach(task.primary) : null;
    const source = asked?.server.serves ? asked : null;
    const primary = source && serverSlots(source);
    if (!machine.server.accepts || machine.server.generation !== generation) return false;
    let pending = false;
    for (const name of names) {
      const action = planSlot(name, task, local, primary);
      if (action.do !== 'copy') this.#due.cancel(name);
      pending ||= action.do === 'copy' || (action.do === 'advance' && action.copy.mark !== 'safe');
      this.#carryOut(name, action, { task, source, primary });
    }
    return pending;
  }

  #carryOut(name: string, action: SlotAction, round: Round): void {
    const { machine, checks, hint } = this.#parts;
    const { task, primary } = round;
    if (action.do === 'adopt') this.#edit(name, { mark: 'original' });
    if (action.do === 'release') this.#edit(name, { listed: true, mark: null });
    if (action.do === 'flag') this.#edit(name, { forkLsn: 0 });
    if (action.do === 'advance') this.#advance(name, action.to, round);
    if (action.do === 'copy' && task.primary !== null) {
      const twoPhase = slotNamed(primary, name)?.twoPhase;
      if (this.#due.whyNotYet(name, twoPhase) === null) this.#due.add(name, task.primary, twoPhase);
    }
    if (action.do === 'drop') {
      const slot = slotsOn(machine).get(name);
      const isUnsafe = action.level === 'error';
      if (slot && (isUnsafe || !isActive(machine, slot)))
        this.#drop(name, action.why, !isUnsafe && task.role === 'primary');
    }
    if (action.do === 'create' && !this.#isHeldElsewhere(name, task)) {
      const slot = newSlot({ plugin: action.slot.plugin, twoPhase: false }, machine.disk.wal.end);
      slotsOn(machine).set(name, { ...slot, mark: 'original' });
      checks.created(machine, name, 'daemon');
      hint('a logical slot was created');
    }
  }

  #isHeldElsewhere(name: string, { standbys = [] }: LogicalSlotsTask): boolean {
    return standbys.some(({ host }) =>
      this.#parts.world.machine(host)?.disk.logicalSlots.has(name),
    );
  }

  #advance(name: string, to: number, { source, primary }: Round): void {
    const { machine, checks } = this.#parts;
    const { server } = machine;
    const copy = slotsOn(machine).get(name);
    server.replication.advance();
    const replayed = server.replay.position.end;
    if (copy?.confirmedLsn == null || !server.inRecovery || copy.confirmedLsn > replayed) return;
    copy.confirmedLsn = Math.max(copy.confirmedLsn, Math.min(to, replayed));
    const original = source && slotsOn(source).get(name);
    if (!source || !original) return;
    checks.advanced(copy, original);
    const run = `${server.generation} ${source.name} ${source.server.generation}`;
    const last = this.#anchors.get(name);
    const { mark, anchor } = verifyCopy(copy.mark, {
      copy: copy.confirmedLsn,
      source: slotNamed(primary, name)?.catalogXmin ?? null,
      // The feedback arrives at once while the standby streams.
      feedback: server.replication.source === source.server ? copy.confirmedLsn : null,
      anchor: last?.run === run ? last.xid : null,
    });
    this.#anchors.set(name, { run, xid: anchor });
    copy.mark = mark;
  }

  #edit(name: string, files: Partial<Pick<LogicalSlot, 'mark' | 'listed' | 'forkLsn'>>): void {
    const slot = slotsOn(this.#parts.machine).get(name);
    if (slot !== undefined) Object.assign(slot, files);
  }

  /** @param asUnused the daemon believes that no consumer needs the slot on this member */
  #drop(name: string, why: string, asUnused: boolean): void {
    const { world, machine, checks } = this.#parts;
    const slot = slotsOn(machine).get(name);
    if (slot === undefined) return;
    slotsOn(machine).delete(name);
    world.witness.note(machine.name, `dropped logical slot ${name}: ${why}`);
    if (asUnused) checks.droppedAsUnused(machine, name, slot);
  }
}
