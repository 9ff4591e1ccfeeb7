/**
 * A cluster as users deploy it: each machine is a network namespace with an etcd member, a daemon and
 * PostgreSQL. HAProxy and the clients are outside the machines.
 */
import { Cluster, type ClusterOptions } from './cluster.ts';
import type { EtcdMember } from './etcd.ts';
import type { Lab } from './lab.ts';
import { type EndLimit, limitCpu, slowDisks } from './limits.ts';
import { Network } from './network.ts';
import type { Node } from './node.ts';
import { mountDisk } from './own-disk.ts';
import type { Place } from './place.ts';
import { processesIn } from './processes.ts';
import { sampleSettings } from './sample.ts';

/** The members on each machine: nodes n1, n2, … and the etcd members e1, e2 and e3. */
export type Layout = readonly (readonly string[])[];

export const THREE_MACHINES: Layout = [
  ['n1', 'e1'],
  ['n2', 'e2'],
  ['n3', 'e3'],
];

type Member = Node | EtcdMember;

export interface MachinesOptions extends Omit<ClusterOptions, 'nodes' | 'etcd' | 'place'> {
  /** Default: {@link THREE_MACHINES}. */
  readonly layout?: Layout;
  /** Each node and each etcd member gets a disk of own-disk.ts, which needs root. */
  readonly ownDisks?: boolean;
}

export class NamespaceMachines {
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
  static async create(lab: Lab, options: MachinesOptions = {}): Promise<NamespaceMachines> {
    const { layout = THREE_MACHINES, ownDisks, dcs, ...others } = options;
    const network = await Network.create(layout);
    lab.onClose(() => network.close());
    const disks = new Map<string, Partial<Place>>();
    for (const name of ownDisks ? layout.flat() : []) disks.set(name, await mountDisk(lab, name));
    const cluster = await Cluster.create(lab, {
      ...others,
      nodes: layout.flat().filter((name) => name.startsWith('n')).length,
      etcd: 3,
      place: (name) => ({ ...network.place(name), ...disks.get(name) }),
      poolerHost: network.clientsAddress,
      dcs: sampleSettings(dcs),
    });
    return new NamespaceMachines(cluster, network);
  }

  /**
   * Switches off the machines of these members. Their packets are dropped before their processes are killed, so that no
   * peer receives a FIN or RST. A disk of their own loses what was not synced.
   */
  async cutPower(...members: readonly Member[]): Promise<void> {
    const { nodes, etcd } = this.#onMachinesOf(members);
    await Promise.all(members.map(({ name }) => this.network.unplug(name)));
    await Promise.all([
      ...etcd.map((one) => one.kill()),
      ...nodes.map((one) => one.killEverything()),
    ]);
    await Promise.all([...etcd, ...nodes].map(({ place }) => place.dropUnsynced?.()));
  }

  /** Starts the etcd members and daemons of their machines, and waits for none of them. */
  async restorePower(...members: readonly Member[]): Promise<void> {
    const { nodes, etcd } = this.#onMachinesOf(members);
    for (const { name } of members) await this.network.plugIn(name);
    for (const one of [...etcd, ...nodes]) await one.start();
  }

  /** Limits each disk on the machines of these members: that of PostgreSQL and the state directory, and etcd's. */
  slowDisks(writesPerSecond: number, ...members: readonly Member[]): Promise<EndLimit> {
    const { nodes, etcd } = this.#onMachinesOf(members);
    const folders = [...nodes, ...etcd].map(({ place }) => place.disk);
    return slowDisks(this.cluster.lab, folders, writesPerSecond);
  }

  /** The daemon, PostgreSQL and etcd on this member's machine share so many cores. */
  starve(cores: number, member: Member): Promise<EndLimit> {
    const { nodes, etcd } = this.#onMachinesOf([member]);
    const processes = [
      ...nodes.flatMap(({ folder }) => processesIn(folder)),
      ...etcd.map((one) => one.process),
    ];
    return limitCpu(this.cluster.lab, processes, cores);
  }

  #onMachinesOf(members: readonly Member[]): { nodes: Node[]; etcd: EtcdMember[] } {
    const addressOf = ({ name }: Member): string => this.network.place(name).address;
    const isThere = (one: Member): boolean => members.map(addressOf).includes(addressOf(one));
    const { nodes, etcd } = this.cluster;
    return { nodes: nodes.filter(isThere), etcd: etcd.members.filter(isThere) };
  }
}
