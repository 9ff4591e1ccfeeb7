/** The steps that a verification and a restore share. They only read the repository. */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { walCommand } from '../config/backup.ts';
import { postgresOptions } from '../config/component-options.ts';
import type { Config } from '../config/config.ts';
import { effectiveSettings } from '../config/effective.ts';
import type { Tree } from '../config/merge.ts';
import { controlledSettings } from '../postgres/conf/commandline.ts';
import { parseVersion, type ToolName, Tools } from '../postgres/exec/tools.ts';
import { parseControlData } from '../postgres/wal/controlfile.ts';
import { type Backup, historyFile, type Lineage, readLineage, requireCatalog } from './catalog.ts';
import { type Connect, withIsolatedServer } from './isolated-server.ts';
import type { PgBackRest } from './pgbackrest.ts';
import { chooseBackup, replayBounds, type Target, targetSettings, targetText } from './target.ts';
import { runChild, type Task } from './task.ts';
import { type NewTablespace, scanWal } from './wal-scan.ts';

export const QUERY_MS = 10 * 60_000;

export interface RecoveryPlan {
  readonly config: Config;
  readonly tool: PgBackRest;
  readonly target: Target;
  readonly backup: Backup;
  readonly lineage: Lineage;
  readonly program: (name: ToolName) => string;
}

/** Changes nothing. @param label the only backup to consider */
export async function planRecovery(
  task: Task,
  config: Config,
  tool: PgBackRest,
  target: Target,
  label?: string,
): Promise<RecoveryPlan> {
  const catalog = await requireCatalog(task, tool);
  const backups = catalog.backups.filter((backup) => backup.label === (label ?? backup.label));
  if (backups.length === 0)
    throw new Error(`stanza ${tool.stanza} has no backup ${label ?? 'yet'}`);
  const lineage = await readLineage(task, tool, catalog);
  const backup = chooseBackup(backups, lineage, target, task.clock.wall().getTime());
  const { binDir, binNames } = postgresOptions(config);
  const program = (name: ToolName): string =>
    new Tools(binDir, binNames).find(name, catalog.version);
  const version = parseVersion(
    (await runChild(task, { file: program('postgres'), args: ['--version'] })).stdout,
  );
  if (version !== catalog.version)
    throw new Error(
      `the backup needs PostgreSQL ${catalog.version}, but ${program('postgres')} is version ${version}; set postgresql.bin_dir`,
    );
  return { config, tool, target, backup, lineage, program };
}

/** Tablespaces go below `tablespaces`. Other symbolic links, such as pg_wal, become plain directories. */
export async function restoreFiles(
  task: Task,
  { tool, backup }: RecoveryPlan,
  dataDir: string,
  tablespaces: string,
): Promise<void> {
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  await tool.copy(
    task,
    `restoring backup ${backup.label}`,
    ['restore', '--no-link-all', '--no-delta'],
    {
      set: backup.label,
      type: 'default',
      // Skips pgBackRest's own timeline check. Its recovery settings are not used.
      'target-timeline': 'current',
      'pg1-path': dataDir,
      'tablespace-map-all': tablespaces,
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
  /** Throws unless recovery may write to this location. */
  readonly allowTablespace: (tablespace: NewTablespace) => Promise<void>;
  /** Runs when the server has been promoted. */
  readonly work: (connect: Connect) => Promise<void>;
}

export async function replay(
  task: Task,
  plan: RecoveryPlan,
  { dataDir, folder, dynamic, allowTablespace, work }: Replay,
): Promise<void> {
  const { config, tool, backup, lineage, program } = plan;
  const control = parseControlData(
    (await runChild(task, { file: program('pg_controldata'), args: [dataDir] })).stdout,
  );
  const { target, endLsn } = replayBounds(plan.target, lineage, control.walSegmentSize);
  const { segments, tablespaces } = await scanWal(task, {
    tool,
    dataDir,
    lineage,
    target,
    waldump: program('pg_waldump'),
    folder: join(folder, 'wal'),
    startLsn: backup.startLsn,
    consistentLsn: backup.stopLsn,
    endLsn,
    segmentSize: control.walSegmentSize,
  });
  for (const tablespace of tablespaces) await allowTablespace(tablespace);
  const list = join(folder, 'wal-files');
  await writeFile(
    list,
    [...segments, ...(lineage.timeline > 1 ? [historyFile(lineage)] : [])].join('\n'),
  );
  const get = walCommand([
    'pgbackrest',
    ...tool.arguments(['archive-get', '--no-archive-async'], { 'pg1-path': dataDir }),
  ]);
  const { listen, authentication } = config.postgresql;
  const { parameters } = effectiveSettings(config, dynamic ?? null, {
    allMembersRunTenure: true,
  }).server;
  const identity = { listenAddresses: '', port: listen.port, scope: 'tenure-restore' };
  const settings = {
    ...controlledSettings(parameters, identity, control.required).file,
    ...targetSettings(target),
    recovery_target_timeline: String(lineage.timeline),
    recovery_target_action: 'promote',
    // An exit code above 125 fails the recovery. A lower one would end it early, without an error.
    restore_command: `grep -qxF %f ${walCommand([list])} || exit 1; ${get} %f "%p" || exit 200`,
  };
  let replayed = 0;
  const onLine = (line: string): void => {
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
    port: listen.port,
    settings,
    onLine,
  };
  await withIsolatedServer(task, server, async (connect) => {
    if (target.kind === 'end' && replayed < segments.length)
      throw new Error(
        `recovery stopped in WAL file ${segments[replayed - 1]}, before ${targetText(plan.target)}`,
      );
    await work(connect);
  }).catch((error: unknown) => {
    throw new Error(tool.mask(messageOf(error)));
  });
}
