/** Clones this member from another server or a backup (rules S7, S8). */

import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { exists, fileMode, readIfThere, syncFolder, writeAtomically } from '../../base/files.ts';
import { removeTree } from '../../base/remove-tree.ts';
import { hostPort } from '../../core/model/address.ts';
import type { Backup } from '../../core/model/backup.ts';
import { sharedUntil } from '../../core/model/history.ts';
import { REPOSITORY } from '../../core/model/job-texts.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import type { Upstream, UpstreamFacts } from '../../core/model/model.ts';
import { withoutRecoverySettings } from '../conf/conftext.ts';
import { restoreCopies } from '../conf/files.ts';
import type { KeepWal } from '../discarded/keeper.ts';
import { methodLimits, Source } from '../exec/tool-progress.ts';
import { refuseOld } from '../exec/tools.ts';
import { type CustomMethod, type Places, placesOf } from '../options.ts';
import { ctlTimeout, type Parts, readControl, timeoutsOf } from '../parts.ts';
import { PostgresError, type Progress } from '../postgres.ts';
import { refuseInvisibleServer } from '../process/start.ts';
import { killOrphanedProcesses } from '../process/wait-for-exit.ts';
import { moveAside } from '../rewind/move-aside.ts';
import { dataVersion } from '../sql/connect.ts';
import { toolLogin } from '../sql/conninfo.ts';
import { controlPath } from '../wal/controlbytes.ts';
import { type BasebackupRequest, backupOptions, copyFiles } from './basebackup.ts';
import { clearableTargets, moveTablespacesAside } from './clone-leftovers.ts';
import {
  applyLayout,
  type Layout,
  type Placement,
  placementOf,
  readLayout,
  refuseLeftoverWal,
} from './layout.ts';
import { newIncarnation, type WorkMarker } from './markers.ts';
import { discardMemberFiles, restoreMemberFiles, saveMemberFiles } from './member-files.ts';
import { pgbackrestPercent, pgbackrestWarning, runMethod } from './methods.ts';
import { restoreOwnFiles } from './own-files.ts';
import {
  clearForDelta,
  deltaObstacle,
  hasReusableFiles,
  type ReplicaPlan,
  type ReplicaPlanner,
  requireReplayTo,
} from './repository.ts';
import {
  emptyInPlace,
  emptyWithoutLinks,
  folderForCopy,
  realDataDir,
  refuseMounts,
  removeLeftovers,
  swapIn,
} from './swap.ts';
import { syncEachFile, withSyncfs } from './syncfs.ts';
import {
  emptyTargets,
  emptyUnused,
  foreignFileInWalDir,
  linkedDirectories,
  otherVersionData,
  refuseInUse,
  removePostgresFiles,
} from './tablespaces.ts';

/** Tries to fill the data directory from the member's own former data. False: it must be cloned. */
export type ReuseData = (progress: Progress, signal: AbortSignal) => Promise<boolean>;

/** Resolves when this member may delete its copy before it has a new one. @throws PostgresError another one goes first */
export type AwaitTurn = (progress: Progress, signal: AbortSignal) => Promise<void>;

export interface CloneOptions {
  readonly awaitTurn: AwaitTurn;
  readonly reuseData?: ReuseData | undefined;
  readonly basebackup: boolean;
  readonly oldData: 'keep' | 'discard' | 'damaged' | undefined;
  readonly planReplica: ReplicaPlanner;
  readonly keepWal: KeepWal;
}

/**
 * Tries each of `postgresql.create_replica_methods`, or only pg_basebackup if `basebackup` is set. The server must
 * be stopped. pg_basebackup copies beside the old data directory if possible, so that a failure leaves it intact.
 * A custom method may support only the data directory itself, so it works there under a marker.
 * @returns the name of the source, if it was not `from`
 * @throws PostgresError if all methods failed
 */
