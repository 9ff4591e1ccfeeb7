import { askMachine } from '../../machines/protocol.ts';
import { RECOVERY_REPORT } from '../../machines/recovery/report.ts';
import type { Registry } from '../../machines/registry.ts';
import type { Machine } from '../../machines/settings.ts';
import { COMMITS } from '../../machines/sites/local-data.ts';
import type { Server } from '../../machines/sites/report.ts';
import { furtherWal, type MemberWal } from './rejoin-plan.ts';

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
    const report = await askMachine(machine, address, RECOVERY_REPORT, []);
    const data = report.known ? report.value.data : report.why;
    if (typeof data === 'string') return [{ name, kind: 'unknown', why: data }];
    const wal = furtherWal(data, leader, primary);
    if (wal === null) return [];
    return [
      { name, kind: 'further', wal, commits: await askMachine(machine, address, COMMITS, [wal]) },
    ];
  });
  return (await Promise.all(answers)).flat();
}
