/** Rewinds a diverged member with pg_rewind and makes it a standby (rules S7, S8). */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { entriesOf } from '../../base/files.ts';
import { REWIND_FUNCTIONS } from '../../base/rewind-functions.ts';
import { hostPort } from '../../core/model/address.ts';
import type { Upstream } from '../../core/model/model.ts';
import { writeStandbySignal } from '../conf/files.ts';
import type { KeepWal } from '../discarded/keeper.ts';
import { failureOf, type RunResult } from '../exec/run.ts';
import { limitHint, Source } from '../exec/tool-progress.ts';
import { ctlTimeout, databaseOf, type Parts, readControl, timeoutsOf, toolFor } from '../parts.ts';
import { NotBegun, PostgresError, type Progress } from '../postgres.ts';
import { refuseInvisibleServer, removeStalePid } from '../process/start.ts';
import { killOrphanedProcesses } from '../process/wait-for-exit.ts';
import type { WorkMarker } from '../provision/markers.ts';
import {
  discardMemberFiles,
  restoreMemberFiles,
  saveMemberFiles,
} from '../provision/member-files.ts';
import { withSyncfs } from '../provision/syncfs.ts';
import type { ControlData } from '../wal/controlfile.ts';
import { effectiveSetting, resetArchiveStatus, withRestoreCommand } from './archive.ts';
import { recoverKeepingWal } from './crash-recovery.ts';
import { whyFilesPreventRewind } from './file-access.ts';
import { InconsistentData, refuseShortWal, refuseUnreplayed } from './gaps.ts';
import {
  noteRecoveredStandby,
  ownCommitLog,
  refuseWrongHints,
  timelineAsPrimary,
} from './hint-bits.ts';
import { RewindOutput, type RewindRequest, rewindOptions, runRewind } from './pg-rewind.ts';
import { timelineCorrection } from './timeline.ts';

/** libpq's messages for a source that is unreachable, starting, refusing connections or shutting down. */
const NO_SOURCE =
  /connection to server|could not (?:connect to server|translate host name)|server closed the connection|terminating connection/;

const CHECKPOINT_POLL_MS = 1000;

/** A failure that the next attempt would meet again, unlike {@link NotBegun}. */
class RewindFailed extends PostgresError {}

/**
 * A rewound standby is consistent once it has replayed the source's insert LSN. After a segment switch that lies behind a
 * page header, which an idle primary may not write for hours. An empty transaction makes it do so.
 */
const PASS_PAGE_HEADER = `SELECT txid_current() AS answer
  WHERE (pg_current_wal_insert_lsn() - '0/0') % current_setting('wal_block_size')::int <= 40`;

/**
 * The server must be stopped.
 * @throws NotBegun it could not be tried, or lost its source before it changed anything
 * @throws PostgresError it failed; the marker stays if the data directory must not be started
 */
export async function rewindServer(
  parts: Parts,
  from: Upstream,
  progress: Progress,
  signal: AbortSignal,
  keepWal: KeepWal,
): Promise<void> {
  const { places, markers, options, clock, configuration } = parts;
  await toolFor(parts, 'pg_rewind');
  if ((await parts.postmaster.find()).kind !== 'none') {
    throw new PostgresError('rewind: PostgreSQL is running in the data directory');
  }
  await killOrphanedProcesses(parts, ctlTimeout(options));
  await refuseInvisibleServer(parts);
  await removeStalePid(parts);
  const marker: WorkMarker = {
    kind: 'rewind',
    startedAt: clock.wall().toISOString(),
    from: hostPort(from.host, from.port),
    folder: null,
    swapping: false,
    incarnation: null,
    replaces: null,
  };
  const request = { parts, source: new Source(parts, from, signal), progress, signal };
  const output = new RewindOutput();
  try {
    await rewind(request, marker, output, keepWal);
  } catch (error) {
    const unusable = error instanceof InconsistentData || output.mayHaveWritten;
    if (error instanceof InconsistentData) await markers.begin(marker);
    // Whatever happened, even a manual start must give a standby (S8).
    await writeStandbySignal(places);
    if (unusable) throw new PostgresError(messageOf(error), { cause: error });
    await markers.end();
    await discardMemberFiles(parts);
    if (error instanceof RewindFailed || error instanceof NotBegun) throw error;
    throw new NotBegun(`rewind: ${messageOf(error)}`, { cause: error });
  }
  await writeStandbySignal(places);
  await removeSlots(places.dataDir);
  await restoreMemberFiles(parts, places.dataDir);
  await configuration.restoreCopies();
  await configuration.write({ role: 'standby', upstream: from });
  await markers.end();
  await discardMemberFiles(parts);
}

