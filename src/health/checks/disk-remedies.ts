/** How to get back the space of each kind of holder. */

import { sudo } from '../../base/system-commands.ts';
import type { SpaceHolder } from '../../protocol/resources.ts';
import { type Facts, leaderOf, type Step, statusOf, step } from '../facts.ts';
import { literal, psql, shell, tenurectl } from '../remedies.ts';
import { releaseSlot } from './slots.ts';

/** A temporary file's name has the pid of its session. Parallel queries have a directory of such a name. */
const endTemporary = (folder: string): string =>
  `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE 'pgsql_tmp' || pid IN (SELECT split_part(pg_ls_dir(${literal(folder)}), '.', 1))`;

/** Deleting tables comes last, and is not proposed for a small gain. */
export function freeingSteps(
  facts: Facts,
  member: string,
  holders: readonly SpaceHolder[],
): Step[] {
  const largest = Math.max(...holders.map(({ bytes }) => bytes));
  return holders
    .filter(({ kind, bytes }) => kind !== 'tables' || bytes >= largest / 10)
    .toSorted((a, b) => Number(a.kind === 'tables') - Number(b.kind === 'tables'))
    .flatMap((holder) => stepsFor(facts, member, holder));
}

function stepsFor(facts: Facts, member: string, { kind, name }: SpaceHolder): Step[] {
  const when = statusOf(facts, member)?.server ? 'Then' : 'Once PostgreSQL runs again,';
  const checkpoint = step(
    `${when} remove the WAL that is no longer needed on ${member}`,
    psql(facts, member, ['CHECKPOINT']),
  );
  switch (kind) {
    case 'slot':
      return [...releaseSlot(facts, member, name), checkpoint];
    case 'unarchived':
      return [
        step(`Repair archiving. The log of ${member} shows why archive_command fails or is slow.`),
        checkpoint,
      ];
    case 'wal':
      return [step('Lower max_wal_size and wal_keep_size if they are too large for this disk.')];
    case 'temporary':
      return [
        step(
          `End the sessions that have temporary files on ${member}`,
          psql(facts, member, [endTemporary(name)]),
        ),
      ];
    case 'tables':
      return [
        step(
          `On ${leaderOf(facts) ?? 'the primary'}, DROP or TRUNCATE tables that you do not need. DELETE frees no space, and VACUUM FULL needs room for a copy.`,
        ),
        ...despiteReadOnly(facts),
      ];
    case 'logs':
      // PostgreSQL keeps the current file open, so deleting it would free nothing.
      return [
        step(
          `On ${member}, copy the logs that you need elsewhere, and empty them`,
          `${sudo(shell('find', name))} -maxdepth 1 -type f -regex '.*/postgres[^/]*[.]\\(log\\|csv\\|json\\)' -exec truncate -s 0 {} +`,
        ),
      ];
    case 'aside':
      return [
        step(
          `Tenure does not use ${name}. If you need none of these former data, delete them on ${member}`,
          sudo(shell('rm', '-r', name)),
        ),
      ];
    case 'kept':
      return [
        step(
          'If you will not roll back, delete the former data',
          name.endsWith('.upgrade')
            ? tenurectl(facts, 'upgrade', [], ['--finish'])
            : tenurectl(facts, 'backup restore', [], ['--in-place', '--finish']),
        ),
      ];
    case 'other':
      return [
        step(
          `On ${member}, find the largest files and directories, and delete or move those that belong to neither PostgreSQL nor etcd`,
          `${sudo(shell('du', '-xSah', name))} | sort -h | tail`,
        ),
      ];
    case 'state':
    case 'etcd':
      return [];
  }
}

/** Not a command to paste: only the operator knows which table may go. */
function despiteReadOnly(facts: Facts): Step[] {
  const leader = leaderOf(facts);
  if (leader === null || !statusOf(facts, leader)?.resources?.reserve?.refuses) return [];
  const statements = ['SET default_transaction_read_only = off', 'DROP TABLE name'];
  return [
    step(
      `Stop the writer first. While ${leader} refuses writes, run there: ${psql(facts, leader, statements, 'DATABASE')}`,
    ),
  ];
}
