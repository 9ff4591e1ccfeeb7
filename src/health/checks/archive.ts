/** Whether the WAL archive is complete, and would stay so after a failover. */
import { covers, mergeRanges, type WalRange } from '../../core/model/archive.ts';
import { formatLsn, parseLsn } from '../../core/model/lsn.ts';
import type { ArchiveFacts } from '../../protocol/diagnostics.ts';
import { ARCHIVE_COMMAND } from '../../protocol/problem-texts.ts';
import {
  diagnosed,
  diagnosticsOf,
  type Facts,
  type Finding,
  leaderOf,
  mayBePrimary,
  need,
  problemsOf,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import {
  addressOptions,
  editConfig,
  psql,
  removeOverrides,
  restartPending,
  shell,
  tenurectl,
  unify,
} from '../remedies.ts';
import { backupOf } from './backup.ts';

export const ARCHIVE_FINDINGS: FindingKinds = {
  'archive.backlog': { passes: 'always' },
  'archive.failing': {},
  'archive.gap': { cluster: true },
  'archive.not-configured': {},
  'archive.recovery-command': {},
};

const IMPACT = 'Point-in-time recovery stops at the first WAL file that the archive lacks.';
/** Files; 1 GB with the default segment size. */
const BACKLOG = 64;

export function* checkArchive(facts: Facts): Results {
  yield* checkArchivers(facts);
  const all = new Map<string, ArchiveFacts>();
  for (const { name, archive } of yield* diagnosed(facts)) {
    const value = yield* need(name, archive);
    if (value !== null) all.set(name, value);
  }
  if ([...all.values()].every(({ mode, failed }) => mode === 'off' && failed === 0)) return;
  for (const [name, archive] of all) yield* checkMember(facts, name, archive);
  yield* checkGaps(facts, all);
}

/** The step for a problem that names a hung process. */
function inspectProcess(member: string, problem: string): Step[] {
  const pid = / hangs on \S+ in process (\d+)/.exec(problem)?.[1];
  if (pid === undefined) return [];
  return [
    step(
      `On ${member}, see what process ${pid} and its children wait for. The daemon ends a command that makes no progress, and it is then repeated`,
      shell('ps', '-o', 'pid,stat,wchan:24,etime,args', '-p', pid, '--ppid', pid),
    ),
  ];
}

function failing(facts: Facts, member: string, problem: string): Finding {
  return {
    id: 'archive.failing',
    severity: 'error',
    member,
    problem,
    impact: `${IMPACT} The waiting files fill the disk.`,
    remedy: [
      ...inspectProcess(member, problem),
      // With tenure.backup, the command is Tenure's own.
      backupOf(facts)
        ? step(`Repair the backup repository. The log of ${member} has pgBackRest's error.`)
        : step(
            `Find the command's error in the logs of PostgreSQL and the daemon on ${member}. Repair the archive, or correct archive_command`,
            editConfig(facts),
          ),
    ],
  };
}

function recoveryCommand(facts: Facts, member: string, problem: string): Finding {
  return {
    id: 'archive.recovery-command',
    severity: 'warning',
    member,
    problem: `${problem}.`,
    impact:
      'Streaming and promotions continue without the command. A standby, rewind or restore that needs the archive may fail.',
    remedy: [
      ...inspectProcess(member, problem),
      step(
        `Find the command's error in PostgreSQL's log on ${member}, or run it there. Repair the archive, or correct the command`,
        editConfig(facts),
      ),
    ],
  };
}

function* checkArchivers(facts: Facts): Results {
  for (const { name, server, stale } of (yield* need(null, facts.status))?.members ?? []) {
    const problems = problemsOf(facts, name, ARCHIVE_COMMAND);
    const hang = problems.find((problem) => problem.startsWith('archive_command '));
    for (const problem of problems)
      if (problem !== hang) yield recoveryCommand(facts, name, problem);
    const archive = server?.archive;
    if (!archive) yield { member: name, reason: stale ?? 'it does not report its archiver' };
    else if (hang !== undefined)
      yield failing(facts, name, `${hang}; files waiting: ${archive.pendingFiles}.`);
    else if (archive.state === 'failing')
      yield failing(
        facts,
        name,
        `The archiver fails ${archive.lastFailedWal === null ? 'or hangs' : `on ${archive.lastFailedWal}`}; files waiting: ${archive.pendingFiles}.`,
      );
    else if ((archive.pendingFiles ?? 0) >= BACKLOG)
      yield {
        id: 'archive.backlog',
        severity: 'warning',
        member: name,
        problem: `${archive.pendingFiles} WAL files wait for the archiver.`,
        impact: 'If this machine is lost, the archive may have a gap.',
        remedy: [
          step(
            'See whether archive_command is slow or hangs',
            psql(facts, name, ['SELECT now(), * FROM pg_stat_archiver']),
          ),
        ],
      };
  }
}

function* checkMember(
  facts: Facts,
  name: string,
  { mode, hasCommand, failed }: ArchiveFacts,
): Results {
  if (failed > 0 && statusOf(facts, name)?.server?.archive?.state !== 'failing')
    yield failing(facts, name, `WAL files that cannot be archived: ${failed}.`);
  if (!mayBePrimary(facts, name) || (mode !== 'off' && hasCommand)) return;
  const hasOwn = (member: string): boolean =>
    diagnosticsOf(facts, member)?.policy.localBackup === true;
  const model = facts.services && !hasOwn(name) && facts.members.find((one) => hasOwn(one.name));
  const own = diagnosticsOf(facts, name);
  const parameter = mode === 'off' ? 'archive_mode' : 'archive_command';
  const overrides = own ? removeOverrides(facts, own, parameter) : [];
  const share = model
    ? unify('tenure.backup', model.name)
    : step(
        `Set the archive settings under postgresql.parameters for all members, and remove them from postgresql.auto.conf of ${name}`,
        editConfig(facts),
      );
  yield {
    id: 'archive.not-configured',
    severity: 'error',
    member: name,
    problem:
      mode === 'off'
        ? 'archive_mode is off, although the cluster archives WAL.'
        : `archive_mode is ${mode}, but archive_command is empty.`,
    impact: `With ${name} as the primary, no WAL is archived. ${IMPACT}`,
    remedy: [
      ...(overrides.length > 0 ? overrides : [share]),
      ...(mode === 'off' ? [restartPending(facts, name)] : []),
    ],
  };
}

function* checkGaps(facts: Facts, all: ReadonlyMap<string, ArchiveFacts>): Results {
  // The remote cluster archives the WAL that a standby cluster replays.
  if (statusOf(facts, leaderOf(facts) ?? '')?.role === 'standby_leader') return;
  const primary = all.get(leaderOf(facts) ?? '');
  if (primary === undefined)
    return yield {
      member: null,
      reason: "archive gaps cannot be found without the primary's timeline history",
    };
  const reports = [...all.values()];
  const archived = mergeRanges(reports.flatMap((report) => report.archived));
  // A timeline's record begins at position 0. Once archiving is on, leftover segments of older timelines are archived too.
  const oldest = archived.find(([, from]) => from === 0)?.[0] ?? Number.POSITIVE_INFINITY;
  // Archiving may have been turned on during the oldest timeline.
  const begin = archived.find(([timeline, from, to]) => timeline === oldest && from < to)?.[1] ?? 0;
  for (const [timeline, from, to] of primary.needed) {
    const known = mergeRanges([...archived, ...restorable(facts, timeline)]);
    const gaps =
      timeline < oldest
        ? []
        : missing([timeline, timeline === oldest ? Math.max(from, begin) : from, to], known);
    if (gaps.length === 0) continue;
    if (reports.some(({ pending }) => pending > 0))
      yield { member: null, reason: `WAL of timeline ${timeline} is still being archived` };
    // Only a timeline's own primary records a range from position 0.
    else if (primary.mode === 'always' || !covers(archived, [timeline, 0, 2]))
      yield {
        member: null,
        reason: `the members have no full record of what was archived on timeline ${timeline}`,
        permanent: true,
      };
    else
      yield {
        id: 'archive.gap',
        severity: 'warning',
        member: null,
        problem: `No member is known to have archived timeline ${timeline} ${gaps.join(' and ')}.`,
        impact: 'A base backup from before the gap cannot be recovered beyond it.',
        remedy: [
          step(
            'Start the former primary if it is down: its daemon archives the WAL that it still has.',
          ),
          step(
            'Otherwise take a new base backup, unless you have one from after the gap',
            baseBackup(facts),
          ),
          step('That leaves the gap. Silence the finding once no backup from before it is needed.'),
        ],
      };
  }
}

/** A lost primary takes its latest records with it, but the repository shows what it archived. No restore needs older WAL. */
function restorable(facts: Facts, timeline: number): WalRange[] {
  const backup = backupOf(facts);
  return [backup, backup?.second].flatMap((one) =>
    (one?.recovery?.windows ?? []).map(
      ({ fromLsn, toLsn }, index): WalRange => [
        timeline,
        index === 0 ? 0 : parseLsn(fromLsn),
        parseLsn(toLsn),
      ],
    ),
  );
}

function missing([timeline, from, to]: WalRange, archived: readonly WalRange[]): string[] {
  const gaps: string[] = [];
  let next = from;
  for (const [, start, end] of [
    ...archived.filter((range) => range[0] === timeline && range[1] < to),
    [timeline, to, to] as const,
  ]) {
    if (start > next) gaps.push(`from ${formatLsn(next)} to ${formatLsn(start)}`);
    next = Math.max(next, end);
  }
  return gaps;
}

function baseBackup(facts: Facts): string {
  if (facts.status.known && facts.status.value.backup) return tenurectl(facts, 'backup create');
  const leader = leaderOf(facts) ?? '';
  const user = diagnosticsOf(facts, leader)?.policy.replicationUser ?? 'postgres';
  return shell(
    'pg_basebackup',
    ...addressOptions(facts, leader),
    '-U',
    user,
    '-Ft',
    '-D',
    'base-backup',
  );
}
