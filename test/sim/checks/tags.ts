/** What must come of the members' tags, whatever happens. */
import type { SimNode } from '../node.ts';
import type { SyncTruth } from '../store-truth.ts';
import { neverLeads } from '../tags.ts';
import { type Machine, STORE } from '../world.ts';
import type { Watched } from './watched.ts';

/** A decision may have been made on what was published before: the longest look, and the act itself, ms. */
const HEARD_MS = 15_000;

export class Tagged {
  readonly #options: Watched;

  constructor(options: Watched) {
    this.#options = options;
    const { truth } = options;
    const { onSync } = truth;
    truth.onSync = (before) => {
      onSync(before);
      this.#named(before);
    };
  }

  promoted({ name }: Machine): void {
    const { nodes, truth, violate } = this.#options;
    const node = nodes.find((one) => one.name === name);
    if (node === undefined || !neverLeads(node)) return;
    // The last leader continues with its own key, even if the key was deleted or restored.
    if (truth.vacancy?.by === name) return;
    if (truth.since - node.taggedAt > HEARD_MS)
      violate('nofailover', `${name} was promoted, tagged ${JSON.stringify(node.tags)}`);
  }

  /** Whoever asks not to be synchronous is not named anew. */
  #named(before: SyncTruth | null): void {
    const { nodes, truth, violate, world } = this.#options;
    const { sync } = truth;
    // Members remember promises of before, and the next leader inherits them whole.
    if (truth.replaced) return;
    const known = before === null ? [truth.backupSync, truth.formerSync] : [before];
    for (const name of sync?.standbys ?? []) {
      // As in Patroni, the synchronous guarantee that a new leader inherits includes the former leader.
      if (known.some((one) => one?.standbys.includes(name) || one?.leader === name)) continue;
      const node = nodes.find((one) => one.name === name);
      if (node?.tags.nosync !== true && node?.tags.nostream !== true) continue;
      // A member that is cut off cannot publish its tags.
      if (!world.network.connectedFor(name, STORE, HEARD_MS)) continue;
      if (world.scheduler.now - node.taggedAt > HEARD_MS)
        violate('nosync', `/sync names ${name}, tagged ${JSON.stringify(node.tags)}`);
    }
  }
}

/**
 * Whom a member streams from when all are well; null: nobody. Those whose tags make a ring would get nothing
 * from each other, and stream from the leader.
 */
export function sourceOf(
  node: SimNode,
  leader: SimNode,
  nodes: readonly SimNode[],
): SimNode | null {
  const { nostream, replicatefrom } = node.tags;
  if (nostream === true) return null;
  const upstream = named(replicatefrom, nodes);
  if (upstream === undefined) return leader;
  const passed = new Set<SimNode>();
  let at: SimNode | undefined = upstream;
  while (at !== undefined && at !== leader && !passed.has(at)) {
    if (at === node) return leader;
    passed.add(at);
    at = named(at.tags.replicatefrom, nodes);
  }
  return upstream;
}

function named(name: string | undefined, nodes: readonly SimNode[]): SimNode | undefined {
  return name === undefined ? undefined : nodes.find((node) => node.name === name);
}