export async function cloneServer(
  parts: Parts,
  from: Upstream | Backup,
  progress: Progress,
  signal: AbortSignal,
  { awaitTurn, basebackup, oldData, planReplica, reuseData, keepWal }: CloneOptions,
): Promise<string | undefined> {
  const { places, options, configuration } = parts;
  const configured = configuration.settings.replicaCreation?.replicaMethods;
  const listed = (basebackup ? null : configured) ?? (['basebackup'] as const);
  const methods = listed.filter(
    (method) => 'host' in from || (method !== 'basebackup' && method.noLeader),
  );
  // Reject unusable options before changing anything.
  const chosen = methods.includes('basebackup') ? await backupOptions(parts) : [];
  await refuseRunning(parts);
  await killOrphanedProcesses(parts, ctlTimeout(options));
  await refuseInvisibleServer(parts);
  const origin = await originOf(parts, from, signal);
  if (origin.source !== null) await keepWal(origin);
  const layout = await formerLayout(parts);
  // After an interrupted clone or rewind, the files in the data directory are the source's.
  if ((await unfinishedIn(parts)) === null) await saveMemberFiles(parts);
  if (oldData === 'keep') await moveAside(parts);
  const discard = oldData === 'discard';
  const keepsOld = oldData === 'damaged';
  const request = { parts, ...origin, layout, progress, signal, discard, keepsOld, awaitTurn };
  let failure = new PostgresError(
    `create_replica_methods names no method${origin.source === null ? ' with no_leader' : ''}`,
  );
  let made: (typeof methods)[number] | undefined;
  const reused = !discard && !keepsOld && (await reuseData?.(progress, signal));
  if (reused) await acceptCopy(request, { incarnation: newIncarnation() }, layout);
  for (const method of reused ? [] : methods) {
    try {
      if (!(await copyWith(request, method, chosen, planReplica))) continue;
      made = method;
      break;
    } catch (error) {
      failure = error instanceof PostgresError ? error : new PostgresError(messageOf(error));
      if (signal.aborted) break;
      if (method !== methods.at(-1))
        parts.log('warning', `trying the next method: ${failure.message}`);
    }
  }
  if (made === undefined && !reused) throw failure;
  await discardMemberFiles(parts);
  await parts.configuration.restoreCopies();
  parts.instance.learnDirectory(places.dataDir);
  progress('removing what was replaced');
  await removeLeftovers(places, parts.log);
  if (made === undefined) return 'its rewound data';
  return made !== 'basebackup' && made.fromRepository ? REPOSITORY : undefined;
}

/** False: the method does not apply, and has changed nothing. */
async function copyWith(
  request: CopyRequest,
  method: 'basebackup' | CustomMethod,
  configured: readonly string[],
  planReplica: ReplicaPlanner,
): Promise<boolean> {
  if (method === 'basebackup') {
    if (request.source === null) return false;
    await withBasebackup(request, configured);
  } else if (method.fromRepository) {
    const restore = await planRestore(request, method, configured, planReplica).catch(
      (error: unknown) => {
        if (!method.automatic || request.signal.aborted) throw error;
        request.parts.log('info', `not cloning from ${REPOSITORY}: ${messageOf(error)}`);
        return null;
      },
    );
    if (restore === null) return false;
    await withRepository(request, method, restore);
  } else await withCustomMethod(request, method);
  return true;
}

/** An unfinished clone has removed the member's links, and those that a program left may be another server's. */
async function formerLayout(parts: Parts): Promise<Layout> {
  const former = await unfinishedIn(parts);
  return former?.layout ?? (former?.program === true ? {} : await readLayout(parts));
}

interface FromServer {
  readonly from: Upstream;
  readonly source: Source;
  readonly facts: UpstreamFacts;
}

interface FromBackup {
  readonly from: Backup;
  readonly source: null;
  readonly facts: { readonly name: string; readonly systemIdentifier: string | null };
}

type Origin = FromServer | FromBackup;

async function originOf(
  parts: Parts,
  from: Upstream | Backup,
  signal: AbortSignal,
): Promise<Origin> {
  if (!('host' in from)) return { from, source: null, facts: { ...from, name: 'the cluster' } };
  const source = new Source(parts, from, signal);
  return { from, source, facts: await source.identify() };
}

/** The input of every clone method. */
type CopyRequest = Origin & {
  readonly parts: Parts;
  /** The operator has asked for this clone. Left-over WAL and tablespace directories are cleared too. */
  readonly discard: boolean;
  /** The clone fails rather than delete the old data. */
  readonly keepsOld: boolean;
  readonly awaitTurn: AwaitTurn;
  /** The member's links before the clone. */
  readonly layout: Layout;
  readonly progress: Progress;
  readonly signal: AbortSignal;
};

