/** What faults have to do with: requests to a daemon, and links that are cut. */
import type { NewLocalRequest } from '../../../src/ha/requests.ts';
import type { LostWal } from '../checks/lost-wal.ts';
import type { Sicknesses } from '../checks/sickness.ts';
import type { SimNode } from '../node.ts';
import type { Consumers } from '../slots/consumers.ts';
import type { TrapEvent, World } from '../world.ts';
import type { Hangs } from './hangs.ts';
import type { Backups } from './restores.ts';

export interface FaultTarget {
  readonly world: World;
  readonly nodes: readonly SimNode[];
  readonly synchronous: boolean;
  /** Who leads by the store at present. */
  leader(): SimNode | null;
  /** Writes to the store as an operator with etcdctl. */
  put(key: 'failover' | 'config', value: string): void;
  deleteLeaderKey(): void;
  /** Those of the cluster's keys that are wanted, by their names below its prefix, all at once. */
  deleteKeys(wanted: (key: string) => boolean): void;
  readonly backups: Backups;
  /** `change` makes another store of it, with other contents. */
  replaceStore(change: () => void): void;
  /** Ends a lease before its time, and not by its holder. */
  revoke(leaseId: string): void;
  /** `/config` as it stands. */
  config(): Readonly<Record<string, unknown>>;
  /** Calls back once, a moment after this next happens anywhere. */
  trap(event: TrapEvent, afterMs: number, call: (node: SimNode) => void): () => void;
  readonly hangs: Hangs;
  /** Absent without `Modes.slots`. */
  readonly consumers?: Consumers | undefined;
  /** Absent in a standby cluster. */
  readonly damages?: Pick<LostWal, 'mayBegin' | 'losesWal'>;
  /** Absent in a standby cluster. */
  readonly sicknesses?: Sicknesses;
  /** A data directory was destroyed on purpose. */
  diskLost(node: SimNode): void;
}

export type Undo = () => void;

/** Over the REST API; whoever asked waits as long as the fault lasts. */
export function ask({ daemon }: SimNode, request: NewLocalRequest): Undo {
  const patience = new AbortController();
  const { signal } = patience;
  daemon?.process.deliver(() => void daemon.runtime.requests.submit(request, signal));
  return () => daemon?.process.deliver(() => patience.abort());
}

export function both(one: string, other: string): [string, string][] {
  return [
    [one, other],
    [other, one],
  ];
}

export function cut(
  { world, nodes }: FaultTarget,
  links: readonly (readonly [string, string])[],
): Undo {
  for (const { server } of nodes) server.replication.advance();
  for (const [from, to] of links) world.network.cut(from, to);
  for (const { server } of nodes) server.replication.linkChanged();
  return () => {
    for (const [from, to] of links) world.network.heal(from, to);
  };
}
