/** Asks each member of a site what only it has. A former primary whose daemon is off may have more than the leader. */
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

/** Null: they could not be read. */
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
 * The members beside the leader that have, or may have, WAL of their own. tenure-machine reads it from the files.
 * @param leader this site's; null if it does not run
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
