/** The consumers of logical slots, and the operator who looks after them. They use the member that holds the leader key. */
import { TABLE_SYNC } from '../../../src/core/slots/consumer-slots.ts';
import type { Watched } from '../checks/watched.ts';
import type { FaultTarget, Undo } from '../faults/target.ts';
import type { Fault } from '../schedule.ts';
import type { Machine } from '../world.ts';
import { SlotChecks } from './checks.ts';
import { offersToDrop } from './remedies.ts';
import { DATABASE, type LogicalSlot, newSlot, slotsOn } from './slot.ts';

const CONFIRM_MS = 400;
const ENTRY = 'entry';
/** The consumer of this slot is never connected. */
const IDLE = 'idle';

export class Consumers {
  readonly checks: SlotChecks;
  readonly #watched: Watched;
  #tables = 0;
  #hadEntry = false;

  constructor(watched: Watched, lastRuleOf: (name: string) => string) {
    this.#watched = watched;
    this.checks = new SlotChecks(watched, lastRuleOf);
  }

  /** Connected consumers confirm the primary's WAL from now on. */
  begin(): void {
    const primary = this.#primary();
    for (const [name, slot] of primary === null ? [] : slotsOn(primary)) {
      if (primary === null || slot.lost || slot.confirmedLsn === null) continue;
      if (name === IDLE || TABLE_SYNC.test(name) || !this.#isWanted(name)) continue;
      slot.heldIn = primary.server.generation;
      slot.confirmedLsn = Math.max(slot.confirmedLsn, primary.disk.wal.end);
    }
    this.#watched.world.scheduler.after(CONFIRM_MS, () => this.begin());
  }

  #isWanted(name: string): boolean {
    return name !== ENTRY || this.checks.entry === ENTRY;
  }

  #primary(): Machine | null {
    const { nodes, truth } = this.#watched;
    const leader = nodes.find(({ name }) => name === truth.leader);
    if (!leader?.server.serves || !leader.server.accepts) return null;
    this.checks.serves(leader);
    return leader;
  }

  /** The creation waits for running transactions until the result is called. */
  create(name: string, plugin: string): Undo | undefined {
    const primary = this.#primary();
    if (primary === null || slotsOn(primary).has(name)) return undefined;
    const slot = newSlot({ plugin, twoPhase: false }, null);
    slot.heldIn = primary.server.generation;
    slotsOn(primary).set(name, slot);
    return () => {
      if (slotsOn(primary).get(name) !== slot) return;
      const isPrimary = this.#primary() === primary;
      slot.heldIn = null;
      if (!isPrimary) return;
      slot.confirmedLsn = primary.disk.wal.end;
      this.checks.created(primary, name, 'consumer');
    };
  }

  /** A slot that is missing is created first, which is how an operator gives it up. */
  drop(name: string): Undo | undefined {
    const primary = this.#primary();
    const slot = primary && slotsOn(primary).get(name);
    if (primary === null || slot?.confirmedLsn === null) return undefined;
    if (slot === undefined) return this.#giveUp(name);
    slotsOn(primary).delete(name);
    this.checks.ended(primary, name);
    return undefined;
  }

  #giveUp(name: string): undefined {
    if (!this.checks.isLiving(name)) return;
    const { world, truth } = this.#watched;
    this.create(name, 'pgoutput')?.();
    const waitMs = 1000 * (Number(truth.config.loop_wait) + 5);
    world.scheduler.after(waitMs, () => this.#change(name, () => void this.drop(name)));
  }

  /** As a subscription does once its tables are copied. */
  enableTwoPhase(name: string): undefined {
    this.#change(name, (primary, slot) => {
      if (slot.twoPhase) return;
      slot.twoPhase = true;
      this.checks.changed(primary, name, slot);
    });
  }

  invalidate(name: string): undefined {
    this.#change(name, (primary, slot) => {
      Object.assign(slot, { lost: true, heldIn: null });
      this.checks.invalidated(primary, name);
    });
  }

  invalidateCopy(standby: Machine, name: string): undefined {
    const copy = slotsOn(standby).get(name);
    if (copy !== undefined && standby.server.state === 'standby') copy.lost = true;
  }

  #change(name: string, change: (primary: Machine, slot: LogicalSlot) => void): void {
    const primary = this.#primary();
    const slot = primary && slotsOn(primary).get(name);
    if (primary && slot && slot.confirmedLsn !== null) change(primary, slot);
  }

  /** A subscription copies a table. Its slot is inactive meanwhile, and is dropped afterwards. */
  copyTable(): Undo {
    this.#tables += 1;
    const name = `pg_16400_sync_${16_400 + this.#tables}_7`;
    this.create(name, 'pgoutput')?.();
    this.#change(name, (primary) => {
      if (offersToDrop(primary, name))
        this.#watched.violate('slot in use dropped', `doctor offers to drop ${name}`);
    });
    return () => void this.drop(name);
  }

  /** `/config` has an entry under `slots` until the result is called, once in a schedule. */
  addEntry({ put, config }: FaultTarget): Undo | undefined {
    if (this.#hadEntry) return undefined;
    this.#hadEntry = true;
    this.checks.entry = ENTRY;
    const slots = { [ENTRY]: { type: 'logical', database: DATABASE, plugin: 'pgoutput' } };
    put('config', JSON.stringify({ ...config(), slots }));
    return () => {
      this.checks.entry = null;
      put('config', JSON.stringify({ ...config(), slots: undefined }));
      this.#change(ENTRY, (_primary, slot) => {
        slot.heldIn = null;
      });
    };
  }
}

const nameOf = ({ amount }: Fault): string => (amount < 0.75 ? 'feed' : IDLE);

type Apply = (target: FaultTarget, node: Machine, fault: Fault) => Undo | undefined;

/** Without `Modes.slots`, these do nothing. */
export const SLOT_FAULTS = {
  'slot created': ({ consumers }, _node, fault) =>
    consumers?.create(nameOf(fault), fault.other === 'n1' ? 'wal2json' : 'pgoutput'),
  'slot dropped': ({ consumers }, _node, fault) => consumers?.drop(nameOf(fault)),
  'slot changed': ({ consumers }, _node, fault) =>
    consumers?.enableTwoPhase(fault.amount < 0.2 ? ENTRY : nameOf(fault)),
  'slot invalidated': ({ consumers }, _node, fault) => consumers?.invalidate(nameOf(fault)),
  'copy invalidated': ({ consumers }, node, fault) =>
    consumers?.invalidateCopy(node, nameOf(fault)),
  'table copied': ({ consumers }) => consumers?.copyTable(),
  'slot entry': (target) => target.consumers?.addEntry(target),
} satisfies Record<string, Apply>;

export type SlotFaultKind = keyof typeof SLOT_FAULTS;
