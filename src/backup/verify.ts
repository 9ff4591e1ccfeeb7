/** Checks the repository, restores a backup into a scratch directory, replays the archive and checks the pages. */

import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { removeTree } from '../base/remove-tree.ts';
import { backupFolder, stanzaOf } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import type { Copy } from '../scan/copy.ts';
import {
  type Backup,
  damageText,
  describeDamage,
  readLineage,
  requireCatalog,
  someOf,
} from './catalog.ts';
import { checkChecksums, checkLengths, checkRelations, type Damage } from './page-check.ts';
import { PgBackRest, sectionOf } from './pgbackrest.ts';
import { planRecovery, type RecoveryPlan, replay, restoreFiles } from './recover.ts';
import {
  type Report,
  readAllFiles,
  recordFindings,
  reportOn,
  withReport,
} from './repository-check.ts';
import { gapText, isInHistory } from './restore-window.ts';
import { requireRoom, watchRoom } from './room.ts';
import { surveyArchive } from './survey.ts';
import type { Task } from './task.ts';

const ROOM_REMEDY = 'set tenure.backup.verify_dir';
const FAULT_LENGTH = 180;

function scratchFolder(config: Config): string {
  const parent = sectionOf(config).verify_dir ?? backupFolder(config);
  return join(parent, `verify${config.backupRepo ?? ''}-${stanzaOf(config)}-${config.name}`);
}

export async function removeScratch(config: Config): Promise<void> {
  await removeTree(scratchFolder(config));
}

/**
 * @param label checks only what this backup needs. Absent: the newest backup, and the whole repository.
 * @param members the running members, with which the lengths of the restored files are compared
 * @throws Error with everything that was found
 */
export async function verifyBackup(
  task: Task,
  config: Config,
  label: string | undefined,
  members: () => readonly Copy[],
): Promise<Pick<RecoveryPlan, 'backup' | 'isEarlier'>> {
  const folder = scratchFolder(config);
  await removeScratch(config);
  try {
    // Not the live configuration: a restore empties the spool of asynchronous archiving.
    const tool = await PgBackRest.open(config, folder);
    const plan = await planRecovery(task, config, tool, {
      target: { kind: 'end' },
      label: label ?? (await newestLabel(task, tool)),
      isScratch: true,
    });
    const { backup } = plan;
    const { faults, isRestorable } =
      label === undefined ? await checkRepository(task, plan) : { faults: [], isRestorable: true };
    const own = backup.hasPageErrors ? await describeDamage(task, tool, backup) : null;
    const fault =
      own ??
      (isRestorable ? await testRestore(task, plan, folder, members).catch(messageOf) : null);
    task.signal.throwIfAborted();
    if (fault !== null || !isRestorable) throw new Error([fault ?? [], faults].flat().join('; '));
    if (faults.length > 0)
      throw new Error(`backup ${backup.label} restores, but ${faults.join('; ')}`);
    return plan;
  } finally {
    await removeScratch(config);
  }
}

/** Damaged or not: a restore would pass over a damaged backup, but a verification must report it. */
async function newestLabel(task: Task, tool: PgBackRest): Promise<string | undefined> {
  const catalog = await requireCatalog(task, tool);
  if (catalog.backups.length === 0) return undefined;
  const lineage = await readLineage(task, tool, catalog);
  return catalog.backups.findLast((backup) => isInHistory(backup, lineage))?.label;
}

