/**
 * A cluster as users deploy it: each machine is a network namespace with an etcd member, a daemon and
 * PostgreSQL. HAProxy and the clients are outside the machines.
 */
import { Cluster, type ClusterOptions } from './cluster.ts';
import type { EtcdMember } from './etcd.ts';
import type { Lab } from './lab.ts';
import { Network } from './network.ts';
import type { Node } from './node.ts';
import { sampleSettings } from './sample.ts';

/** The members on each machine: nodes n1, n2, … and the etcd members e1, e2 and e3. */
export type Layout = readonly (readonly string[])[];

export const THREE_MACHINES: Layout = [
  ['n1', 'e1'],
  ['n2', 'e2'],
  ['n3', 'e3'],
];

export interface MachinesOptions extends Omit<ClusterOptions, 'nodes' | 'etcd' | 'place'> {
  /** Default: {@link THREE_MACHINES}. */
  readonly layout?: Layout;
}

export class Machines {
  readonly cluster: Cluster;
  readonly network: Network;

  /** @param cluster its members are placed in `network` */
  constructor(cluster: Cluster, network: Network) {
    this.cluster = cluster;
    this.network = network;
  }

  /**
   * Starts etcd and HAProxy, but no daemon. `options.dcs` is merged into the sample's settings. As in
   * the sample, every node lists the etcd members in the same order, e1 first.
   */
  static async create(lab: Lab, options: MachinesOptions = {}): Promise<Machines> {
    const { layout = THREE_MACHINES, dcs, ...others } = options;
    const network = await Network.create(layout);
    lab.onClose(() => network.close());
    const cluster = await Cluster.create(lab, {
      ...others,
      nodes: layout.flat().filter((name) => name.startsWith('n')).length,
      etcd: 3,
      place: (name) => network.place(name),
      poolerHost: network.clientsAddress,
      dcs: sampleSettings(dcs),
    });
    return new Machines(cluster, network);
  }

  /** Drops the machines' packets before killing their processes, so that no peer receives a FIN or RST. */
  async cutPower(...nodes: readonly Node[]): Promise<void> {
    await Promise.all(nodes.map(({ name }) => this.network.unplug(name)));
    await Promise.all([
      ...nodes.flatMap((node) => this.#etcdOn(node)).map((member) => member.kill()),
      ...nodes.map((node) => node.killEverything()),
    ]);
  }

  /** Starts the machine's etcd member and daemon, and waits for neither. */
  async restorePower(node: Node): Promise<void> {
    await this.network.plugIn(node.name);
    for (const member of this.#etcdOn(node)) await member.start();
    await node.start();
  }

  #etcdOn({ address }: Node): readonly EtcdMember[] {
    return this.cluster.etcd.members.filter(
      ({ name }) => this.network.place(name).address === address,
    );
  }
}
