/** The source restores a copy beside its running server, and serves it as a preview. */
import { once } from 'node:events';
import { mkdir, symlink } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { basename, join } from 'node:path';
import { describeDamage } from '../backup/catalog.ts';
import { describePrepared } from '../backup/prepared-transactions.ts';
import { QUERY_MS, replay, restoreFiles } from '../backup/recover.ts';
import { editHistory, withTrueParent } from '../backup/restored-history.ts';
import { watchRoom } from '../backup/room.ts';
import type { Task } from '../backup/task.ts';
import { messageOf } from '../base/errors.ts';
import { makePrivateFolder, syncFolder, writeAtomically } from '../base/files.ts';
import { shellLine } from '../base/shell.ts';
import { asUser } from '../base/system-commands.ts';
import { formatLsn } from '../core/model/lsn.ts';
import type { RestorePoint, RestoreRequest } from '../core/model/restore.ts';
import { databaseOf, readControl } from '../postgres/parts.ts';
import { readHistory, writeStubs } from '../postgres/wal/history.ts';
import { deleteFile, deleteTree, enable } from '../replacement/logged-files.ts';
import { killProcessesIn } from '../replacement/processes.ts';
import { type CopyPlan, planCopy, ROOM_REMEDY, withRepository } from './copy-plan.ts';
import { KEEP_WAL, taskOf, withCopyServer } from './copy-server.ts';
import { asideOf } from './folders.ts';
import { RESTORED } from './member-step.ts';
import { giveUp, recordedWarnings, updateRequest, type Work } from './record.ts';
import { tablespacesIn } from './rewind-plan.ts';
import { chooseTimeline, skipTimelines } from './timelines.ts';

const PROGRESS_MS = 2000;
/** Inside the copy, so that it is deleted with an unfinished one. */
const SCRATCH = 'tenure-scratch';
/**
 * The folders that can hold the preview's socket. A socket's path is limited to 107 bytes, and the setting would split
 * at a comma.
 */
const SOCKET_FOLDER = /^[\w./-]{1,90}$/;
const LAST_TRANSACTION = `SELECT to_char(pg_last_xact_replay_timestamp() AT TIME ZONE 'UTC',
  'YYYY-MM-DD HH24:MI:SS.US "UTC"') AS at`;
const SUBSCRIPTIONS = 'SELECT DISTINCT subname FROM pg_subscription WHERE subenabled ORDER BY 1';

type Contents = Pick<RestoreRequest, 'lastTransaction' | 'subscriptions' | 'warnings'>;

/** A server that was killed leaves its socket behind. */
async function stopPreview({ context, folders }: Work): Promise<void> {
  await killProcessesIn(context.parts, folders.path(RESTORED));
  for (const name of await folders.names())
    if (name.startsWith('.s.PGSQL.')) await deleteFile(folders.path(name), context.parts.log);
}

export async function discardCopy(work: Work): Promise<void> {
  await stopPreview(work);
  await work.folders.discard(RESTORED);
}

/** Restores the copy and recovers it to the target. After an interruption, it starts from the beginning. */
export async function restoreCopy(
  work: Work,
  request: RestoreRequest,
  point: RestorePoint,
): Promise<void> {
  const { folders } = work;
  const { parts } = work.context;
  const stop = new AbortController();
  const inner = { ...work, signal: AbortSignal.any([work.signal, stop.signal]) };
  const warnings = new Set<string>();
  const warn = (text: string): void => void warnings.add(text);
  const task = { ...taskOf(inner), warn, progress: publishedProgress(inner, request) };
  await discardCopy(work);
  parts.log('info', `restoring to ${point.text} in ${folders.path(RESTORED)}`, {
    event: 'restore.started',
  });
  const result = await withRepository(inner, async (tool) => {
    const plan = await planCopy(inner, tool, point);
    const damage = await describeDamage(task, tool, plan.recovery.backup);
    if (damage !== null) warn(damage);
    await makePrivateFolder(folders.root);
    for (const folder of [folders.root, ...Object.values(plan.layout)])
      watchRoom(task, folder, ROOM_REMEDY, parts.places).catch((error: unknown) =>
        stop.abort(error),
      );
    await copyFiles(work, task, plan);
    const recovered = await recover(inner, task, folders.path(RESTORED), plan);
    work.context.onRestored(plan.recovery.backup.label);
    return recovered;
  }).finally(() => stop.abort());
  await updateRequest(work, request, {
    ...result,
    warnings: recordedWarnings(work, [...(result.warnings ?? []), ...warnings]),
    phase: 'preview',
    progress: undefined,
  });
}

function publishedProgress(work: Work, request: RestoreRequest): Task['progress'] {
  const { clock } = work.context.parts;
  let [wanted, written] = ['', ''];
  const publish = async (): Promise<void> => {
    while (!work.signal.aborted) {
      await clock.wait(PROGRESS_MS, work.signal);
      if (wanted === written) continue;
      written = wanted;
      await updateRequest(work, request, { progress: written });
    }
  };
  publish().catch(() => undefined);
  return (phase, percent) => {
    wanted = percent === undefined ? phase : `${phase} (${Math.floor(percent)}%)`;
  };
}

