/** PostgreSQL's own archiver process. */
import { copyFile, rename, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { createEmpty, exists, fileMode, syncFile } from '../../base/files.ts';
import { signalProcess } from '../../base/proc.ts';
import { type ProgressMark, ProgressWatch } from '../../base/progress.ts';
import { type Parts, timeoutsOf } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { Children } from '../process/children.ts';
import { changeMark, marked, markPath } from './wal-files.ts';

const POLL_MS = 100;

/** By itself the archiver looks for work only once a minute, and when a segment is complete. */
export function wakeArchiver(parts: Parts): void {
  const [archiver] = Children.of(parts, parts.postmaster.current())?.ofKind('archiver') ?? [];
  if (archiver !== undefined) signalProcess(archiver, 'SIGHUP');
}

/**
 * Archives a file through a running primary, which is the only way to use an `archive_library`.
 * @param isPrimary whether the same server still runs as the primary
 * @throws PostgresError
 */
export async function archiveThroughServer(
  parts: Parts,
  path: string,
  isPrimary: () => boolean,
): Promise<void> {
  const { clock, places } = parts;
  const name = basename(path);
  const mustBePrimary = (): void => {
    if (!isPrimary()) throw new PostgresError('archive_library works only on a running primary');
  };
  mustBePrimary();
  const temporary = join(places.wal, 'tenure-incoming');
  const ready = markPath(places.wal, name, 'ready');
  // Without this mark no checkpoint removes the file before it is archived.
  await rm(markPath(places.wal, name, 'done'), { force: true });
  await copyFile(path, temporary);
  await syncFile(temporary);
  await rename(temporary, join(places.wal, name));
  await createEmpty(ready, await fileMode(places.dataDir));
  wakeArchiver(parts);
  const watch = new ProgressWatch(clock, timeoutsOf(parts));
  const oldest = async (): Promise<ProgressMark> => (await marked(places.wal, 'ready'))[0] ?? null;
  while (isPrimary() && (await exists(ready))) {
    watch.note(await oldest());
    if (watch.expired() !== null) {
      await changeMark(places.wal, name, 'ready', 'done');
      wakeArchiver(parts);
      throw new PostgresError("archive_library did not archive the file; see PostgreSQL's log");
    }
    await clock.wait(POLL_MS);
  }
  mustBePrimary();
}
