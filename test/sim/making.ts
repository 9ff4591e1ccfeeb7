/** A world with nothing in it yet. */
import { ViewCache } from '../../src/store/codec/view.ts';
import { MemoryStore } from '../store/memory.ts';
import { Network } from './network.ts';
import { Random } from './random.ts';
import { Scheduler } from './scheduler.ts';
import { StoreWeather } from './store-client.ts';
import type { Machine, TrapEvent, Witness, World } from './world.ts';

export interface Making {
  readonly seed: string;
  /** Filled by whoever makes the world. */
  readonly machines: readonly Machine[];
  /** Asked when there is something to witness, not before. */
  readonly witness: () => Witness;
  readonly trap: (event: TrapEvent, machine: Machine) => void;
}

/** A class, as V8 looks up each field of a literal with a getter by its name, and every event comes by here. */
export class EmptyWorld implements World {
  readonly scheduler = new Scheduler();
  readonly store = new MemoryStore(storeClock(this.scheduler));
  readonly known = new ViewCache();
  readonly weather = new StoreWeather();
  readonly network: Network;
  readonly machines: readonly Machine[];
  readonly #making: Making;
  readonly #streams = new Map<string, Random>();

  constructor(making: Making) {
    this.#making = making;
    this.machines = making.machines;
    this.network = new Network(this.scheduler, this.random('network'));
  }

  get witness(): Witness {
    return this.#making.witness();
  }

  trap(event: TrapEvent, machine: Machine): void {
    this.#making.trap(event, machine);
  }

  readonly random = (stream: string): Random => {
    const found = this.#streams.get(stream) ?? new Random(`${this.#making.seed} ${stream}`);
    this.#streams.set(stream, found);
    return found;
  };

  readonly machine = (name: string): Machine | null =>
    this.machines.find((machine) => machine.name === name) ?? null;
}

/** The store's own clock: right, and never stopped. */
export function storeClock(scheduler: Scheduler): ConstructorParameters<typeof MemoryStore>[0] {
  const entering = (call: () => void) => (): void => {
    scheduler.entered = true;
    call();
  };
  return {
    now: () => scheduler.now,
    wall: () => new Date(scheduler.now),
    wait: (ms) => new Promise((resolve) => void scheduler.after(ms, resolve)),
    after: (ms, call) => scheduler.after(ms, entering(call)),
    at: (instant, call) => scheduler.at(instant, entering(call)),
  };
}
