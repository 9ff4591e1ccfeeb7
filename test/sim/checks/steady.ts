/** Whether faults leave etcd and a member alone, so that a check may hold the daemons to a time limit. */
import type { FaultKind } from '../fault-kinds.ts';
import type { SimNode } from '../node.ts';
import { STORE } from '../world.ts';
import type { Watched } from './watched.ts';

/** Others wait for a whole ttl after these: leases live on without their keys, and a pause has no deadline. */
export const BY_HAND: ReadonlySet<FaultKind> = new Set<FaultKind>([
  'changeover',
  'daemon stopped in a pause',
  'delete at election',
  'delete leader key',
  'key deleted',
  'pause',
  'pause, then cut',
  'store wiped',
]);

export function storeIsWell({ world, truth }: Watched): boolean {
  const { outage, slowMs, lossRate } = world.weather;
  return (
    truth.initialized && !truth.replaced && !outage && !world.store.full && slowMs + lossRate === 0
  );
}

export function memberState(node: SimNode, { world, nodes }: Watched): 'well' | 'gone' | 'changes' {
  const { name, server, disk, daemon } = node;
  if (!node.up || !world.network.connected(name, STORE)) return 'gone';
  if (world.scheduler.now < node.prePromote.endsAt) return 'changes';
  const runs = !node.frozen && daemon?.process.runs === true;
  // A stop that hangs has its own time limit.
  const works =
    !server.stopped && !server.deaf && server.stopping === null && server.slowness === 1;
  if (nodes.some((other) => world.network.isSick(name, other.name))) return 'changes';
  if (server.logins.troubled || disk.controlDamaged) return 'changes';
  const writes = disk.hangs === null && !disk.full;
  const hears = nodes.every(
    (other) =>
      other === node ||
      !other.up ||
      !world.network.connected(other.name, STORE) ||
      world.network.connected(name, other.name),
  );
  return runs && works && writes && hears ? 'well' : 'changes';
}
