/** The stories of scenarios.ts with the simulated PostgreSQL. */

import { Playground } from '../playground.ts';
import { PORT } from '../postgres/facts.ts';
import { SimPostgres } from '../postgres/local.ts';
import { describeReplay } from './replay.ts';
import { describeFidelity, type Rig, type Subject } from './scenarios.ts';

const SETTINGS = {
  parameters: {},
  pgHba: null,
  pgIdent: null,
  recoveryConf: {},
  useSlots: true,
  synchronous: false,
};

class SimulatedRig implements Rig {
  readonly #playground = new Playground();

  async node(name: string): Promise<Subject> {
    const { world } = this.#playground;
    const node = this.#playground.node(name);
    const { process, clock } = this.#playground.life(node);
    return {
      name,
      postgres: new SimPostgres(world, node, process, clock, SETTINGS),
      upstream: { name, host: name, port: PORT },
      write: async (number) => {
        if (!node.server.commit(number, 128)) throw new Error(`${name} takes no writes`);
      },
      pauseReplay: async () => node.server.replay.change({ paused: true }),
      delayReplay: async () => node.server.replay.change({ delayMs: 3_600_000 }),
      rows: async () => {
        node.server.replication.advance();
        return node.disk.wal.records.flatMap(({ write }) => (write === null ? [] : [write]));
      },
    };
  }

  until(what: string, holds: () => Promise<boolean>): Promise<void> {
    return this.#playground.until(what, holds);
  }

  close(): Promise<void> {
    return this.#playground.close();
  }
}

describeFidelity('the simulated', () => new SimulatedRig());
describeReplay('the simulated', () => new SimulatedRig());