async function markerFor(
  request: CopyRequest,
  folderFor: (incarnation: string) => Promise<string | null>,
  chosen: readonly string[] = [],
): Promise<WorkMarker> {
  const { parts, from, source, signal, discard, layout } = request;
  const former = await unfinishedIn(parts);
  const unfinished = former?.kind ?? null;
  // The remains of this member's unfinished bootstrap or in-place clone need no protection.
  if (unfinished !== 'bootstrap' && unfinished !== 'clone')
    await refuseOtherCluster(request, unfinished === 'rewind');
  // A program's links may lead to another server's folders.
  const linked = former?.program === true ? [] : await linkedDirectories(parts.places.dataDir);
  const incarnation = newIncarnation();
  const tablespaces =
    source === null
      ? []
      : await source
          .wait((ms) => parts.upstreams.tablespaces(from, ms))
          .catch((error: unknown) => {
            parts.log(
              'info',
              `could not list the tablespaces of ${from.name}: ${messageOf(error)}`,
            );
            return [];
          });
  if (signal.aborted) throw new PostgresError('the clone was cancelled');
  const isGone = former === null && !(await exists(join(parts.places.dataDir, 'PG_VERSION')));
  if (isGone && !discard && chosen.length > 0 && request.source !== null)
    await moveTablespacesAside(request, chosen, tablespaces);
  const own = [...(former?.elsewhere ?? []), ...linked];
  // Where a custom method puts tablespaces is not known.
  const leftovers =
    discard && chosen.length > 0 && request.source !== null
      ? await clearableTargets(request, chosen, tablespaces, own)
      : [];
  const targets = await emptyTargets(chosen, tablespaces);
  const elsewhere = [...new Set([...own, ...targets, ...leftovers])];
  await refuseInUse(elsewhere);
  for (const path of leftovers)
    parts.log('warning', `reinitialize: removing left-over PostgreSQL files from ${path}`);
  return {
    kind: 'clone',
    startedAt: parts.clock.wall().toISOString(),
    from: source === null ? null : hostPort(from.host, from.port),
    folder: await folderFor(incarnation),
    swapping: false,
    incarnation,
    replaces: unfinished,
    ...(request.keepsOld && { keepsOld: true }),
    ...(former?.made !== undefined && { made: former.made }),
    elsewhere,
    ...(Object.keys(layout).length > 0 && { layout }),
  };
}

async function withBasebackup(
  request: CopyRequest & FromServer,
  configured: readonly string[],
): Promise<void> {
  const { parts, source } = request;
  await refuseIrreplaceable(parts);
  const { layout, basebackup: chosen } = await placementOf(
    parts,
    source,
    request.layout,
    configured,
  );
  const other = await foreignFileInWalDir(chosen);
  if (other !== null)
    throw new PostgresError(
      `clone: ${other} is not a WAL file, and pg_basebackup needs an empty WAL directory; move it away, or change waldir in postgresql.basebackup`,
    );
  const copy = { ...request, file: parts.tools.find('pg_basebackup', null), chosen, layout };
  const marker = await markerFor(
    request,
    (incarnation) => folderForCopy(parts.places, incarnation),
    chosen,
  );
  const { folder } = marker;
  if (folder !== null && (await beside(copy, marker, folder)) === 'done') return;
  if (request.keepsOld)
    throw new PostgresError('clone: the new copy does not fit beside the damaged data, which stay');
  if (folder !== null)
    parts.log(
      'warning',
      'not enough free space for a copy beside the data directory; deleting its contents and cloning in place',
    );
  await inPlace(copy, { ...marker, folder: null });
}

/**
 * Removes what an unfinished custom method left, without following links, which may lead to another server's
 * directories. Must run while the marker still records that method.
 */
async function clearAfterProgram(parts: Parts): Promise<void> {
  if ((await unfinishedIn(parts))?.program === true) await emptyWithoutLinks(parts.places);
}

