/** What befalls a data directory: it is never finished, lost, or exchanged for another cluster's (rules S7, S8). */

import type { SimNode } from '../node.ts';
import type { Fault } from '../schedule.ts';
import { ask, type FaultTarget, type Undo } from './target.ts';

/** With the last copy the cluster is gone, and an operator has to bring it back from his backup. */
function isSpare({ nodes }: FaultTarget, { disk: own }: SimNode): boolean {
  return nodes.some(({ disk }) => disk !== own && disk.kind === 'cluster' && disk.broken === null);
}

export function loseDisk(target: FaultTarget, node: SimNode): Undo {
  node.crash();
  if (isSpare(target, node)) {
    target.diskLost(node);
    node.disk.replace();
  }
  return () => node.boot();
}

/** It is moved away below a server, which goes on with its open files. The state directory stays. */
export function loseDirectory(target: FaultTarget, node: SimNode): undefined {
  const { disk, server } = node;
  if (!server.alive) return;
  disk.unlinked = () => {
    disk.unlinked = null;
    if (!isSpare(target, node)) return;
    target.diskLost(node);
    disk.empty();
  };
}

const ANOTHER_SYSTEM = '6000000000000000000';

/** The machine comes up with the volume of another cluster, and later with its own again. */
export function mountAnother(_target: FaultTarget, node: SimNode): Undo {
  const { disk } = node;
  node.crash();
  if (disk.kind !== 'cluster' || disk.marker !== null || disk.ofAnotherCluster)
    return () => node.boot();
  const own = disk.systemIdentifier;
  disk.systemIdentifier = ANOTHER_SYSTEM;
  disk.ofAnotherCluster = true;
  node.boot();
  return () => {
    node.crash();
    if (disk.ofAnotherCluster) disk.systemIdentifier = own;
    disk.ofAnotherCluster = false;
    node.boot();
  };
}

/** From the first start of PostgreSQL to the end of a bootstrap, and a little beyond, ms. */
const BOOTSTRAP_MS = 100;
const AWAY_MS = 2000;

/** The server, the daemon or the machine ends while the cluster is made. */
export function breakBootstrap(target: FaultTarget, _node: SimNode, { amount }: Fault): Undo {
  return target.trap('starting', ((amount * 10) % 1) * BOOTSTRAP_MS, (node) => {
    if (amount < 0.3) node.server.killPostmaster(0);
    else if (amount < 0.7) node.killDaemon();
    else node.crash();
    target.world.scheduler.after(AWAY_MS, () => {
      node.boot();
      node.startDaemon();
    });
  });
}

/** A standby is copied anew, and meanwhile the leader's machine loses its power. */
export function fellSource(
  target: FaultTarget,
  node: SimNode,
  { amount }: Fault,
): Undo | undefined {
  const source = target.leader();
  const standby = [node, ...target.nodes].find((one) => one !== source);
  if (source === null || standby === undefined) return undefined;
  const giveUp = ask(standby, { do: 'reinitialize', force: false, fromLeader: true });
  const cancel = target.trap('copying', amount * 300, () => source.crash());
  return () => {
    cancel();
    giveUp();
    source.boot();
  };
}
