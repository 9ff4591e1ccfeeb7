/** The steps that a verification and a restore share. They only read the repository. */

import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { release } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import type { Tree } from '../base/objects.ts';
import { walCommand } from '../config/backup.ts';
import { postgresOptions } from '../config/component-options.ts';
import type { Config } from '../config/config.ts';
import { effectiveSettings } from '../config/effective.ts';
import { controlledSettings } from '../postgres/conf/commandline.ts';
import { ownDefaults } from '../postgres/conf/conffile.ts';
import { parseVersion, type ToolName, Tools } from '../postgres/exec/tools.ts';
import { parseControlData } from '../postgres/wal/controlfile.ts';
import { chooseHistory } from './abandoned-histories.ts';
import {
  type Backup,
  type Catalog,
  type Database,
  historyFile,
  type Lineage,
  requireCatalog,
} from './catalog.ts';
import { chooseDatabase, requireBeforeEnd } from './earlier-systems.ts';
import { type Connect, type ServerRequest, withIsolatedServer } from './isolated-server.ts';
import type { PgBackRest } from './pgbackrest.ts';
import { chooseBackup, replayBounds, type Target, targetSettings, targetText } from './target.ts';
import { runChild, type Task } from './task.ts';
import { type LocalWal, type NewTablespace, scanWal } from './wal-scan.ts';

export const QUERY_MS = 10 * 60_000;

export interface RecoveryPlan {
  readonly config: Config;
  readonly tool: PgBackRest;
  readonly target: Target;
  readonly backup: Backup;
  readonly lineage: Lineage;
  readonly program: (name: ToolName) => string;
  /** The backup is from before a `stanza-upgrade`, or the history was abandoned by a restore in place. */
  readonly isEarlier: boolean;
}

export interface RecoveryRequest {
  readonly target: Target;
  /** The only backup to consider. */
  readonly label: string | undefined;
  /** No daemon will run the copy, so its programs need not be those of `bin_dir`. */
  readonly isScratch?: boolean;
}

/** Changes nothing. */
export async function planRecovery(
  task: Task,
  config: Config,
  tool: PgBackRest,
  { target, label, isScratch = false }: RecoveryRequest,
): Promise<RecoveryPlan> {
  const catalog = await requireCatalog(task, tool);
  const { database, lineage, backup, isEarlier } = await chooseRecovery(task, tool, catalog, {
    target,
    label,
  });
  const { version } = database;
  const program = await findPrograms(task, config, version, isScratch).catch((error: unknown) => {
    task.signal.throwIfAborted();
    const remedy =
      isScratch && isEarlier
        ? `install it on ${config.name}`
        : `set postgresql.bin_dir to the programs of PostgreSQL ${version}, such as /usr/lib/postgresql/${version}/bin`;
    throw new Error(`the backup needs PostgreSQL ${version}, but ${messageOf(error)}; ${remedy}`);
  });
  return { config, tool, target, backup, lineage, program, isEarlier };
}

/** The part of the plan that needs no PostgreSQL. */
export async function chooseRecovery(
  task: Task,
  tool: PgBackRest,
  catalog: Catalog,
  { target, label }: RecoveryRequest,
): Promise<
  Pick<RecoveryPlan, 'lineage' | 'backup' | 'isEarlier'> & { readonly database: Database }
> {
  const system = chooseDatabase(catalog, tool.stanza, target, label);
  const { database, lineage } = await chooseHistory(task, tool, system, target, label);
  const backups = database.backups.filter((backup) => backup.label === (label ?? backup.label));
  const backup = chooseBackup(backups, lineage, target, task.clock.wall().getTime());
  const isEarlier = database !== catalog;
  if (isEarlier) await requireBeforeEnd(task, tool, database, target);
  return { database, lineage, backup, isEarlier };
}

export async function findPrograms(
  task: Task,
  config: Config,
  version: number,
  isScratch: boolean,
): Promise<RecoveryPlan['program']> {
  const { binDir, binNames, stateDir } = postgresOptions(config);
  const check = async (tools: Tools): Promise<RecoveryPlan['program']> => {
    const file = tools.find('postgres', version);
    const found = parseVersion((await runChild(task, { file, args: ['--version'] })).stdout);
    if (found !== version) throw new Error(`${file} is version ${found}`);
    return (name) => tools.find(name, version);
  };
  return await check(new Tools(binDir, binNames, stateDir)).catch((error: unknown) =>
    // A member that joined after an upgrade has no record of the earlier programs.
    isScratch ? check(new Tools()).catch(() => Promise.reject(error)) : Promise.reject(error),
  );
}

/**
 * Symbolic links other than tablespaces, such as pg_wal, become plain directories.
 * @param tablespaces the directory below which they go, or the directory of each, by oid
 */
