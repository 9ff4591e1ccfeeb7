/** The faults that must lead to a takeover. Each one hits the primary. */
import { type Lab, type Node, pause } from '../../test/support/lab/index.ts';
import { Machines } from '../../test/support/lab/machines.ts';
import { CLIENTS } from '../../test/support/lab/network.ts';
import { signalProcess } from '../../test/support/lab/processes.ts';
import { blockReplay } from '../../test/support/lab/readers.ts';
import type { Scene } from '../chaos/scene.ts';

export interface Fault {
  readonly title: string;
  /** How long the fault outlasts the takeover, so that an old primary that still answers is caught. */
  readonly lingersMs?: number;
  /** Runs before the fault's time is taken. */
  prepare?(primary: Node): Promise<void>;
  /** Resolves to the function that ends the fault. */
  inject(primary: Node): Promise<() => unknown>;
}

/** Long enough for the other standby to confirm commits alone, and shorter than takeover_after. */
const LAG_MS = 200;
/** Longer than a takeover. If no commit needs that standby, it stays behind until the query ends. */
const BLOCKING_QUERY_MS = 6000;

const killed: Fault = {
  title: 'killed',
  inject: async (primary) => {
    await primary.killEverything();
    return () => primary.start();
  },
};

function freeze({ thaws }: Scene): Fault {
  return {
    title: 'frozen',
    inject: async (primary) => {
      const thaw = primary.freeze();
      return () => {
        const from = performance.now();
        thaw();
        thaws.push({ node: primary.name, from, until: performance.now() });
      };
    },
  };
}

function cutOff(machines: Machines): Fault {
  return { ...partition(machines, 'cut from standbys and etcd', [], []), lingersMs: 2000 };
}

/** A defect that the check of the lists must find: a cut-off primary that is not kept suspended. */
export function plantedFault({ network, cluster }: Scene): Fault {
  if (network === null) throw new Error('--plant needs network namespaces');
  const fault = cutOff(new Machines(cluster, network));
  return {
    ...fault,
    inject: async (primary) => {
      const undo = await fault.inject(primary);
      const processes = primary.postgresProcesses();
      const timer = setInterval(() => {
        for (const one of processes) signalProcess(one, 'SIGCONT');
      }, 100).unref();
      return () => {
        clearInterval(timer);
        return undo();
      };
    },
  };
}

/** Without network namespaces, only the faults of processes are possible. */
export function faultsFor(lab: Lab, scene: Scene): readonly Fault[] {
  const { network, cluster } = scene;
  const frozen = freeze(scene);
  if (network === null) return [killed, frozen];
  const machines = new Machines(cluster, network);
  return [
    powerLoss(machines),
    killedWithLag(machines),
    frozen,
    cutOff(machines),
    partition(machines, 'cut from standbys', [], etcdPorts(machines)),
    powerLossWithBlockedReplay(lab, machines),
    partition(machines, 'cut from standbys, etcd and clients', [CLIENTS], []),
    killed,
  ];
}

function etcdPorts({ cluster }: Machines): readonly number[] {
  return cluster.etcd.members.flatMap(({ clientPort, peerPort }) => [clientPort, peerPort]);
}

/** Returns a function that picks the first and the second standby in turn. */
function alternatingStandby({ cluster }: Machines): (primary: Node) => Node {
  let turn = 0;
  return (primary) => {
    const standbys = cluster.others(primary.name);
    turn += 1;
    return standbys[turn % standbys.length] as Node;
  };
}

function powerLoss(machines: Machines): Fault {
  return {
    title: 'loses power',
    inject: async (primary) => {
      await machines.cutPower(primary);
      return () => machines.restorePower(primary);
    },
  };
}

function powerLossWithBlockedReplay(lab: Lab, machines: Machines): Fault {
  const standby = alternatingStandby(machines);
  return {
    ...powerLoss(machines),
    title: 'loses power while a query blocks replay',
    prepare: (primary) => blockReplay(lab, primary, standby(primary), BLOCKING_QUERY_MS),
  };
}

/** Cuts the primary's machine from the other machines and from `also`. */
function partition(
  { network, cluster }: Machines,
  title: string,
  also: readonly string[],
  openPorts: readonly number[],
): Fault {
  return {
    title,
    inject: async (primary) => {
      const standbys = cluster.others(primary.name).map(({ name }) => name);
      await network.isolate(primary.name, [...standbys, ...also], openPorts);
      return () => network.mend();
    },
  };
}

/** In quorum mode, promoting the standby that lags would lose acknowledged commits. */
function killedWithLag(machines: Machines): Fault {
  const { network } = machines;
  const standby = alternatingStandby(machines);
  return {
    title: 'killed while a standby lags',
    inject: async (primary) => {
      await network.isolate(primary.name, [standby(primary).name], etcdPorts(machines));
      await pause(LAG_MS);
      await primary.killEverything();
      return async () => {
        await network.mend();
        await primary.start();
      };
    },
  };
}
