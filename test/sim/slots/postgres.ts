/** The simulated PostgreSQL with what `LocalPostgres` does for logical slots. */
import type { Clock } from '../../../src/base/clock.ts';
import type { PostgresFacts, SlotsOnDisk, Upstream } from '../../../src/core/model/model.ts';
import { isLasting } from '../../../src/core/slots/consumer-slots.ts';
import type { SlotChange } from '../../../src/postgres/postgres.ts';
import {
  type HintListener,
  NotBegun,
  type Postgres,
  type ServerSettings,
} from '../../../src/postgres/postgres.ts';
import { SimPostgres } from '../postgres/local.ts';
import type { DaemonProcess } from '../process.ts';
import type { Machine, World } from '../world.ts';
import type { SlotChecks } from './checks.ts';
import { definitionOf, isUsableOn, slotsOn } from './slot.ts';
import { SimSlotWorker } from './worker.ts';

const QUERY_MS = 2000;
const COPIES_MS = 25_000;
const POLL_MS = 250;

export class SlotPostgres extends SimPostgres implements Postgres {
  readonly #world: World;
  readonly #machine: Machine;
  readonly #clock: Clock;
  readonly #worker: SimSlotWorker;
  readonly #listeners: HintListener[] = [];
  #settings: ServerSettings;

  constructor(
    checks: SlotChecks,
    ...shared: [World, Machine, DaemonProcess, Clock, ServerSettings]
  ) {
    super(...shared);
    const [world, machine, , clock, settings] = shared;
    [this.#world, this.#machine, this.#clock, this.#settings] = [world, machine, clock, settings];
    const hint = (why: string): void => {
      for (const listener of this.#listeners) listener(why);
    };
    const reach = (upstream: Upstream): Promise<Machine | null> => this.#reach(upstream);
    this.#worker = new SimSlotWorker({ world, machine, clock, checks, reach, hint });
  }

  override onHint(listener: HintListener): void {
    super.onHint(listener);
    this.#listeners.push(listener);
  }

  override async configure(settings: ServerSettings): Promise<void> {
    this.#settings = settings;
    await super.configure(settings);
  }

  override async observe(ask: { readonly searchWalEnd: boolean }): Promise<PostgresFacts> {
    const facts = await super.observe(ask);
    const copyableSlots = this.#worker.copyable;
    return { ...facts, ...(copyableSlots && { copyableSlots }) };
  }

  override async start(...asked: Parameters<SimPostgres['start']>): Promise<void> {
    const [as, upstream] = asked;
    if (as === 'standby')
      await this.#worker.beforeStandbyStart(upstream, this.#settings.copiedSlots ?? []);
    await super.start(...asked);
  }

  override async slots(change: SlotChange): Promise<void> {
    await super.slots(change);
    this.#worker.change(change);
  }

  async protectedSlots(): Promise<Readonly<Record<string, string>>> {
    await this.#clock.wait(1);
    return Object.fromEntries(this.#protected());
  }

  async logicalSlotsOnDisk(): Promise<SlotsOnDisk | null> {
    await this.#clock.wait(1);
    if (this.#machine.disk.hangs === 'all') return null;
    return new Map([...slotsOn(this.#machine)].map(([name, slot]) => [name, definitionOf(slot)]));
  }

  /** As in src/postgres/replication/slot-sync.ts. */
  async awaitSlotCopies(
    candidates: readonly Upstream[],
    onWait: () => void,
  ): Promise<readonly Upstream[]> {
    const deadline = this.#clock.now() + COPIES_MS;
    while (candidates.length > 0 && this.#protected().length > 0) {
      const found = await Promise.all(candidates.map((one) => this.#reach(one)));
      const ready = candidates.filter((_one, index) => this.#hasCopies(found[index] ?? null));
      if (ready.length > 0) return ready;
      if (this.#clock.now() >= deadline)
        throw new NotBegun('no candidate has a usable copy of every slot; nothing was stopped');
      onWait();
      await this.#clock.wait(POLL_MS);
    }
    return candidates;
  }

  #protected(): (readonly [name: string, definition: string])[] {
    if (!this.#machine.server.accepts) return [];
    return [...slotsOn(this.#machine)]
      .filter(([name, slot]) => isLasting(name) && isUsableOn(this.#machine, slot))
      .map(([name, slot]) => [name, definitionOf(slot)] as const);
  }

  /** True also for a candidate that does not answer. */
  #hasCopies(candidate: Machine | null): boolean {
    if (candidate === null) return true;
    return this.#protected().every(([name, definition]) => {
      const copy = slotsOn(candidate).get(name);
      return copy && isUsableOn(candidate, copy) && definitionOf(copy) === definition;
    });
  }

  #reach(upstream: Upstream): Promise<Machine | null> {
    return this.askUpstream(upstream, QUERY_MS).then(
      () => this.#world.machine(upstream.host),
      () => null,
    );
  }
}
