/** The output of `tenurectl backup list`. */

import { historiesOf } from '../../backup/abandoned-histories.ts';
import { type Backup, type Database, isClean, requireCatalog } from '../../backup/catalog.ts';
import { lastRestoreOf } from '../../backup/last-restored.ts';
import { withMissingBackups } from '../../backup/missing-backups.ts';
import type { PgBackRest } from '../../backup/pgbackrest.ts';
import type { Coverage } from '../../backup/restore-window.ts';
import type { Restore, State } from '../../backup/state.ts';
import {
  damageFaults,
  gapFaults,
  isoSeconds,
  surveyArchive,
  windowsOf,
} from '../../backup/survey.ts';
import type { Task } from '../../backup/task.ts';
import { messageOf } from '../../base/errors.ts';
import type { Config } from '../../config/config.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import { type RecoveryFault, windowText } from '../../protocol/backup-status.ts';
import { type Format, printRows } from '../formats.ts';

const COLUMNS = [
  ...['Backup', 'Type', 'Finished'].map((title) => ({ title })),
  ...['TL', 'End LSN', 'Database MB', 'Stored MB'].map((title) => ({ title, right: true })),
  ...['Member', 'State', 'Restores until'].map((title) => ({ title })),
];

export interface ListRequest {
  readonly config: Config;
  readonly tool: PgBackRest;
  readonly format: Format;
  /** It has the faults that only the primary can detect, and the latest restores. */
  readonly state: State | null;
}

interface Section {
  readonly database: Database;
  readonly survey: Coverage | null;
  /** The histories that a restore in place has abandoned, newest first. */
  readonly abandoned?: readonly (Coverage & { readonly until: number })[];
  readonly faults: readonly RecoveryFault[];
}

export async function printBackups(
  task: Task,
  terminal: Terminal,
  request: ListRequest,
): Promise<void> {
  const { tool, format, state } = request;
  const mismatches = state?.recovery?.faults.filter(({ kind }) => kind === 'mismatch') ?? [];
  const catalog = await withMissingBackups(task, tool, await requireCatalog(task, tool));
  const sections: Section[] = [];
  for (const database of [...catalog.earlier.filter(({ backups }) => backups.length > 0), catalog])
    sections.push(await examine(task, request, database));
  const isPretty = format === 'pretty';
  const hasVersion = !isPretty || sections.length > 1;
  const columns = [
    ...COLUMNS,
    ...(isPretty ? [] : [{ title: 'Damage' }]),
    ...(hasVersion ? [{ title: 'PostgreSQL', right: true }] : []),
    { title: 'Last restored' },
    ...(isPretty ? [] : [{ title: 'Restored by' }]),
  ];
  const rows = sections.flatMap(({ database, survey, abandoned = [], faults }) =>
    database.backups.map((backup) => [
      ...cellsOf(
        backup,
        [survey, ...abandoned].find((one) => one?.reach.has(backup.label)) ?? survey,
      ),
      ...(isPretty ? [] : [faults.find((fault) => fault.backup?.label === backup.label)?.text]),
      ...(hasVersion ? [database.version] : []),
      ...restoreCells(lastRestoreOf(backup, state), isPretty),
    ]),
  );
  printRows(terminal, format, columns, rows, `Backups: ${tool.stanza}`);
  for (const { text } of mismatches) terminal.warn(`Warning: ${text}`);
  for (const { database, survey, abandoned = [], faults } of sections) {
    const earlier = database === catalog ? '' : ` (earlier, on PostgreSQL ${database.version})`;
    for (const one of abandoned.toReversed())
      if (isPretty && one.windows.length > 0)
        terminal.say(
          windowText(windowsOf(one), `Restore window (abandoned at ${isoSeconds(one.until)})`),
        );
    if (isPretty && survey) terminal.say(windowText(windowsOf(survey), `Restore window${earlier}`));
    for (const { text } of faults) terminal.warn(`Warning${earlier}: ${text}`);
  }
}

async function examine(
  task: Task,
  { config, tool }: ListRequest,
  database: Database,
): Promise<Section> {
  const faults = await damageFaults(task, tool, database.backups);
  try {
    const survey = await surveyArchive(task, config, tool, database);
    const abandoned = [];
    for await (const { database: history, until } of survey.segments.size > 0
      ? historiesOf(task, tool, database)
      : [])
      if (until !== null)
        abandoned.push({
          ...(await surveyArchive(task, config, tool, history, survey.segments)),
          until,
        });
    return { database, survey, abandoned, faults: [...faults, ...gapFaults(survey)] };
  } catch (error) {
    task.signal.throwIfAborted();
    const text = `the WAL archive cannot be read: ${messageOf(error)}`;
    return { database, survey: null, faults: [...faults, { kind: 'unreadable', text }] };
  }
}

function cellsOf(backup: Backup, survey: Coverage | null): (string | number | undefined)[] {
  const until = isClean(backup) ? survey?.reach.get(backup.label) : undefined;
  return [
    backup.label,
    backup.type,
    isoSeconds(backup.at),
    backup.timeline,
    formatLsn(backup.stopLsn),
    Math.ceil(backup.databaseBytes / 1024 ** 2),
    Math.ceil(backup.repositoryBytes / 1024 ** 2),
    backup.member ?? undefined,
    stateOf(backup, survey),
    until && isoSeconds(until.at),
  ];
}

function restoreCells(restore: Restore | undefined, isPretty: boolean): (string | undefined)[] {
  const at = restore && isoSeconds(restore.at);
  return isPretty ? [restore && `${at} (${restore.by})`] : [at, restore?.by];
}

function stateOf(backup: Backup, survey: Coverage | null): string {
  if (!isClean(backup)) return 'damaged';
  if (survey === null) return 'unknown';
  return survey.reach.has(backup.label) ? 'ok' : 'no WAL';
}
