/** Whether standbys are removed from /sync, and whether they return. */
import { z } from 'zod';
import { type Cluster, type Lab, waitFor } from '../../test/support/lab/index.ts';
import { KeyWatch } from './key-watch.ts';

/** A standby that is not back in /sync after this time is dropped for good. */
const RETURN_MS = 60_000;

const Sync = z.object({ leader: z.string().nullish(), sync_standby: z.string().nullish() });

/** @param value of /sync; null: the key does not exist */
export const standbysIn = (value: string | null): readonly string[] =>
  Sync.parse(JSON.parse(value ?? '{}')).sync_standby?.match(/[^,]+/g) ?? [];

/** The leader and the voters in a value of /sync. */
const named = (value: string): readonly string[] => [
  Sync.parse(JSON.parse(value)).leader ?? '',
  ...standbysIn(value),
];

/** @param values of /sync, which named all `members` before the first */
export function countDrops(values: readonly string[], members: readonly string[]): number {
  let drops = 0;
  let before = members;
  for (const now of values.map(named)) {
    drops += before.filter((name) => !now.includes(name)).length;
    before = members.filter((name) => now.includes(name));
  }
  return drops;
}

/** @returns a function that gives a line for the report, and throws if a member does not return to /sync */
export function watchVoters(lab: Lab, cluster: Cluster): () => Promise<string> {
  const watch = KeyWatch.start(lab, cluster, 'sync');
  const members = cluster.nodes.map(({ name }) => name);
  return async () => {
    const absent = new Set(members);
    const allReturned = async (seen: (found: string) => void): Promise<boolean> => {
      const sync = await cluster.etcd.get(`/service/${cluster.scope}/sync`);
      for (const name of named(sync?.value ?? '{}')) absent.delete(name);
      seen(`dropped for good: ${[...absent].join(', ')}`);
      return absent.size === 0;
    };
    await waitFor('every standby in /sync', RETURN_MS, allReturned, 500);
    const values = watch.holdings().flatMap(({ holder }) => holder ?? []);
    return `removals from /sync: ${countDrops(values, members)}; dropped for good: none`;
  };
}
