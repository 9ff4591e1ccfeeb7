/** Reads the repository's listings, and reports the restore windows and what limits them. */

import type { Config } from '../config/config.ts';
import { formatLsn } from '../core/model/lsn.ts';
import type { RecoveryFault, RecoveryStatus } from '../protocol/backup-status.ts';
import { listSegments, type Segments } from './archive-listing.ts';
import {
  type Backup,
  type Database,
  damageText,
  isClean,
  pageErrorsText,
  readLineage,
  readPageErrors,
} from './catalog.ts';
import { optionOf, type PgBackRest, sectionOf } from './pgbackrest.ts';
import { hasDamagedFiles } from './repository-check.ts';
import { type Coverage, coverageOf, gapText } from './restore-window.ts';
import type { Task } from './task.ts';

/** How long parallel archiving may leave a segment behind. */
const OVERTAKING_MS = 60_000;
const DATA_FILE = /\b(?:base|global|pg_tblspc)\/[\w./]*\w/g;

export interface Survey extends Coverage {
  readonly segments: Segments;
}

/** @param known the archive's segments, if the caller has listed them */
export async function surveyArchive(
  task: Task,
  config: Config,
  tool: PgBackRest,
  catalog: Database,
  known?: Segments,
): Promise<Survey> {
  const { backups, archive } = catalog;
  if (archive === null || backups.length === 0) {
    const gaps = backups
      .slice(-1)
      .map((one) => ({ first: one.firstSegment, last: one.lastSegment, isDamaged: false }));
    return { windows: [], gaps, reach: new Map(), isComplete: false, segments: new Map() };
  }
  const segments = known ?? (await listSegments(task, tool, archive.id));
  const option = (name: string): string | undefined => optionOf(sectionOf(config), name);
  const now = task.clock.wall().getTime();
  const coverage = coverageOf({
    backups,
    segments,
    lineage: await readLineage(task, tool, catalog),
    expiresWal: option('repo1-retention-archive') !== undefined,
    settledAt: option('archive-async') === 'y' ? now - OVERTAKING_MS : Number.POSITIVE_INFINITY,
  });
  return { ...coverage, segments };
}

export const isoSeconds = (at: number): string => new Date(at).toISOString().replace('.000', '');

export function windowsOf({ windows }: Coverage): RecoveryStatus['windows'] {
  return windows.map(({ from, to }) => ({
    from: isoSeconds(from.at),
    to: isoSeconds(to.at),
    fromLsn: formatLsn(from.lsn),
    toLsn: formatLsn(to.lsn),
  }));
}

export function gapFaults({ gaps }: Coverage): RecoveryFault[] {
  return gaps.map((gap) => ({ kind: 'wal-gap', text: gapText(gap) }));
}

/** @param limit how many of the newest to report; each may cost a run of pgBackRest */
export async function damageFaults(
  task: Task,
  tool: PgBackRest,
  backups: readonly Backup[],
  limit: number = backups.length,
): Promise<RecoveryFault[]> {
  const faults: RecoveryFault[] = [];
  for (const backup of backups.filter((one) => !isClean(one)).slice(-limit)) {
    const { label, member, hasPageErrors } = backup;
    const flagged = hasPageErrors ? await readPageErrors(task, tool, label) : null;
    const what = flagged ? pageErrorsText(flagged) : String(backup.damage);
    const files = [...new Set(flagged ?? what.match(DATA_FILE))].slice(0, 3);
    faults.push({
      kind: !flagged && hasDamagedFiles(backup) ? 'damaged-repository' : 'damaged-backup',
      text: damageText(backup, what),
      backup: { label, member, files },
    });
  }
  return faults;
}
