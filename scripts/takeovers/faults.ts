/** The faults that must lead to a takeover. Each one hits the primary. */
import { type Node, pause } from '../../test/support/lab/index.ts';
import { CLIENTS, type Network } from '../../test/support/lab/network.ts';
import type { Scene } from '../chaos/scene.ts';

export interface Fault {
  readonly title: string;
  /** Resolves to the function that ends the fault. */
  inject(primary: Node): Promise<() => unknown>;
}

/** Long enough for the other standby to confirm commits alone, and shorter than takeover_after. */
const LAG_MS = 200;

const killed: Fault = {
  title: 'killed',
  inject: async (primary) => {
    await primary.killEverything();
    return () => primary.start();
  },
};

const frozen: Fault = { title: 'frozen', inject: async (primary) => primary.freeze() };

/** Without network namespaces, only the faults of processes are possible. */
export function faultsFor({ network, cluster }: Scene): readonly Fault[] {
  if (network === null) return [killed, frozen];
  const etcd = cluster.etcd.members.map(({ name }) => name);
  const standbys = (primary: Node): string[] =>
    cluster.others(primary.name).map(({ name }) => name);
  const partition = (title: string, others: readonly string[]): Fault => ({
    title,
    inject: async (primary) => {
      await network.isolate(primary.name, [...standbys(primary), ...others]);
      return () => network.mend();
    },
  });
  return [
    partition('cut from standbys', []),
    killedWithLag(network, standbys),
    frozen,
    partition('cut from standbys and etcd', etcd),
    killed,
    partition('cut from standbys, etcd and clients', [...etcd, CLIENTS]),
  ];
}

/** In quorum mode, promoting the standby that lags would lose acknowledged commits. */
function killedWithLag(network: Network, standbys: (primary: Node) => string[]): Fault {
  let turn = 0;
  return {
    title: 'killed while a standby lags',
    inject: async (primary) => {
      const names = standbys(primary);
      const index = turn % names.length;
      turn += 1;
      await network.isolate(primary.name, names.slice(index, index + 1));
      await pause(LAG_MS);
      await primary.killEverything();
      return async () => {
        await network.mend();
        await primary.start();
      };
    },
  };
}
