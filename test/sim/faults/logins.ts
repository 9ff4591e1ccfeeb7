/** New logins fail while the open sessions go on: on all members for one cause, or on one for damage of its own. */
import type { SimNode } from '../node.ts';
import type { CatalogChange } from '../postgres/logins.ts';
import type { WalRecord } from '../postgres/wal.ts';
import type { Fault } from '../schedule.ts';
import type { FaultTarget, Undo } from './target.ts';

const RECORD_BYTES = 128;
/** By then every member has the repair, also if a failover has lost it and the operator had to repeat it. */
const REPAIRED_MS = 20_000;

/** The catalog is broken on the primary, and repaired there. With some, the standbys run an earlier release meanwhile. */
export function breakAllLogins(
  target: FaultTarget,
  _node: SimNode,
  { amount }: Fault,
): Undo | undefined {
  const { nodes, world } = target;
  if (nodes.some(({ server }) => server.logins.catalog !== null)) return undefined;
  const broken = writeOnPrimary(target);
  if (broken === null) return undefined;
  const change: CatalogChange = { broken, repaired: null };
  for (const node of nodes) {
    node.server.logins.watched = true;
    node.server.logins.catalog = change;
    node.server.logins.earlierRelease = amount < 0.25 && node !== target.leader();
  }
  return () => {
    change.repaired = writeOnPrimary(target);
    world.scheduler.after(REPAIRED_MS, () => {
      for (const { server } of nodes) {
        server.logins.catalog = null;
        server.logins.earlierRelease = false;
      }
    });
  };
}

/** A restart brings back the shared memory, and only the operator a file. */
export function breakLogins({ nodes }: FaultTarget, { server }: SimNode, { amount }: Fault): Undo {
  for (const node of nodes) node.server.logins.watched = true;
  if (amount % 0.2 < 0.1) {
    server.logins.lostSharedMemory = server.generation;
    return () => undefined;
  }
  server.logins.lacksFile = true;
  return () => {
    server.logins.lacksFile = false;
  };
}

/** Null: there is no primary to write on. */
function writeOnPrimary({ leader, world }: FaultTarget): WalRecord | null {
  const node = leader();
  if (node?.server.acknowledges !== true) return null;
  const { wal } = node.disk;
  return wal.append(wal.timeline, RECORD_BYTES, null, world.scheduler.now);
}
