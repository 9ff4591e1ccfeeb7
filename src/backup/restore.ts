/** Restores a cluster's backup into the empty data directory of a new cluster's first member. */

import { chmod, mkdir, readdir, rename, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { exists, isMissing, syncFolder } from '../base/files.ts';
import type { Tree } from '../base/objects.ts';
import { removeTree } from '../base/remove-tree.ts';
import { postgresOptions } from '../config/component-options.ts';
import type { Config } from '../config/config.ts';
import { formatLsn } from '../core/model/lsn.ts';
import { restoreCopies } from '../postgres/conf/files.ts';
import { createRoles, samplePasswordRefusal, setSuperuser } from '../postgres/sql/roles.ts';
import { readControlHeader } from '../postgres/wal/controlfile.ts';
import { localTimelines } from '../postgres/wal/history.ts';
import { describeDamage, readCatalog } from './catalog.ts';
import { type Adaptation, type Detached, detachFiles } from './detach.ts';
import { detachDatabases } from './detach-databases.ts';
import { localPlaces } from './local-server.ts';
import type { PgBackRest } from './pgbackrest.ts';
import { describePrepared } from './prepared-transactions.ts';
import { planRecovery, QUERY_MS, replay, restoreFiles } from './recover.ts';
import { missingFiles, outwardKeys } from './restore-checks.ts';
import { RestoreReport } from './restore-report.ts';
import { editHistory, withTrueParent } from './restored-history.ts';
import { type Target, targetText } from './target.ts';
import type { Task } from './task.ts';

/**
 * The folder in which the copy is made. It is inside the data directory, which may be a mount point. No daemon can
 * start an unfinished restore from there.
 */
export const UNFINISHED = 'unfinished-restore';

export interface DataRequest {
  /** The new member's configuration. */
  readonly config: Config;
  readonly tool: PgBackRest;
  /** The source's stanza. */
  readonly from: string;
  readonly target: Target;
  readonly label: string | undefined;
  readonly tablespaces: string;
  readonly adaptation?: Adaptation;
  /** The directories hold nothing but the unfinished copy of a restore that was killed. */
  readonly resumes?: boolean;
}

export interface RestoreRequest extends DataRequest {
  /**
   * Writes /config and /initialize. With /initialize set, no other member creates an empty cluster, and this one need
   * not wait.
   */
  readonly register: (systemIdentifier: string, dynamic: Tree) => Promise<unknown>;
}

/** Returns lines for the operator. After an error the directories are as they were. */
export async function restoreCluster(task: Task, request: RestoreRequest): Promise<string[]> {
  const { config, tool, from } = request;
  const { data_dir: dataDir } = config.postgresql;
  const refusal = samplePasswordRefusal(postgresOptions(config));
  if (refusal !== null) throw new Error(refusal);
  await refuseUsedPlaces(request);
  if (tool.stanza === from || (await readCatalog(task, tool)) !== null)
    throw new Error(
      `the new cluster would write to the existing archive of ${tool.stanza}; give it another scope or tenure.backup.stanza`,
    );
  const { report, dynamic } = await restoreData(task, request);
  try {
    await request.register((await readControlHeader(dataDir)).systemIdentifier, dynamic);
    await tool.run(task, ['stanza-create', '--no-online'], { 'pg1-path': dataDir });
  } catch (error) {
    report.say(`Registering the new cluster is left to the daemon: ${messageOf(error)}`);
  }
  return report.lines;
}

/** Leaves a promoted, detached and cleanly stopped server in the data directory. It only reads the repository. */
export async function restoreData(
  outer: Task,
  request: DataRequest,
): Promise<{ readonly report: RestoreReport; readonly dynamic: Tree }> {
  const { config, tool, from, target, label, tablespaces, adaptation, resumes = false } = request;
  const options = postgresOptions(config);
  const { dataDir, database } = options;
  const report = new RestoreReport();
  // Shown at once, because a restore that fails prints no report.
  const warn = (text: string): void => {
    if (report.warn(text)) (outer.warn ?? outer.progress)(text);
  };
  const task = { ...outer, warn };
  task.progress(`restoring ${from} to ${targetText(target)}`);
  if (!resumes) await refuseUsedPlaces(request);
  const plan = await planRecovery(task, config, tool.withStanza(from), { target, label });
  report.say(`Restored ${from} to ${targetText(target)} from backup ${plan.backup.label}.`);
  const damage = await describeDamage(task, plan.tool, plan.backup);
  if (damage !== null) warn(damage);
  const reportFolder = join(config.tenure.state_dir, 'restore');
  const folder = join(dataDir, UNFINISHED);
  const copy = join(folder, 'data');
  const hadTablespaces = await exists(tablespaces);
  const filled = [tablespaces];
  const created = await mkdir(dataDir, { recursive: true, mode: 0o700 });
  // Fails if another restore is at work.
  await mkdir(folder, { mode: 0o700, recursive: resumes });
  let detached: Detached;
  try {
    await restoreFiles(task, plan, copy, tablespaces, resumes);
    detached = await detachFiles(config, copy, report, adaptation);
    const { dynamic, before, after } = detached;
    const lastTransaction = await replay(task, plan, {
      dataDir: copy,
      folder,
      dynamic,
      allowTablespace: async ({ location, lsn }) => {
        if (!(await exists(location)) || (await entriesOf(location)).length > 0)
          throw new Error(
            `the WAL creates a tablespace in ${location}; restore on a host where that is an empty directory, or stop before it with --lsn ${formatLsn(lsn)}`,
          );
        filled.push(location);
      },
      createsSuperuser: adaptation !== undefined,
      work: async (connect) => {
        for (const text of await describePrepared(connect, database)) report.warn(`${text}.`);
        await adaptation?.inspect(connect, after);
        const [libraries] = await connect(database, async (session) => {
          await setSuperuser(session, options);
          await createRoles(session, options);
          return session.query("SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'", QUERY_MS);
        });
        const { port } = config.postgresql.listen;
        await detachDatabases(connect, { database, port, before }, report);
        if (adaptation !== undefined) return;
        const missing = await missingFiles(after, copy, String(libraries?.setting));
        for (const line of [...missing, ...outwardKeys(config)]) report.say(line);
      },
    });
    report.say(endText(lastTransaction));
    const timeline = (await localTimelines(join(copy, 'pg_wal'))).at(-1);
    if (timeline !== undefined) await editHistory(copy, timeline, withTrueParent);
    await chmod(dataDir, 0o700);
    await report.save(reportFolder);
  } catch (error) {
    for (const path of filled)
      for (const name of await entriesOf(path)) await removeTree(join(path, name));
    if (!hadTablespaces) await removeTree(tablespaces);
    await removeTree(folder);
    await removeTree(reportFolder);
    // The directories that were created are removed only if they are empty, because a new parent may have other files
    // by now.
    for (let path = dataDir; created && path.startsWith(created); path = dirname(path))
      await rmdir(path).catch(() => undefined);
    throw error;
  }
  await moveUp(copy, dataDir);
  await removeTree(folder);
  await restoreCopies(localPlaces(task, config));
  report.say(`This report and the source's configuration files are in ${reportFolder}.`);
  return { report, dynamic: detached.dynamic };
}

const endText = (lastTransaction: string | null): string =>
  lastTransaction === null
    ? 'No transaction was replayed after the backup.'
    : `The last restored transaction ended at ${lastTransaction}.`;

async function refuseUsedPlaces({ config, tablespaces }: DataRequest): Promise<void> {
  const { data_dir, config_dir } = config.postgresql;
  const places = {
    'the data directory': data_dir,
    // Files in these two would bring back another cluster's archive_command and unarchived WAL.
    'the configuration directory': config_dir,
    'the state directory': config.tenure.state_dir,
    'the tablespace directory': tablespaces,
  };
  for (const [what, path] of Object.entries(places))
    if ((await entriesOf(path)).length > 0) throw new Error(`${what} ${path} is not empty`);
  if (`${tablespaces}/`.startsWith(`${data_dir}/`))
    throw new Error('--tablespace-dir must be outside the data directory');
}

async function entriesOf(path: string): Promise<string[]> {
  try {
    return (await readdir(path)).filter((name) => name !== 'lost+found');
  } catch (error) {
    if (isMissing(error) && !(await exists(path))) return [];
    throw error;
  }
}

/** PG_VERSION moves last, so that PostgreSQL refuses a directory that a crash left incomplete. */
async function moveUp(copy: string, dataDir: string): Promise<void> {
  for (const name of await entriesOf(copy))
    if (name !== 'PG_VERSION') await rename(join(copy, name), join(dataDir, name));
  await syncFolder(dataDir);
  await rename(join(copy, 'PG_VERSION'), join(dataDir, 'PG_VERSION'));
  await syncFolder(dataDir);
}