/** Marks the data directory for a program that works in it. */
async function beginProgram(
  request: CopyRequest,
  keepData: boolean,
  basebackup?: readonly string[],
): Promise<WorkMarker> {
  const { parts } = request;
  if (!keepData) {
    await refuseIrreplaceable(parts);
    await clearAfterProgram(parts);
  }
  const marker = { ...(await markerFor(request, async () => null, basebackup)), program: true };
  await beforeDeleting(request);
  await parts.markers.begin(marker);
  if (!keepData) {
    await emptyInPlace(parts.places);
    await removePostgresFiles(marker.elsewhere ?? []);
  }
  return marker;
}

async function withCustomMethod(request: CopyRequest, method: CustomMethod): Promise<void> {
  const marker = await beginProgram(request, method.keepData);
  request.parts.log('info', `creating the replica with ${method.name}`);
  request.progress(`running ${method.name}`);
  await runProgram(request, method, []);
  // Programs such as cp, tar and rsync leave their files in the page cache.
  await acceptCopy(request, marker, request.layout, { isSynced: false });
}

interface Restore {
  readonly plan: ReplicaPlan;
  readonly placement: Placement;
  readonly isDelta: boolean;
}

/** Changes nothing. Null: the member has no files to reuse. @throws Error the repository must not be used */
async function planRestore(
  { parts, source, layout, progress, signal }: CopyRequest,
  { automatic = false }: CustomMethod,
  configured: readonly string[],
  planReplica: ReplicaPlanner,
): Promise<Restore | null> {
  const unfinished = await unfinishedIn(parts);
  const hasFiles = await hasReusableFiles(parts, unfinished);
  if (automatic && !hasFiles) return null;
  const { recoveryCommands, settings } = parts.configuration;
  if (automatic && recoveryCommands.restore_command !== settings.archiveDefaults?.restore_command)
    throw new PostgresError("the member's restore_command may read another archive");
  progress('choosing a backup');
  // The repository stands in for pg_basebackup, so the directories configured for that apply.
  const placement = await placementOf(parts, source, layout, configured);
  const isIncomplete = unfinished !== null;
  const plan = await planReplica({ parts, progress, signal, automatic, isIncomplete });
  const obstacle = await deltaObstacle(parts, plan, layout, placement);
  if (automatic && obstacle !== null) throw new PostgresError(obstacle);
  // The server may have been started manually meanwhile.
  await refuseRunning(parts);
  return { plan, placement, isDelta: hasFiles && obstacle === null };
}

/** With the backup's links, a delta restore would clear directories that are not this member's. */
const DELTA = ['--delta', '--reset-link-all', '--reset-link-map'];

async function withRepository(
  request: CopyRequest,
  method: CustomMethod,
  { plan, placement, isDelta }: Restore,
): Promise<void> {
  const { parts, progress } = request;
  // pg_basebackup must remain possible once the old data are gone.
  if (isDelta) await refuseIrreplaceable(parts);
  const marker = await beginProgram(request, isDelta, placement.basebackup);
  if (isDelta) await clearForDelta(parts, plan, marker);
  if (placement.layout.pg_wal !== undefined) await refuseLeftoverWal(placement.layout.pg_wal);
  parts.log(
    'info',
    `creating the replica with ${method.name} from ${REPOSITORY}: ${isDelta ? 'the files that differ from ' : ''}backup ${plan.label}`,
  );
  progress(restoringText(method, 0), 0);
  await runProgram(request, method, [
    ...plan.args,
    ...placement.pgbackrest,
    ...(isDelta ? DELTA : []),
  ]);
  if (method.automatic) {
    await plan.checkWal();
    await requireReplayTo(parts, plan.end);
  }
  // pgBackRest syncs only the files that it writes. The others may have matched only in the page cache.
  await acceptCopy(request, marker, placement.layout, { isSynced: !isDelta });
  if (!isDelta) plan.onRestored?.();
}

const restoringText = ({ name }: CustomMethod, percent: number): string =>
  `${name}: restoring files (${percent}%)`;

