/** What the agent relies on, of the implementations that the simulator uses. */
import { afterEach, beforeEach, describe } from 'vitest';
import type { NodeState } from '../../../src/state/state.ts';
import { replica } from '../../api/snapshots.ts';
import { SimGuard } from '../guard.ts';
import { SimNodeState } from '../journal.ts';
import { type Api, SimPeers } from '../peers.ts';
import { Playground } from '../playground.ts';
import { Disk, keptSync } from '../postgres/disk.ts';
import { describeClock } from './clock.ts';
import { describeGuard, type GuardSubject } from './guard.ts';
import { describeJournal, type JournalSubject } from './journal.ts';
import { Daemon, describePeers, type PeersSubject } from './peers.ts';

/** The longer a run has lasted, the more is lost between the clocks of its machines, virtual ms. */
const LATE_IN_A_RUN_MS = 200_000;

let playground: Playground;
beforeEach(() => {
  playground = new Playground();
});
afterEach(() => playground.close());

describe.each([0.9995, 1, 1.0005])('the simulated clock at rate %d', (rate) => {
  beforeEach(() => playground.life().clock.wait(LATE_IN_A_RUN_MS));
  describeClock(() => playground.life(undefined, rate).clock);
});

describe('the simulated journal', () => {
  describeJournal(() => journalOn(new Disk()));
});

function journalOn(disk: Disk): JournalSubject {
  let boots = 0;
  const life = async (): Promise<NodeState> => {
    const { clock } = playground.life();
    return new SimNodeState({
      disk,
      clock,
      chance: playground.world.random('journal'),
      name: 'n1',
      boot: `boot ${boots}`,
      sync: keptSync(disk, clock),
    });
  };
  return {
    life,
    boot: () => {
      boots += 1;
      return life();
    },
  };
}

describe('simulated members', () => {
  let members: PeersSubject;
  beforeEach(() => {
    members = membersOf();
  });
  describePeers(() => members);
});

function membersOf(): PeersSubject {
  const { world } = playground;
  const apis = new Map<string, Api>();
  const machine = (): string => {
    const name = `host${world.machines.length}`;
    playground.node(name);
    return name;
  };
  const serve = async (daemon: Daemon): Promise<string> => {
    const host = machine();
    const runtime = { status: daemon, failsafe: daemon, freshen: () => daemon.freshen() };
    apis.set(host, { ...playground.life(), runtime });
    return urlOf(host);
  };
  return {
    peers: new SimPeers(world, machine(), playground.life(), (name) => apis.get(name) ?? null),
    serve,
    standing: async () => {
      const url = await serve(new Daemon(replica()));
      for (const [host, { process }] of apis) if (urlOf(host) === url) process.stop('signal');
      return url;
    },
    nobody: async () => urlOf(machine()),
  };
}

describe('the simulated guard', () => {
  describeGuard(guardOf);
});

function guardOf(): GuardSubject {
  const { world } = playground;
  const node = playground.node('n1');
  let present: SimGuard | null = null;
  return {
    clock: playground.life(node).clock,
    until: (what, holds) => playground.until(what, holds),
    guard: (onShot) => {
      present = new SimGuard({ world, machine: node, ...playground.life(node), onShot });
      return present;
    },
    server: async () => {
      node.server.start('primary', 0);
      const { generation } = node.server;
      return () => node.server.alive && node.server.generation === generation;
    },
    signal: async (signal) => {
      if (signal === 'SIGKILL') node.killGuard();
      else node.stopGuard();
      present?.noticed();
    },
    close: async () => undefined,
  };
}

function urlOf(host: string): string {
  return `http://${host}:8008/patroni`;
}