/** `faults` has the newest first. `isRestorable`: none of them affects the plan's backup. */
async function checkRepository(
  task: Task,
  { config, tool, backup: chosen }: RecoveryPlan,
): Promise<{ readonly faults: readonly string[]; readonly isRestorable: boolean }> {
  const catalog = await requireCatalog(task, tool);
  const report = await readAllFiles(task, tool, catalog.archive?.id);
  for (const { backups, archive } of catalog.earlier)
    await recordAll(task, tool, backups, reportOn(report, archive?.id));
  const backups = await recordAll(task, tool, catalog.backups, report);
  const { gaps } = await surveyArchive(task, config, tool, { ...catalog, backups });
  const damaged = backups.filter(({ label }) => report.backups.has(label));
  const faults = [
    ...damaged.map((backup) => damageText(backup, String(backup.damage))).reverse(),
    ...gaps.map(gapText).reverse(),
    ...(report.other === null ? [] : [`pgbackrest verify reports: ${report.other}`]),
  ];
  const unused = [...report.backups.keys(), ...report.segments];
  if (faults.length === 0 && unused.length > 0)
    task.warn?.(`damaged, but not needed to restore this cluster: ${someOf(unused)}`);
  const isRestorable =
    !damaged.some(({ label }) => label === chosen.label) &&
    gaps.every(({ last }) => last < chosen.firstSegment);
  return { faults, isRestorable };
}

/** Returns what is wrong with the restored pages, or null. */
async function testRestore(
  outer: Task,
  plan: RecoveryPlan,
  folder: string,
  members: () => readonly Copy[],
): Promise<string | null> {
  const { backup, config, tool } = plan;
  const dataDir = join(folder, 'data');
  const stop = new AbortController();
  const task = { ...outer, signal: AbortSignal.any([outer.signal, stop.signal]) };
  let damage: Damage = new Map();
  let lost: Damage = new Map();
  try {
    const live = { dataDir: config.postgresql.data_dir, stateDir: config.tenure.state_dir };
    await requireRoom(folder, backup.databaseBytes, ROOM_REMEDY, live);
    watchRoom(task, folder, ROOM_REMEDY, live).catch((error: unknown) => stop.abort(error));
    await restoreFiles(task, plan, dataDir, join(folder, 'tablespaces'));
    await replay(task, plan, {
      dataDir,
      folder,
      // The copy is thrown away.
      overrides: { fsync: 'off' },
      allowTablespace: async ({ location }) => {
        throw new Error(
          `a tablespace was created in ${location} after backup ${backup.label} began, and replaying that would overwrite the live one; take a new backup`,
        );
      },
      work: async (connect) => {
        const first = config.postgresql.database;
        damage = await checkRelations(task, connect, first);
        const copy = { dataDir, first, timeline: plan.lineage.timeline, members: members() };
        lost = await checkLengths(task, connect, copy).catch((error: unknown) => {
          // What amcheck has found may be the reason, and must be reported.
          if (damage.size === 0) throw error;
          return lost;
        });
      },
    });
    // The server's report comes last and wins, because it names the relation.
    damage = new Map([...lost, ...(await checkChecksums(task, plan, dataDir)), ...damage]);
  } finally {
    stop.abort();
  }
  const places = [...damage].map(([file, fault]) => `${file} (${fault.slice(0, FAULT_LENGTH)})`);
  const found = places.length === 0 ? null : someOf(places, 2).replaceAll(/\p{Cc}/gu, ' ');
  const verifiedAt = found === null ? outer.clock.wall().getTime() : backup.verifiedAt;
  await record(outer, tool, backup, { ...backup, damage: found, verifiedAt });
  return found && damageText(backup, found);
}

/** Returns the backups with the report's findings. */
async function recordAll(
  task: Task,
  tool: PgBackRest,
  before: readonly Backup[],
  report: Report,
): Promise<Backup[]> {
  const backups = withReport(before, report);
  for (const [index, backup] of backups.entries())
    await record(task, tool, before[index] ?? backup, backup);
  return backups;
}

/** A repository that cannot be written must not hide the result. */
async function record(task: Task, tool: PgBackRest, before: Backup, after: Backup): Promise<void> {
  await recordFindings(task, tool, before, after).catch((error: unknown) =>
    task.warn?.(`cannot record the state of backup ${before.label}: ${messageOf(error)}`),
  );
}
