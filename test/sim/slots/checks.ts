/**
 * The promises about logical slots: a dropped slot never returns, a living one is neither lost nor changed
 * unannounced, and nothing drops one that is in use.
 *
 * PostgreSQL does not replicate what happens to a slot, so a primary that fails takes its latest events with it.
 * An event is binding once that primary has written `/status` twice, since the first write may come from an earlier
 * look, or has released the leader key after a clean shutdown.
 */
import { isLasting } from '../../../src/core/slots/consumer-slots.ts';
import type { Watched } from '../checks/watched.ts';
import type { Machine } from '../world.ts';
import { type Definition, definitionOf, type LogicalSlot, slotsOn } from './slot.ts';

const BINDING_WRITES = 2;
/** The primary notes beside a slot that it has listed it, in the HA cycle after that write, unless it is stepping down. */
const NOTED_WRITES = 4;

class SlotEvent {
  readonly on: Machine;
  writes = 0;
  /** Those of `writes` that the primary made while it ran no job and was not shutting down. */
  idleWrites = 0;
  released = false;

  constructor(on: Machine) {
    this.on = on;
  }

  get isBinding(): boolean {
    return this.released || this.writes >= BINDING_WRITES;
  }
}

/** One slot as its consumer sees it, from its creation to its drop, on whichever member. */
interface Life extends Definition {
  readonly name: string;
  readonly isEntry: boolean;
  readonly creation: SlotEvent;
  change: SlotEvent | null;
  end: SlotEvent | null;
}

interface Status {
  readonly optime?: number;
  readonly logical?: { readonly lost?: readonly string[] };
}

export class SlotChecks {
  /** The entry of `slots` that `/config` has now. */
  entry: string | null = null;
  readonly #watched: Watched;
  readonly #lastRuleOf: (name: string) => string;
  /** The latest life under each name. */
  readonly #lives = new Map<string, Life>();
  readonly #lifeOf = new WeakMap<LogicalSlot, Life>();
  readonly #invalidated = new WeakSet<Life>();
  /** The names of slots that a primary took with it before their creation was binding. */
  readonly #forgotten = new Set<string>();
  /** The events of the present primary. */
  #events: SlotEvent[] = [];
  #primary: Machine | null = null;
  #lost: readonly string[] = [];

  constructor(watched: Watched, lastRuleOf: (name: string) => string) {
    this.#watched = watched;
    this.#lastRuleOf = lastRuleOf;
    const { world, truth } = watched;
    world.store.watch({
      prefix: truth.keys.prefix,
      onChange: (changes) => {
        for (const { key, value } of changes)
          if (key === truth.keys.status && value !== null) this.#published(JSON.parse(value));
      },
      onGap: () => undefined,
    });
  }

  isLiving(name: string): boolean {
    return this.#lives.get(name)?.end === null;
  }

