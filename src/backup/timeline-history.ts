/** PostgreSQL archives a history file once, at the promotion, so a stanza that came into use later lacks it. */
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { historyName } from '../postgres/wal/history.ts';
import { type Catalog, readArchivedHistory } from './catalog.ts';
import { type PgBackRest, PUSH_NOW } from './pgbackrest.ts';
import type { Task } from './task.ts';

/**
 * Archives the history file of the newest backup's timeline, unless the repository has it.
 * @throws Error the file is still missing
 */
export async function ensureHistory(
  task: Task,
  tool: PgBackRest,
  catalog: Catalog,
  dataDir: string,
): Promise<void> {
  const backup = catalog.backups.at(-1);
  // An archive without any WAL needs a new backup, which an error here would prevent.
  if (backup === undefined || catalog.archive === null) return;
  const name = historyName(backup.timeline);
  const read = (): Promise<unknown> => readArchivedHistory(task, tool, catalog, backup.timeline);
  if ((await read().catch(() => null)) !== null) return;
  try {
    await tool.run(task, [...PUSH_NOW, join(dataDir, 'pg_wal', name)], {
      'pg1-path': dataDir,
    });
    await read();
  } catch (error) {
    throw new Error(
      `backup ${backup.label} needs ${name} in the repository, and archiving it failed: ${messageOf(error)}`,
    );
  }
}
