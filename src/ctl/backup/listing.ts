/** The output of `tenurectl backup list`. */

import { type Backup, isClean, requireCatalog } from '../../backup/catalog.ts';
import type { PgBackRest } from '../../backup/pgbackrest.ts';
import type { Coverage } from '../../backup/restore-window.ts';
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
import { type RecoveryFault, windowText } from '../../protocol/backup-status.ts';
import { type Format, printRows } from '../formats.ts';
import type { Terminal } from '../session.ts';

const COLUMNS = [
  ...['Backup', 'Type', 'Finished'].map((title) => ({ title })),
  ...['TL', 'End LSN', 'Database MB', 'Stored MB'].map((title) => ({ title, right: true })),
  ...['Member', 'State', 'Restores until'].map((title) => ({ title })),
];

export interface ListRequest {
  readonly config: Config;
  readonly tool: PgBackRest;
  readonly format: Format;
  /** What only the primary can know. */
  readonly mismatches: readonly RecoveryFault[];
}

export async function printBackups(
  task: Task,
  terminal: Terminal,
  { config, tool, format, mismatches }: ListRequest,
): Promise<void> {
  const catalog = await requireCatalog(task, tool);
  const faults = [...mismatches, ...(await damageFaults(task, tool, catalog.backups))];
  const survey = await surveyArchive(task, config, tool, catalog).catch((error: unknown) => {
    task.signal.throwIfAborted();
    faults.push({
      kind: 'unreadable',
      text: `the WAL archive cannot be read: ${messageOf(error)}`,
    });
    return null;
  });
  const isPretty = format === 'pretty';
  const rows = catalog.backups.map((backup) => {
    const until = isClean(backup) ? survey?.reach.get(backup.label) : undefined;
    const damage = faults.find((fault) => fault.backup?.label === backup.label)?.text;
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
      ...(isPretty ? [] : [damage]),
    ];
  });
  const columns = isPretty ? COLUMNS : [...COLUMNS, { title: 'Damage' }];
  printRows(terminal, format, columns, rows, `Backups: ${tool.stanza}`);
  if (isPretty && survey) terminal.say(windowText(windowsOf(survey)));
  for (const { text } of [...faults, ...(survey ? gapFaults(survey) : [])])
    terminal.warn(`Warning: ${text}`);
}

function stateOf(backup: Backup, survey: Coverage | null): string {
  if (!isClean(backup)) return 'damaged';
  if (survey === null) return 'unknown';
  return survey.reach.has(backup.label) ? 'ok' : 'no WAL';
}
