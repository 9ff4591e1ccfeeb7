/** Whether overload removes standbys from /sync, and whether they return. */
import { z } from 'zod';
import { type Cluster, waitFor } from '../../test/support/lab/index.ts';

const Sync = z.object({ leader: z.string().nullish(), sync_standby: z.string().nullish() });

/** The leader and the voters in a value of /sync. */
function named(value: string): readonly string[] {
  const { leader, sync_standby: standbys } = Sync.parse(JSON.parse(value));
  return [leader ?? '', ...(standbys ?? '').split(',')];
}

/** @param watched output of `etcdctl watch` on /sync, which named all `members` when it began */
export function countDrops(watched: string, members: readonly string[]): number {
  let drops = 0;
  let before = members;
  for (const [value] of watched.matchAll(/^\{.*\}$/gm)) {
    const now = named(value);
    drops += before.filter((name) => !now.includes(name)).length;
    before = members.filter((name) => now.includes(name));
  }
  return drops;
}

/** The members that /sync does not name at any moment within the deadline. */
export async function droppedForGood(
  { etcd, scope, nodes }: Cluster,
  deadlineMs: number,
): Promise<readonly string[]> {
  const absent = new Set(nodes.map(({ name }) => name));
  const allReturned = async (): Promise<boolean> => {
    const sync = await etcd.get(`/service/${scope}/sync`);
    for (const name of named(sync?.value ?? '{}')) absent.delete(name);
    return absent.size === 0;
  };
  await waitFor('every standby in /sync', deadlineMs, allReturned, 500).catch(() => undefined);
  return [...absent];
}
