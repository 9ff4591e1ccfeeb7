/**
 * Asks each member of a site for WAL that only it has. A former primary whose daemon is off may have more than the
 * leader.
 */
import { messageOf } from '../../base/errors.ts';
import { requestPeer } from '../../machines/protocol.ts';
import { reportSchema } from '../../machines/recovery/report.ts';
import type { Registry } from '../../machines/registry.ts';
import type { Machine } from '../../machines/settings.ts';
import { type Commits, commitsSchema } from '../../machines/sites/local-data.ts';
import type { Server } from '../../machines/sites/report.ts';
import type { Stretch } from '../../postgres/wal/fork.ts';
import { furtherWal, type MemberWal } from './rejoin-plan.ts';

const COMMITS_MS = 30 * 60_000;
const REPORT_MS = 30_000;

/** Counts the commits in these stretches of a machine's WAL. Null: they could not be read. */
export function askCommits(
  machine: Machine,
  address: string,
  stretches: readonly Stretch[],
): Promise<Commits | null> {
  return requestPeer(machine, address, '/site/commits', stretches, COMMITS_MS)
    .then((answer) => commitsSchema.parse(answer))
    .catch(() => null);
}

/**
 * Finds the members other than the leader that have, or may have, WAL of their own. tenure-machine reads that from the
 * files, so the member's daemon and PostgreSQL need not run.
 * @param leader this site's leader; null if it does not run
 * @param primary the other site's primary
 */
export async function askMembers(
  machine: Machine,
  { machines }: Registry,
  leader: Server | null,
  primary: Server,
): Promise<MemberWal[]> {
  const others = machines.filter(({ name, witness }) => !witness && name !== leader?.name);
  const answers = others.map(async ({ name, address }): Promise<MemberWal[]> => {
    const data = await requestPeer(machine, address, '/recovery/report', [], REPORT_MS)
      .then((answer) => reportSchema.parse(answer).data)
      .catch(messageOf);
    if (typeof data === 'string') return [{ name, kind: 'unknown', why: data }];
    const wal = furtherWal(data, leader, primary);
    if (wal === null) return [];
    return [{ name, kind: 'further', wal, commits: await askCommits(machine, address, [wal]) }];
  });
  return (await Promise.all(answers)).flat();
}
