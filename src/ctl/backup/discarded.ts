/** `tenurectl backup restore-discarded`: chooses the kept WAL, and says how to read it. */
import { userInfo } from 'node:os';
import { type DiscardedCopy, NoBackup, serveDiscarded } from '../../backup/discarded-copy.ts';
import type { PgBackRest } from '../../backup/pgbackrest.ts';
import type { Task } from '../../backup/task.ts';
import { commitsText, discardedText } from '../../base/discarded-text.ts';
import { shellLine } from '../../base/shell.ts';
import { asUser, sudo } from '../../base/system-commands.ts';
import { postgresOptions } from '../../config/component-options.ts';
import type { Config } from '../../config/config.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import { rangeOf, timelineOf } from '../../postgres/archive/wal-files.ts';
import { type DiscardedRecord, folderOf, readRecords } from '../../postgres/discarded/record.ts';
import { Tools } from '../../postgres/exec/tools.ts';
import type { Terminal } from '../../procedures/terminal.ts';

const GUIDE = 'docs/recovery/discarded-commits.md';

export interface DiscardedCommand {
  readonly config: Config;
  readonly id: string | undefined;
  readonly label: string | undefined;
  readonly withTool: (work: (tool: PgBackRest, config: Config) => Promise<void>) => Promise<void>;
  readonly onRestored: (label: string) => Promise<void>;
}

export async function restoreDiscarded(
  task: Task,
  terminal: Terminal,
  { config, id, label, withTool, onRestored }: DiscardedCommand,
): Promise<void> {
  const record = await chooseRecord(terminal, config, id);
  const { title, tables, detail } = discardedText(config.name, record);
  if (record.keptCommits === 0) throw new Error(`${title} ${detail}`);
  terminal.say([title, ...tables.map((line) => `  ${line}`)].join('\n'));
  if (record.keptCommits < record.commits)
    task.warn?.(`the WAL of only the first ${record.keptCommits} is kept: ${record.problem}`);
  const onReady = async (copy: DiscardedCopy): Promise<void> => {
    await onRestored(copy.label);
    terminal.say(readyText(config, copy.socketDir, copy.commits));
  };
  try {
    if (config.tenure.backup === undefined) throw new NoBackup('this cluster has no backups');
    await withTool((tool, own) =>
      serveDiscarded(task, { config: own, tool, record, label, onReady }),
    );
  } catch (error) {
    if (!(error instanceof NoBackup)) throw error;
    terminal.say(withoutBackup(config, record));
    throw new Error(`cannot restore the rows: ${error.message}`);
  }
  const folder = folderOf(config.tenure.state_dir, record.id);
  terminal.say(
    `The copy is deleted. If you no longer need the kept WAL, run: ${sudo(shellLine(['rm', '-r', folder]))}`,
  );
}

async function chooseRecord(
  terminal: Terminal,
  config: Config,
  id: string | undefined,
): Promise<DiscardedRecord> {
  const records = await readRecords(config.tenure.state_dir);
  const [record, other] = records.filter((one) => one.id === (id ?? one.id));
  if (record !== undefined && other === undefined) return record;
  if (records.length === 0)
    throw new Error(
      `${config.name} keeps no WAL of discarded commits; run this on the member that tenurectl why names`,
    );
  for (const one of records) terminal.say(`${one.id}: ${discardedText(config.name, one).title}`);
  const fault = id === undefined ? 'there are several forks' : `there is no ${JSON.stringify(id)}`;
  throw new Error(`${fault} on ${config.name}; give one of the ids above`);
}

function readyText({ postgresql }: Config, socketDir: string, commits: number): string {
  const psql = shellLine([
    ...[...asUser(userInfo().username), 'psql', '-h', socketDir],
    ...['-p', String(postgresql.listen.port), '-U', postgresql.authentication.superuser.username],
    postgresql.database,
  ]);
  return [
    `Success: a separate server has the data with ${commitsText(commits)} that the cluster lacks.`,
    'To query it, run this in another terminal:',
    `  ${psql}`,
    'In each database, this finds the rows that those commits inserted or updated:',
    '  SELECT * FROM my_table WHERE xmin IN (SELECT xid FROM tenure_discarded.commits)',
    'Press Ctrl-C here to stop that server and delete its data.',
  ].join('\n');
}

/** One command for each timeline, because pg_waldump does not follow timeline switches. */
function withoutBackup(config: Config, { id, wal }: DiscardedRecord): string {
  const { binDir, binNames, stateDir } = postgresOptions(config);
  const waldump = new Tools(binDir, binNames, stateDir).find('pg_waldump', wal.version);
  const folder = folderOf(stateDir, id);
  const commands = [...Map.groupBy(wal.segments, timelineOf)].map(([timeline, names]) => {
    const ranges = names.map((name) => rangeOf(name, wal.segmentSize));
    const from = Math.max(wal.forkLsn, ranges[0]?.[1] ?? 0);
    const to = Math.min(wal.endLsn, ranges.at(-1)?.[2] ?? 0);
    const range = ['-t', String(timeline), '-s', formatLsn(from), '-e', formatLsn(to)];
    return `  ${shellLine([...asUser(userInfo().username), waldump, '-p', folder, ...range])}`;
  });
  return [
    'WAL yields rows only when it is replayed on a physical backup from before the fork.',
    'Without one, this lists each change with its transaction and its table file, and the time of each commit:',
    ...commands,
    `For a backup that Tenure did not take, see ${GUIDE}.`,
  ].join('\n');
}
