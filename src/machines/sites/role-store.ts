/** Writes the transitions of roles.ts, and other changes of the link, to etcd. */

import { isDeepStrictEqual } from 'node:util';
import { clock } from '../../base/clock.ts';
import type { Tree } from '../../base/objects.ts';
import { type Cluster, keysOfMachine, type Snapshot } from '../cluster.ts';
import type { Site } from './record.ts';
import {
  type Observed,
  type Role,
  roleOf,
  type SiteState,
  type Taken,
  type Transition,
  take,
} from './roles.ts';

const ATTEMPTS = 10;

/** Null: there is no other site, or `/config` is unknown. */
export function stateIn({ view: { config }, registry: { site } }: Snapshot): SiteState | null {
  return site && config.kind === 'valid' ? { config: config.values, site } : null;
}

export function roleAt(snapshot: Snapshot): Role | null {
  const state = stateIn(snapshot);
  return state && roleOf(state);
}

/**
 * Takes the first transition that applies. The other site's answer counts only if this site still has the role that it
 * had before it asked, because a move may have ended meanwhile.
 * @param before the state of etcd from before the other site was asked
 * @returns null if the role has changed since then, or is unknown
 */
export async function changeRole(
  cluster: Cluster,
  transitions: readonly Transition[],
  before: Snapshot,
  heard: Pick<Observed, 'other' | 'otherWrites'>,
): Promise<Taken | null> {
  const keys = keysOfMachine(cluster.machine);
  const { scope } = cluster.machine;
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const snapshot = attempt === 0 ? before : await cluster.read();
    const { view, registry, registryRevision } = snapshot;
    const state = stateIn(snapshot);
    if (state === null || view.config.kind !== 'valid' || roleOf(state) !== roleAt(before))
      return null;
    const ownWrites = view.members.some(({ role }) => role === 'primary');
    const seen = { ...heard, scope, ownWrites, now: clock.wall().getTime() };
    const taken = take(transitions, state, seen);
    const { config, site } = taken.state;
    const newConfig = JSON.stringify(config);
    const newRegistry = JSON.stringify({ ...registry, site });
    const changesConfig = newConfig !== JSON.stringify(state.config);
    if (!changesConfig && newRegistry === JSON.stringify(registry)) return taken;
    const abandoned = taken.transition?.abandonsTimelines
      ? [keys.history, keys.floor, keys.demotion]
      : [];
    const values = {
      ...(changesConfig && { [keys.config]: newConfig }),
      [keys.machines]: newRegistry,
      ...Object.fromEntries(abandoned.map((key) => [key, null])),
    };
    const ofConfig = [keys.config, view.config.modRevision] as const;
    const ofRegistry = [keys.machines, registryRevision] as const;
    // If etcd does not answer the write, the first key shows whether it took effect. That key must therefore change.
    const [first, second] = changesConfig ? [ofConfig, ofRegistry] : [ofRegistry, ofConfig];
    if (await cluster.etcd.replace(first[0], first[1], values, [second])) return taken;
  }
  throw new Error(`the keys ${keys.config} and ${keys.machines} keep changing; try again`);
}

/** `change` runs again if another writer was faster. @returns whether `/config` changed */
export async function changeConfig(
  cluster: Cluster,
  change: (config: Tree, site: Site | null | undefined) => Tree,
): Promise<boolean> {
  const key = keysOfMachine(cluster.machine).config;
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const { view, registry } = await cluster.read();
    if (view.config.kind !== 'valid') throw new Error('the cluster has no valid /config');
    const { values, modRevision } = view.config;
    const next = change(values, registry.site);
    if (isDeepStrictEqual(next, values)) return false;
    if (await cluster.etcd.replace(key, modRevision, { [key]: JSON.stringify(next) })) return true;
  }
  throw new Error(`the key ${key} keeps changing; try again`);
}

/** Does nothing once the other site is removed. */
export async function changeSite(cluster: Cluster, change: (site: Site) => Site): Promise<void> {
  await cluster.update(({ registry }) =>
    registry.site ? { ...registry, site: change(registry.site) } : registry,
  );
}