async function rewind(
  request: RewindRequest,
  marker: WorkMarker,
  output: RewindOutput,
  keepWal: KeepWal,
): Promise<void> {
  const { parts, source, signal } = request;
  if (source.upstream.remote !== undefined) await awaitCheckpoint(request);
  const control = await prepare(request, marker, keepWal);
  const [restoreCommand, archiveMode] = await Promise.all([
    effectiveSetting(parts, 'restore_command'),
    effectiveSetting(parts, 'archive_mode'),
  ]);
  const flags = restoreCommand === '' ? [] : ['--restore-target-wal'];
  const correction = await timelineCorrection(parts, control, source);
  const recovered = await readControl(parts);
  const commitLog = await ownCommitLog(parts.places.dataDir, recovered);
  const ownTimeline = await timelineAsPrimary(parts, recovered);
  await saveMemberFiles(parts);
  if (signal.aborted) throw new NotBegun('the rewind was cancelled');
  await parts.markers.begin(marker);
  try {
    await correction?.apply();
    await withRestoreCommand(parts, restoreCommand, () => rewindDurably(request, flags, output));
  } finally {
    await correction?.undo().catch((error: unknown) => {
      throw new InconsistentData(`cannot restore pg_control (${messageOf(error)})`);
    });
  }
  if (output.commonCheckpointLsn !== null) {
    refuseUnreplayed(control, output.commonCheckpointLsn);
    // A server that was promoted after the common checkpoint has run queries as a standby since.
    if (ownTimeline === null || ownTimeline !== output.commonCheckpointTimeline)
      await refuseWrongHints(
        parts,
        output.commonCheckpointLsn,
        control.walSegmentSize,
        commitLog,
      ).catch((error: unknown) => {
        throw new InconsistentData(messageOf(error));
      });
    await resetArchiveStatus(parts, archiveMode);
    await source.query(PASS_PAGE_HEADER).catch(() => null);
  }
}

/** Runs pg_rewind, and syncs its result. @throws PostgresError */
export async function rewindDurably(
  request: RewindRequest,
  flags: readonly string[],
  output: RewindOutput,
): Promise<void> {
  const { parts, progress } = request;
  const onProgress = (): void => progress(output.phase);
  const options = rewindOptions(parts);
  const target = { ...request, folder: parts.places.dataDir, options, onProgress };
  const { stderr, stdout } = await withSyncfs(target, async (sync) => {
    const ended = await runRewind(request, [...flags, ...sync], output);
    if (ended.exitCode !== 0) throw errorOf(parts, ended);
    return ended;
  });
  parts.log('info', `pg_rewind: ${output.copied ?? (stderr || stdout).trim().split('\n').at(-1)}`);
}

/**
 * Until its first checkpoint, a promoted server's pg_control names the old timeline and pg_rewind finds nothing to
 * do. A member publishes that checkpoint in its key; a remote primary has to be queried.
 */
