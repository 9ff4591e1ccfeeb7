/** A simulated world in which nothing happens by itself but time: for tests of one part of it. */
import { configOf } from './config.ts';
import { EmptyWorld } from './making.ts';
import { SimNode } from './node.ts';
import { DaemonProcess, type MachineTime, SimClock } from './process.ts';
import type { Witness } from './world.ts';

/** Virtual ms. */
const LONGEST_WAIT_MS = 60_000;
const LOOK_MS = 20;
const TIMING = { ttl: 30, loop_wait: 10, retry_timeout: 10 };
const AWAKE: MachineTime = { suspendedMs: 0, wallOffset: 0 };

/** What a real server would not say, the simulated one must not have to. */
export const witness: Witness = {
  promoted: () => undefined,
  acknowledged: () => undefined,
  opened: () => undefined,
  stores: (_name, take) => take(),
  asks: () => undefined,
  viewed: () => undefined,
  cancelled: () => undefined,
  guardShot: () => undefined,
  startedBroken: (_machine, why) => {
    throw new Error(`started what a ${why} left in pieces`);
  },
  diverged: (machine, upstream, why) => {
    throw new Error(`${machine.name} streams from ${upstream.name} ${why}`);
  },
  lacksWal: () => undefined,
  discarding: () => undefined,
  decided: () => undefined,
  said: () => undefined,
  note: () => undefined,
};

/** What one life of a daemon has of its machine. */
export interface Life {
  readonly process: DaemonProcess;
  readonly clock: SimClock;
}

export class Playground {
  readonly #nodes: SimNode[] = [];
  readonly world = new EmptyWorld({
    seed: 'playground',
    machines: this.#nodes,
    witness: () => witness,
    trap: () => undefined,
  });
  readonly #clock = this.life().clock;
  #closed = false;
  readonly #running: Promise<void>;

  constructor() {
    this.#beat();
    this.#running = this.world.scheduler.run(() => this.#closed);
  }

  /** A machine without a daemon. */
  node(name: string): SimNode {
    const config = configOf(name, {
      timing: TIMING,
      maximumLag: 1_048_576,
      usePgRewind: true,
      modes: { failsafe: false, synchronous: 'off', strict: false, standbys: 1 },
    });
    const node = new SimNode(this.world, name, { config, clockRate: 1, narrow: false });
    this.#nodes.push(node);
    return node;
  }

  life(machine: MachineTime = AWAKE, clockRate = 1): Life {
    const { scheduler } = this.world;
    const process = new DaemonProcess(scheduler);
    return { process, clock: new SimClock(process, scheduler, clockRate, machine) };
  }

  async until(
    what: string,
    holds: () => boolean | Promise<boolean>,
    longestMs = LONGEST_WAIT_MS,
  ): Promise<void> {
    const deadline = this.#clock.now() + longestMs;
    while (!(await holds())) {
      if (this.#clock.now() > deadline) throw new Error(`not in ${longestMs} ms: ${what}`);
      await this.#clock.wait(LOOK_MS);
    }
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#running;
  }

  /** There is always an event to come, and the story of a test goes on between two of them. */
  #beat(): void {
    this.world.scheduler.after(LOOK_MS, () => {
      this.world.scheduler.entered = true;
      this.#beat();
    });
  }
}
