/** What a fault acts on, and the steps that several faults share. */
import type { Cluster, Node } from '../../test/support/lab/index.ts';
import { NamespaceMachines } from '../../test/support/lab/machines.ts';
import type { Network } from '../../test/support/lab/network.ts';
import type { Thaw } from './history.ts';
import type { Cuttable } from './links.ts';

/** Ends a fault, and undoes it as far as an operator would. */
export type Undo = () => Promise<void> | void;
export type Fault = (target: Target) => Promise<Undo> | Undo;

export interface Site {
  readonly cluster: Cluster;
  readonly network?: Network | null;
  readonly links?: Cuttable;
  /** Receives the times at which frozen nodes continued. */
  readonly thaws?: Thaw[];
}

export interface Target {
  readonly site: Site;
  readonly node: Node;
  /** In [0, 1): which of several, how far, how much. */
  readonly amount: number;
}

export function pick<T>(list: readonly T[], amount: number): T {
  const found = list[Math.floor(amount * list.length)];
  if (found === undefined) throw new RangeError('nothing to pick from');
  return found;
}

export function networkOf({ network }: Site): Network {
  if (!network) throw new Error('this fault requires network namespaces');
  return network;
}

export const machinesOf = (site: Site): NamespaceMachines =>
  new NamespaceMachines(site.cluster, networkOf(site));

export function standStill({ site, node }: Target): () => void {
  const thaw = node.freeze();
  return () => {
    const from = performance.now();
    thaw();
    site.thaws?.push({ node: node.name, from, until: performance.now() });
  };
}

/** Switches off the machine of one node, or every machine. */
export async function losePower(site: Site, which: Node | 'all'): Promise<Undo> {
  const { cluster } = site;
  const machines = machinesOf(site);
  const members = which === 'all' ? [...cluster.nodes, ...cluster.etcd.members] : [which];
  await machines.cutPower(...members);
  return () => machines.restorePower(...members);
}