export async function restoreFiles(
  task: Task,
  { tool, backup }: RecoveryPlan,
  dataDir: string,
  tablespaces: string | Readonly<Record<string, string>>,
  delta = false,
): Promise<void> {
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  const mapping =
    typeof tablespaces === 'string'
      ? [`--tablespace-map-all=${tablespaces}`]
      : Object.entries(tablespaces).map(([oid, path]) => `--tablespace-map=${oid}=${path}`);
  await tool.copy(
    task,
    `restoring backup ${backup.label}`,
    ['restore', '--no-link-all', delta ? '--delta' : '--no-delta', ...mapping],
    {
      set: backup.label,
      type: 'default',
      // Skips pgBackRest's own timeline check. Its recovery settings are not used.
      'target-timeline': 'current',
      'pg1-path': dataDir,
    },
  );
  // It lists the original locations, and PostgreSQL would link to them again.
  await rm(join(dataDir, 'tablespace_map'), { force: true });
}

export interface Replay {
  readonly dataDir: string;
  /** For temporary files. */
  readonly folder: string;
  /** The dynamic configuration to recover with; default: bootstrap.dcs. */
  readonly dynamic?: Tree;
  readonly overrides?: ServerRequest['overrides'];
  readonly local?: LocalWal;
  /** The source's superuser may have another name than that of the configuration. */
  readonly createsSuperuser?: boolean;
  /** Throws unless recovery may write to this location. */
  readonly allowTablespace: (tablespace: NewTablespace) => Promise<void>;
  /** Runs when the server has been promoted. */
  readonly work: (connect: Connect) => Promise<void>;
}

/** @returns when the last replayed transaction ended, as PostgreSQL logs it. Null: there was none after the backup. */
export async function replay(task: Task, plan: RecoveryPlan, how: Replay): Promise<string | null> {
  const { dataDir, folder, dynamic, overrides, local, createsSuperuser = false } = how;
  const { config, tool, backup, lineage, program } = plan;
  const control = parseControlData(
    (await runChild(task, { file: program('pg_controldata'), args: [dataDir] })).stdout,
  );
  const { target, segments, tablespaces } = await scanWal(task, {
    ...replayBounds(plan.target, lineage, control.walSegmentSize),
    ...(local && { local, endLsn: local.endLsn }),
    isClosed: plan.isEarlier,
    tool,
    dataDir,
    lineage,
    waldump: program('pg_waldump'),
    folder: join(folder, 'wal'),
    startLsn: backup.startLsn,
    consistentLsn: backup.stopLsn,
    segmentSize: control.walSegmentSize,
  });
  if (plan.target.kind === 'time' && target.kind === 'end')
    task.warn?.(
      `the archive of this PostgreSQL version has no transaction after ${targetText(plan.target)}, so all of it is replayed`,
    );
  for (const tablespace of tablespaces) await how.allowTablespace(tablespace);
  const list = join(folder, 'wal-files');
  await writeFile(
    list,
    [...segments, ...(lineage.timeline > 1 ? [historyFile(lineage)] : [])].join('\n'),
  );
  const { listen, authentication } = config.postgresql;
  const { parameters } = effectiveSettings(config, dynamic ?? null, {
    allMembersRunTenure: true,
  }).server;
  const identity = { listenAddresses: '', port: listen.port, scope: 'tenure-restore' };
  const version = Number(await readFile(join(dataDir, 'PG_VERSION'), 'utf8'));
  const settings = {
    ...(parameters.recovery_init_sync_method !== 'fsync' &&
      ownDefaults(version, release(), 'primary')),
    ...controlledSettings(parameters, identity, control.required).file,
    ...targetSettings(target),
    recovery_target_timeline: String(lineage.timeline),
    recovery_target_action: 'promote',
    restore_command: restoreCommand(tool, list, how),
  };
  let replayed = 0;
  let lastTransaction: string | null = null;
  const onLine = (line: string): void => {
    lastTransaction =
      /last completed transaction was at log time (.*)/.exec(line)?.[1] ?? lastTransaction;
    const name = /restored log file "(\w{24})"/.exec(line)?.[1];
    if (name === undefined) return;
    replayed = Math.max(replayed, segments.indexOf(name) + 1);
    task.progress('replaying WAL', Math.floor((100 * replayed) / segments.length));
  };
  task.progress('replaying WAL');
  const server = {
    postgres: program('postgres'),
    dataDir,
    superuser: authentication.superuser.username,
    createsSuperuser,
    port: listen.port,
    settings,
    overrides,
    onLine,
  };
  await withIsolatedServer(task, server, async (connect) => {
    if (target.kind === 'end' && replayed < segments.length)
      throw new Error(
        `recovery stopped in WAL file ${segments[replayed - 1]}, before ${targetText(plan.target)}`,
      );
    await how.work(connect);
  }).catch((error: unknown) => {
    throw new Error(tool.mask(messageOf(error)));
  });
  return lastTransaction;
}

/**
 * An exit code above 125 fails the recovery. A lower one would end it early, without an error.
 * @param list the file with the names that recovery may read
 */
function restoreCommand(tool: PgBackRest, list: string, { dataDir, local }: Replay): string {
  const get = walCommand([
    'pgbackrest',
    ...tool.arguments(['archive-get', '--no-archive-async'], { 'pg1-path': dataDir }),
  ]);
  const own = local && `${walCommand([local.folder])}/%f`;
  const copy = own ? `test -f ${own} && cp ${own} "%p" || ` : '';
  return `grep -qxF %f ${walCommand([list])} || exit 1; ${copy}${get} %f "%p" || exit 200`;
}