async function awaitCheckpoint({ parts, source, progress, signal }: RewindRequest): Promise<void> {
  const { timeline } = await source.identifyForRewind();
  const isPending = (): Promise<boolean> =>
    source
      .query(
        `SELECT timeline_id < ${timeline} AND NOT pg_is_in_recovery() AS answer FROM pg_control_checkpoint()`,
      )
      .then(
        (answer) => answer === 't',
        () => false,
      );
  // The rewind user may lack the privilege; the checkpoint then comes by itself.
  if (await isPending()) await source.query('CHECKPOINT').catch(() => null);
  while (!signal.aborted && (await isPending())) {
    progress(`waiting for the first checkpoint of ${source.upstream.name} after its promotion`);
    await parts.clock.wait(CHECKPOINT_POLL_MS, signal);
  }
}

/** Brings the data directory to a clean shutdown. Returns pg_control as it was before that. */
async function prepare(
  request: RewindRequest,
  marker: WorkMarker,
  keepWal: KeepWal,
): Promise<ControlData> {
  const { parts, source, progress, signal } = request;
  const { configuration, markers } = parts;
  const connected = await checkPrivileges(request);
  const denied = await whyFilesPreventRewind(request);
  if (denied !== null) throw new RewindFailed(`cannot run pg_rewind: ${denied}`);
  const facts = await source.identifyForRewind().catch((error: unknown) => {
    // The next attempt can ask again. Otherwise only libpq may be able to connect at all.
    if (connected) throw error;
    parts.log('warning', `cannot keep the WAL beyond the fork: ${messageOf(error)}`);
    return null;
  });
  if (facts !== null) await keepWal({ source, facts });
  configuration.required = null;
  // Only a standby's file has restore_command; without standby.signal it does not make a standby.
  await configuration.write({ role: 'standby', upstream: null, forRewind: true });
  const control = await readControl(parts);
  if (control.state === 'shut down' || control.state === 'shut down in recovery') return control;
  await refuseShortWal(parts, control, source);
  if (!connected) {
    // Recovery writes WAL that no other member has, so it must not run in vain.
    const error = errorOf(parts, await runRewind(request, ['--dry-run']));
    if (error instanceof NotBegun) throw error;
  }
  await markers.begin({ ...marker, recovering: true });
  await noteRecoveredStandby(parts, control);
  progress('crash recovery');
  await recoverKeepingWal(parts, signal).catch((error: unknown) => {
    throw signal.aborted ? error : new RewindFailed(`crash recovery: ${messageOf(error)}`);
  });
  return control;
}

/**
 * pg_rewind first calls one of its functions after it has begun to truncate files. Returns false if no primary
 * could be asked; libpq may still connect, as with GSSAPI.
 */
async function checkPrivileges({ parts: { options }, source }: RewindRequest): Promise<boolean> {
  const functions = REWIND_FUNCTIONS.map((name) => `'${name}'`).join();
  const missing = await source
    .query(
      `SELECT coalesce(string_agg(name, ', '), '') AS answer FROM unnest(ARRAY[${functions}]) AS name
        WHERE NOT has_function_privilege(name, 'EXECUTE') HAVING NOT pg_is_in_recovery()`,
    )
    .catch((error: unknown) => {
      if (error instanceof PostgresError) return null;
      throw error;
    });
  if (!missing) return missing !== null;
  const { username } = options.rewind ?? options.superuser;
  throw new RewindFailed(
    `cannot run pg_rewind: permission denied for function ${missing}; in database ${databaseOf(options)} on ${source.upstream.name}, run GRANT EXECUTE ON FUNCTION ${missing} TO "${username}"`,
  );
}

function errorOf(parts: Parts, result: RunResult): PostgresError {
  const why = failureOf(result, timeoutsOf(parts).rewindMs) + limitHint(result, 'rewind_timeout');
  const transient =
    result.cancelled || result.stalledMs !== undefined || NO_SOURCE.test(result.stderr);
  return transient ? new NotBegun(why) : new RewindFailed(why);
}

/** Removes the slots, whose positions predate the rewind. Members' slots are created again. */
export async function removeSlots(dataDir: string): Promise<void> {
  const folder = join(dataDir, 'pg_replslot');
  const names = await entriesOf(folder);
  for (const name of names) await rm(join(folder, name), { recursive: true, force: true });
}