async function runProgram(
  { parts, from, source, progress, signal }: CopyRequest,
  method: CustomMethod,
  args: readonly string[],
): Promise<void> {
  const { places, options } = parts;
  const { dsn, env } =
    source === null
      ? { dsn: '', env: {} }
      : await toolLogin(options.pgpassPath, 'postgres', options.replication, from);
  await runMethod(
    parts,
    method,
    [
      ['scope', options.scope],
      ['role', 'replica'],
      ['datadir', places.dataDir],
      ['connstring', dsn],
    ],
    {
      signal,
      limits: { ...methodLimits(parts), timeoutMs: timeoutsOf(parts).cloneMs },
      env,
      args,
      onLine: (line) => {
        const warning = pgbackrestWarning(line);
        if (warning !== undefined) parts.log('warning', `${method.name}: ${warning}`);
        const percent = pgbackrestPercent(line);
        if (percent !== undefined) progress(restoringText(method, percent), percent);
        else if (!method.fromRepository) progress(`${method.name}: ${line}`);
      },
    },
  );
}

/** Accepts a program's result if it is a copy of the leader's cluster. It is complete only once it is durable (S8). */
async function acceptCopy(
  request: CopyRequest,
  marker: Pick<WorkMarker, 'incarnation' | 'elsewhere'>,
  layout: Layout,
  { isSynced } = { isSynced: true },
): Promise<void> {
  const { parts, progress, signal } = request;
  const { places, markers } = parts;
  await refuseAbandonedTimeline(request);
  await makeStandby(request, places.dataDir);
  await applyLayout(parts, places.dataDir, layout, marker.elsewhere ?? []);
  if (!isSynced) {
    progress('syncing the copy');
    await syncEachFile({ parts, folder: places.dataDir, signal });
  }
  if (marker.incarnation !== null) await markers.setIncarnation(marker.incarnation);
  await markers.end();
}

/**
 * After a point-in-time recovery, the newest backup is often from the abandoned timeline. Not even pg_rewind can
 * make such a copy follow the leader.
 * @throws PostgresError if the backup is not in the source's history
 */
async function refuseAbandonedTimeline({ parts, from, source }: CopyRequest): Promise<void> {
  if (source === null) return;
  // The leader may have changed while the method ran.
  const facts = await source.identify().catch(() => null);
  if (facts === null) return;
  const { dataDir } = parts.places;
  const { timeline, checkpointLsn } = await readControl(parts, dataDir);
  if (checkpointLsn <= (sharedUntil(timeline, facts) ?? 0)) return;
  throw new PostgresError(
    `the backup is at ${formatLsn(checkpointLsn)} on timeline ${timeline}, which is not in the history of ${from.name}; take a new backup`,
  );
}

type Copy = CopyRequest & FromServer & BasebackupRequest;

async function beside(
  copy: Copy,
  marker: WorkMarker,
  folder: string,
): Promise<'done' | 'no space'> {
  const { markers, places, log } = copy.parts;
  await removeLeftovers(places, log);
  await markers.begin(marker);
  try {
    await fill(copy, marker, folder, async () => await clearBeside(places, folder, marker));
    // The server may have been started manually during the copy.
    await refuseRunning(copy.parts);
  } catch (error) {
    await clearBeside(places, folder, marker);
    await markers.abandon(marker);
    if (!copy.signal.aborted && /No space left on device/.test(messageOf(error))) return 'no space';
    throw error;
  }
  await swapIn(places, markers, marker, folder);
  return 'done';
}

/** Removes a partial copy, but nothing that the intact data directory uses. */
async function clearBeside(
  { dataDir }: Places,
  folder: string,
  { elsewhere = [] }: WorkMarker,
): Promise<void> {
  await removeTree(folder);
  await emptyUnused(elsewhere, dataDir);
}

/** A usable copy is given up only in this member's turn, and while the source still answers (S7). */
async function beforeDeleting(request: CopyRequest): Promise<void> {
  const { parts, source, discard, awaitTurn, progress, signal } = request;
  if (discard || (await unfinishedIn(parts)) !== null) return;
  if (!(await exists(controlPath(parts.places.dataDir)))) return;
  await awaitTurn(progress, signal);
  await source?.identify();
  // The server may have been started manually during the wait.
  await refuseRunning(parts);
}

/** On failure the marker stays, because the old data is already gone (S7). */
async function inPlace(copy: Copy, marker: WorkMarker): Promise<void> {
  const { markers, places } = copy.parts;
  const clear = async (): Promise<void> => {
    await emptyInPlace(places);
    await removePostgresFiles(marker.elsewhere ?? []);
  };
  await beforeDeleting(copy);
  await clearAfterProgram(copy.parts);
  await markers.begin(marker);
  await clear();
  await fill(copy, marker, places.dataDir, clear);
  if (marker.incarnation !== null) await markers.setIncarnation(marker.incarnation);
  await markers.end();
}

