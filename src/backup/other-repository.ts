/** A restore reads one repository. After an outage of that one, only the other has the last commits. */
import { within } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { repoOf } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import { formatLsn } from '../core/model/lsn.ts';
import { withIoTimeout, withTool } from './access-check.ts';
import { type Catalog, requireCatalog } from './catalog.ts';
import type { PgBackRest } from './pgbackrest.ts';
import type { Point } from './restore-window.ts';
import { isoSeconds, surveyArchive } from './survey.ts';
import type { Task } from './task.ts';

/** The other repository may be what was lost, and must not delay the restore for long. */
const IO_TIMEOUT_SECONDS = 10;
const CATALOG_MS = 30_000;

interface Reach {
  readonly catalog: Catalog;
  /** The end of the newest restore window. */
  readonly end: Point | undefined;
}

/** @throws Error the repository does not answer in time, or lacks the stanza */
export function withOtherRepository<T>(
  task: Task,
  config: Config,
  stanza: string,
  work: (catalog: Catalog, tool: PgBackRest) => Promise<T>,
): Promise<T> {
  return withTool(withIoTimeout(config, IO_TIMEOUT_SECONDS), async (any) => {
    const tool = any.withStanza(stanza);
    const stop = new AbortController();
    const signal = AbortSignal.any([task.signal, stop.signal]);
    const reading = requireCatalog({ ...task, signal }, tool);
    const catalog = await within(task.clock, CATALOG_MS, 'pgbackrest info', reading).finally(() =>
      stop.abort(),
    );
    return await work(catalog, tool);
  });
}

function reachesFurther(other: Reach, used: Reach): boolean {
  const lastBackupAt = ({ catalog }: Reach): number => catalog.backups.at(-1)?.at ?? 0;
  const lastSegment = ({ catalog }: Reach): string => catalog.archive?.lastSegment ?? '';
  // One of them has missed a major upgrade or its rollback.
  if (other.catalog.systemIdentifier !== used.catalog.systemIdentifier)
    return lastBackupAt(other) > lastBackupAt(used);
  if (lastSegment(other) !== lastSegment(used)) return lastSegment(other) > lastSegment(used);
  // The archives end alike, but one may have a gap.
  return (other.end?.lsn ?? 0) > (used.end?.lsn ?? 0);
}

/**
 * @param used the repository that is restored, with the stanza of the source
 * @param choice the options that restore the other one instead
 * @returns a sentence for the plan. Null: the other repository has nothing more.
 */
export async function otherRepositoryWarning(
  task: Task,
  used: { readonly config: Config; readonly tool: PgBackRest },
  other: Config,
  choice: string,
): Promise<string | null> {
  const reachOf = async (config: Config, catalog: Catalog, tool: PgBackRest): Promise<Reach> => ({
    catalog,
    end: (await surveyArchive(task, config, tool, catalog)).windows.at(-1)?.to,
  });
  const name = `repository ${repoOf(other)}`;
  try {
    const theirs = await withOtherRepository(task, other, used.tool.stanza, (catalog, tool) =>
      reachOf(other, catalog, tool),
    );
    const ours = await reachOf(used.config, await requireCatalog(task, used.tool), used.tool);
    if (!reachesFurther(theirs, ours)) return null;
    return theirs.end === undefined
      ? `${name} has later WAL than this one, up to ${theirs.catalog.archive?.lastSegment}, but no backup that leads to it`
      : `${name} reaches further than this one: it restores until ${isoSeconds(theirs.end.at)} (${formatLsn(theirs.end.lsn)}). To restore it instead, use ${choice}`;
  } catch (error) {
    task.signal.throwIfAborted();
    return `${name} may have later commits, but could not be compared with this one (${messageOf(error)}). To restore it instead, use ${choice}`;
  }
}