async function copyFiles({ context, folders }: Work, task: Task, plan: CopyPlan): Promise<void> {
  const folder = folders.path(RESTORED);
  const emptyAside = async (location: string): Promise<string> => {
    const aside = await asideOf(location, RESTORED);
    await folders.remove(aside);
    await makePrivateFolder(aside);
    return aside;
  };
  const { pg_wal: wal, ...tablespaces } = plan.layout;
  const mapped: Record<string, string> = {};
  for (const [link, location] of Object.entries(tablespaces))
    mapped[basename(link)] = await emptyAside(location);
  await restoreFiles(task, plan.recovery, folder, mapped);
  if (wal !== undefined) {
    await deleteTree(join(folder, 'pg_wal'), context.parts.log);
    await symlink(await emptyAside(wal), join(folder, 'pg_wal'));
  }
  // pgBackRest has written its recovery settings into this file. The member's own file replaces it at the switch.
  await writeAtomically(join(folder, 'postgresql.auto.conf'), '', 0o600);
  await syncFolder(folders.root);
}

async function recover(
  work: Work,
  task: Task,
  dataDir: string,
  { recovery, archivedTimeline }: CopyPlan,
): Promise<Contents & Pick<RestoreRequest, 'timeline' | 'fork'>> {
  const { parts, store } = work.context;
  const view = await store.read();
  const timeline = chooseTimeline(view, archivedTimeline);
  const folder = join(dataDir, SCRATCH);
  let contents: Contents = {};
  await skipTimelines(dataDir, recovery.lineage.timeline, timeline);
  await mkdir(folder);
  await replay(task, recovery, {
    dataDir,
    folder,
    ...(view.config.kind === 'valid' && { dynamic: view.config.values }),
    overrides: KEEP_WAL,
    allowTablespace: async ({ location, lsn }) => {
      throw new Error(
        `a tablespace was created in ${location} after backup ${recovery.backup.label} began, and replaying that would overwrite the live one; stop before it with --lsn ${formatLsn(lsn)}, or restore into a new cluster on another machine`,
      );
    },
    work: async (connect) => {
      const database = databaseOf(parts.options);
      const query = (sql: string) => connect(database, (session) => session.query(sql, QUERY_MS));
      contents = {
        lastTransaction: (await query(LAST_TRANSACTION))[0]?.at ?? undefined,
        subscriptions: (await query(SUBSCRIPTIONS)).map(({ subname }) => String(subname)),
        warnings: await describePrepared(connect, database),
      };
    },
  });
  await deleteTree(folder, parts.log);
  await editHistory(dataDir, timeline, withTrueParent);
  // A backup has no history files, and standbys ask for those of earlier timelines.
  await writeStubs({ dataDir, wal: join(dataDir, 'pg_wal') }, timeline, 1, timeline + 1);
  const parent = (await readHistory(join(dataDir, 'pg_wal'), timeline)).entries.at(-1);
  const fork = parent && {
    timeline: parent.timeline,
    lsn: parent.switchLsn,
    databaseBytes: recovery.backup.databaseBytes,
    dataChecksums: (await readControl(parts, dataDir)).dataChecksums,
    tablespaces: await tablespacesIn(dataDir),
    // `contents.warnings` holds only the warnings about prepared transactions.
    hasPrepared: Boolean(contents.warnings?.length),
  };
  return { timeline, fork, ...contents };
}

/** @throws Error the copy is no longer what was restored */
export async function requireIntactCopy(work: Work, { timeline }: RestoreRequest): Promise<void> {
  const { folders } = work;
  await stopPreview(work);
  await folders.requireComplete(RESTORED);
  await enable(folders.path(RESTORED), work.context.parts.log);
  const control = await readControl(work.context.parts, folders.path(RESTORED));
  if (Math.max(control.timeline, control.minRecoveryEndTimeline) !== timeline)
    throw new Error('the preview was promoted by hand');
}

/**
 * Serves the preview until `work.signal` aborts. The copy runs as a standby without an upstream, so not even a
 * superuser can write to it.
 */
export async function servePreview(work: Work, request: RestoreRequest): Promise<void> {
  const { folders } = work;
  const { listen, options } = work.context.parts;
  try {
    await requireIntactCopy(work, request);
  } catch (error) {
    return await giveUp(work, request, messageOf(error));
  }
  const overrides = {
    hot_standby: 'on',
    ...(SOCKET_FOLDER.test(folders.root) && { unix_socket_directories: folders.root }),
  };
  const folder = folders.path(RESTORED);
  await withCopyServer(
    work,
    { folder, signalFile: 'standby.signal', overrides },
    async (_, host) => {
      const psql = shellLine([
        ...[...asUser(userInfo().username), 'psql', '-h', host, '-p', String(listen.port)],
        ...['-U', options.superuser.username, databaseOf(options)],
      ]);
      await updateRequest(work, request, { psql, progress: undefined });
      if (!work.signal.aborted) await once(work.signal, 'abort');
    },
  );
}