/** Makes a durable copy that is ready to start as a standby. */
async function fill(
  copy: Copy,
  { elsewhere = [] }: WorkMarker,
  folder: string,
  clear: () => Promise<void>,
): Promise<void> {
  const { parts, chosen, progress, signal } = copy;
  await withSyncfs({ parts, folder, options: chosen, signal }, async (flags) => {
    await copyFiles({ ...copy, chosen: [...chosen, ...flags] }, folder, clear);
    if (flags.length > 0) progress('syncing the copy');
  });
  await makeStandby(copy, folder);
  await applyLayout(parts, folder, copy.layout, elsewhere);
}

async function makeStandby(
  { parts, source, facts, progress }: CopyRequest,
  folder: string,
): Promise<void> {
  progress('checking the copy');
  refuseOld(await dataVersion({ ...parts.places, dataDir: folder }));
  const control = await readControl(parts, folder);
  if (facts.systemIdentifier !== null && control.systemIdentifier !== facts.systemIdentifier) {
    throw new PostgresError(
      `clone: the copy has system identifier ${control.systemIdentifier}, ${source === null ? facts.name : 'its source'} ${facts.systemIdentifier}`,
    );
  }
  await restoreMemberFiles(parts, folder);
  await restoreOwnFiles(await realDataDir(parts.places), folder);
  // Nothing would bring these files after a crash that leaves the copy complete.
  const { configDir, dataDir } = parts.places;
  await restoreCopies(
    placesOf({
      ...parts.options,
      dataDir: folder,
      configDir: configDir === dataDir ? folder : configDir,
    }),
  );
  const auto = join(folder, 'postgresql.auto.conf');
  // Keep the source's group read access, which backups may need.
  const mode = await fileMode(folder);
  await writeAtomically(auto, withoutRecoverySettings((await readIfThere(auto)) ?? ''), mode);
  // Even a manual start must give a standby, never a second primary (S8).
  await writeAtomically(join(folder, 'standby.signal'), '', mode);
  await syncFolder(folder);
}

/** @throws PostgresError a server runs in the data directory, or may do so */
async function refuseRunning({ postmaster }: Parts): Promise<void> {
  if ((await postmaster.find()).kind === 'none') return;
  throw new PostgresError('clone: PostgreSQL is running in the data directory');
}

/** The marker of work that left the data directory incomplete. An unreadable marker proves nothing and gives null. */
async function unfinishedIn({ markers }: Parts): Promise<WorkMarker | null> {
  const marker = await markers.read().catch(() => null);
  return marker === null || marker.folder !== null ? null : marker;
}

/** @throws PostgresError if a directory that the copy needs cannot be replaced; nothing was changed */
async function refuseIrreplaceable(parts: Parts): Promise<void> {
  await refuseMounts(parts.places);
  // The links of a custom method are not followed.
  if ((await unfinishedIn(parts))?.program === true) return;
  const other = await otherVersionData(parts.places.dataDir);
  if (other === null) return;
  throw new PostgresError(
    `clone: ${other} belongs to another version of PostgreSQL, and the clone needs an empty tablespace directory; remove it if it is no longer needed`,
  );
}

/**
 * A clone never replaces the data directory of another cluster (S7).
 * @param isHalfRewound the rewind has compared the identifiers, and may have damaged pg_control since
 */
async function refuseOtherCluster(
  { parts, facts, discard }: CopyRequest,
  isHalfRewound: boolean,
): Promise<void> {
  const { dataDir } = parts.places;
  const own = await readControl(parts, dataDir).catch(messageOf);
  if (typeof own === 'string') {
    if (discard || isHalfRewound || !(await exists(controlPath(dataDir)))) return;
    throw new PostgresError(
      `clone: pg_control cannot be read (${own}), so the data directory may be another cluster's; "tenurectl reinit" replaces it anyway`,
    );
  }
  if (own.systemIdentifier === facts.systemIdentifier) return;
  throw new PostgresError(
    `clone: the data directory has system identifier ${own.systemIdentifier}, ${facts.name} has ${facts.systemIdentifier ?? 'none yet'}; to replace it, move it away`,
  );
}