  created(primary: Machine, name: string, by: 'consumer' | 'daemon'): void {
    const slot = slotsOn(primary).get(name);
    if (slot === undefined) return;
    this.#note(primary, `logical slot ${name} is created`);
    if (by === 'daemon' && this.isLiving(name) && this.#lives.get(name)?.creation.isBinding)
      this.#watched.violate('slot lost', `${primary.name} creates ${name} anew, at a later LSN`);
    const { plugin, twoPhase } = slot;
    const events = { creation: this.#event(primary), change: null, end: null };
    const life = { name, plugin, twoPhase, isEntry: by === 'daemon', ...events };
    this.#lives.set(name, life);
    this.#lifeOf.set(slot, life);
  }

  changed(primary: Machine, name: string, { twoPhase }: Definition): void {
    const life = this.#lives.get(name);
    this.#note(primary, `logical slot ${name} is changed`);
    if (life !== undefined) Object.assign(life, { twoPhase, change: this.#event(primary) });
  }

  /** The slot is dropped on purpose, or the operator has given up a lost one. */
  ended(primary: Machine, name: string): void {
    const life = this.#lives.get(name);
    this.#note(primary, `logical slot ${name} is no longer wanted`);
    if (life !== undefined) life.end = this.#event(primary);
  }

  copied(standby: Machine, copy: LogicalSlot, original: LogicalSlot): void {
    this.#note(standby, `copied logical slot ${this.#lifeOf.get(original)?.name}`);
    this.advanced(copy, original);
  }

  advanced(copy: LogicalSlot, original: LogicalSlot): void {
    const life = this.#lifeOf.get(original);
    if (life !== undefined) this.#lifeOf.set(copy, life);
  }

  /** A daemon has dropped the slot on the primary, or on the member that it is promoting. */
  droppedAsUnused(machine: Machine, name: string, slot: LogicalSlot): void {
    const life = this.#lifeOf.get(slot);
    if (life === undefined || life !== this.#lives.get(name) || life.end !== null) return;
    if (life.isEntry && this.entry !== name) {
      if (machine.server.serves) this.ended(machine, name);
      else this.#lives.delete(name);
      return;
    }
    // The copies of an invalidated slot are dropped, and its loss is announced.
    const isInvalid = this.#invalidated.has(life) && slot.mark !== null;
    if (!isInvalid && (life.creation.isBinding || life.creation.on === machine))
      this.#watched.violate('slot in use dropped', `${machine.name} drops the living slot ${name}`);
  }

  invalidated(primary: Machine, name: string): void {
    const life = this.#lives.get(name);
    this.#note(primary, `logical slot ${name} is invalidated`);
    if (life !== undefined) this.#invalidated.add(life);
  }

  /** Called before consumers use this server, and before its `/status` is judged. */
  serves(primary: Machine): void {
    if (primary !== this.#primary) this.#events = [];
    this.#primary = primary;
    for (const [name, slot] of slotsOn(primary)) this.#checkServed(primary, name, slot);
  }

  #checkServed(primary: Machine, name: string, slot: LogicalSlot): void {
    const { violate } = this.#watched;
    const own = this.#lifeOf.get(slot);
    if (own === undefined) return;
    const latest = this.#lives.get(name) ?? own;
    const isExcused = this.#wasNeverNoted(primary, own);
    const isSame = definitionOf(slot) === definitionOf(latest);
    if (latest.end === null && isSame) {
      // The copy of an earlier slot with the same definition serves the new one, and sends changes again.
      this.#lives.set(name, latest);
      this.#lifeOf.set(slot, latest);
      return;
    }
    if (latest.end?.isBinding && !isExcused)
      violate('slot returned', `${primary.name} serves ${name}, which was dropped`);
    const lastEvent = latest.change ?? latest.creation;
    if (latest.end === null && lastEvent.isBinding && !isExcused)
      violate(
        'slot changed',
        `${primary.name} serves ${name} as "${definitionOf(slot)}", not "${definitionOf(latest)}"`,
      );
    // What happened to the slot since is lost, so it begins anew from this state.
    const isEntry = own.isEntry && slot.mark === 'original';
    this.created(primary, name, 'consumer');
    Object.assign(this.#lives.get(name) ?? {}, { isEntry: isEntry || this.entry === name });
  }

  /** Its primary stopped too soon after the creation. The slot then stays there, as one that Tenure does not manage. */
  #wasNeverNoted(machine: Machine, { creation }: Life): boolean {
    return creation.on === machine && creation.idleWrites < NOTED_WRITES;
  }

  #published({ optime, logical }: Status): void {
    const { nodes, truth } = this.#watched;
    const leader = nodes.find(({ name }) => name === truth.leader);
    if (leader?.server.serves && leader.server.stopping === null) this.serves(leader);
    const primary = this.#primary;
    if (primary === null || (leader !== undefined && leader !== primary)) return;
    const { control, wal } = primary.disk;
    const isRelease = control.state === 'shut down' && optime === wal.end && leader === undefined;
    for (const event of this.#events) {
      event.writes += 1;
      if (!/^(busy|leave)\./.test(this.#lastRuleOf(primary.name))) event.idleWrites += 1;
      event.released ||= isRelease;
    }
    const lost = logical?.lost ?? [];
    for (const name of lost.filter((one) => !this.#lost.includes(one))) this.#checkAlarm(name);
    this.#lost = lost;
    for (const life of this.#lives.values())
      if (life.end === null && !slotsOn(primary).has(life.name)) this.#checkLoss(primary, life);
  }

  #checkAlarm(name: string): void {
    const life = this.#lives.get(name);
    if (life === undefined ? !this.#forgotten.has(name) : life.end?.isBinding)
      this.#watched.violate('false loss', `${name} is reported as lost, but no consumer had it`);
  }

  #checkLoss(primary: Machine, { name, creation, isEntry }: Life): void {
    // An entry of `slots` is reported whenever the primary lacks it.
    if (this.#lost.includes(name) || this.entry === name) return;
    if (creation.isBinding && !isEntry)
      this.#watched.violate('slot lost', `${primary.name} lacks ${name}, and does not say so`);
    this.#lives.delete(name);
    this.#forgotten.add(name);
  }

  /** What is still wrong after the faults: a missing or outdated copy, or a slot that nobody needs. */
  degradations(): readonly string[] {
    const primary = this.#primary;
    if (primary === null) return [];
    const standbys = this.#watched.nodes.filter((node) => node !== primary);
    return standbys.flatMap((standby) => [
      ...[...slotsOn(primary)]
        .filter(([name, slot]) => isLasting(name) && this.#lacksCopy(standby, name, slot, primary))
        .map(([name]) => `${standby.name} has no safe copy of ${name}`),
      ...[...slotsOn(standby)]
        .filter(([name, slot]) => this.#isLeftBehind(standby, name, slot))
        .map(([name]) => `${standby.name} still has the dropped slot ${name}`),
    ]);
  }

  #lacksCopy(standby: Machine, name: string, slot: LogicalSlot, primary: Machine): boolean {
    const copy = slotsOn(standby).get(name);
    if (slot.lost || (slot.confirmedLsn ?? Infinity) > primary.disk.wal.end) return false;
    if (copy !== undefined && copy.plugin !== slot.plugin && this.#isUnmanaged(standby, copy))
      return false;
    return copy?.mark !== 'safe' || definitionOf(copy) !== definitionOf(slot);
  }

  #isLeftBehind(standby: Machine, name: string, slot: LogicalSlot): boolean {
    const isNeeded = this.isLiving(name) || this.#lost.includes(name) || this.entry === name;
    return !isNeeded && !this.#isUnmanaged(standby, slot);
  }

  #isUnmanaged(machine: Machine, slot: LogicalSlot): boolean {
    const life = this.#lifeOf.get(slot);
    return life !== undefined && this.#wasNeverNoted(machine, life);
  }

  #event(on: Machine): SlotEvent {
    const event = new SlotEvent(on);
    if (on === this.#primary) this.#events.push(event);
    return event;
  }

  #note({ name }: Machine, text: string): void {
    this.#watched.world.witness.note(name, text);
  }
}
