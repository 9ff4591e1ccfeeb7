/** Starts the server and waits until it accepts connections. */

import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { readIfThere } from '../../base/files.ts';
import { readProcess } from '../../base/proc.ts';
import type { Upstream, UpstreamFacts } from '../../core/model/model.ts';
import { describeUnusable } from '../../core/model/unusable-data.ts';
import { createGate, removeGate } from '../conf/client-gate.ts';
import type { Configuration, RunsAs } from '../conf/configuration.ts';
import {
  awaitedTarget,
  makeServerFolders,
  removeSignals,
  writeStandbySignal,
} from '../conf/files.ts';
import { readHeldValues } from '../conf/held-values.ts';
import { ctlTimeout, type Parts, readControl, timeoutsOf, toolFor } from '../parts.ts';
import { BRIEF_KEEP_MS, NotBegun, PostgresError } from '../postgres.ts';
import { damageBehindExit } from '../probe/damaged-files.ts';
import { namingFullDisk } from '../probe/full-disk.ts';
import { closeDataDirectory } from '../provision/data-mode.ts';
import { sqlState } from '../sql/session.ts';
import { type ControlData, recoveryTimeline } from '../wal/controlfile.ts';
import { localTimelines, readHistory, removeHistories, removeStubs } from '../wal/history.ts';
import { clearPartialRecord } from '../wal/partial-record.ts';
import { findWalEnd } from '../wal/wal-end.ts';
import { explainExit, noteLogs } from './early-exit.ts';
import { describeExit, pidOf } from './postmaster.ts';
import { type ReadyRequest, untilReady } from './ready.ts';
import { otherOnPort } from './services.ts';
import { killOrphanedProcesses, waitUntilGone } from './wait-for-exit.ts';

/** Timeout for creating this member's slot on the upstream, ms. A failure only slows the start. */
const SLOT_TIMEOUT_MS = 1000;
/** Timeout for querying the upstream's timeline history, ms. */
const HISTORY_MS = 1000;

/** Timeout for creating the server's directories, ms. If one is missing, PostgreSQL reports it. */
const FOLDERS_MS = 1000;

const WRITING = 'writing its configuration';

export interface StartRequest extends ReadyRequest {
  /** Replaces the default preparation of files for the role. */
  readonly prepare?: (write: Write) => Promise<void>;
}

type Write = Configuration['write'];

/** @throws PostgresError the server exited, or is not ready in time (it then continues to start) */
export async function startServer(parts: Parts, request: StartRequest): Promise<void> {
  const deadline = parts.clock.now() + request.timeoutMs;
  await refuseRunning(parts);
  request.progress('ending processes without a postmaster');
  await killOrphanedProcesses(parts, ctlTimeout(parts.options));
  await refuseInvisibleServer(parts);
  await removeStalePid(parts);
  await closeDataDirectory(parts.places.dataDir, parts.log);
  await namingFullDisk(parts, () => start(parts, request, deadline));
}

/** @throws NotBegun the server is already running; PostgresError its state is unknown */
async function refuseRunning({ postmaster }: Parts): Promise<void> {
  const found = await postmaster.find();
  if (found.kind === 'alive') throw alreadyRuns(found.pid);
  if (found.kind === 'unknown')
    throw new PostgresError(`cannot determine whether PostgreSQL is running: ${found.why}`);
}

function alreadyRuns(pid: number): NotBegun {
  return new NotBegun(`PostgreSQL is already running (pid ${pid})`);
}

async function start(parts: Parts, request: StartRequest, deadline: number): Promise<void> {
  const { clock, postmaster, places } = parts;
  const file = await toolFor(parts, 'postgres');
  request.progress(WRITING);
  const held = within(clock, FOLDERS_MS, 'reading the slots', readHeldValues(places));
  // If they cannot be read, PostgreSQL reports what is too low.
  parts.configuration.held = await held.catch(() => ({}));
  const write = writeInTime(parts, request.signal, deadline);
  let control: ControlData | undefined;
  if (request.prepare !== undefined) await request.prepare(write);
  else if (request.as === 'standby') control = await prepareStandby(parts, request, write);
  else await preparePrimary(parts, request.behindGate === true, write);
  const folders = makeServerFolders(parts.configuration.settings.parameters, places);
  await within(clock, FOLDERS_MS, 'creating the socket and statistics directories', folders).catch(
    () => undefined,
  );
  const logs = await noteLogs(places);
  // No await may come between this check and the start, because the lease can be released during any await (S1).
  if (request.signal.aborted) throw new PostgresError('the start was cancelled');
  request.progress('starting');
  const started = postmaster.start(file, parts.configuration.postmasterArguments());
  const { stallMs } = timeoutsOf(parts);
  const ending = await untilReady(parts, started, deadline, { ...request, stallMs, control });
  if (ending === 'ready') return;
  if (ending === 'cancelled') {
    parts.instance.kill(started.identity);
    await waitUntilGone(clock, [started.identity], ctlTimeout(parts.options));
    throw new PostgresError('the start was cancelled');
  }
  // Our postmaster exits if an operator started another at the same moment, and that one may still be in recovery.
  const found = await postmaster.find();
  if (found.kind === 'alive') throw alreadyRuns(found.pid);
  parts.configuration.revalidateAll();
  const taken = otherOnPort(parts.instance, places.dataDir, parts.listen.port);
  const output = (await explainExit(parts, file, logs)) + taken;
  const damage = await damageBehindExit(places, output).catch(() => null);
  const verdict = damage === null ? '' : `; ${describeUnusable(damage)}`;
  throw new PostgresError(
    `PostgreSQL exited during startup${describeExit(ending)}${output}${verdict}`,
  );
}

/**
 * Limits the wait for earlier writes to a hung disk by the start's deadline and signal, because a job that never ends
 * blocks all others. A write that is still queued by then is skipped.
 */
function writeInTime(
  { configuration, clock }: Parts,
  signal: AbortSignal,
  deadline: number,
): Write {
  return async (...how) => {
    let wanted = true;
    const written = configuration.queue.next(async () => {
      if (!wanted) throw new PostgresError('the start was cancelled or timed out');
      return await configuration.writeNow(...how);
    });
    const cancelled = new Promise<never>((_resolve, reject) => {
      const cancel = (): void => reject(new PostgresError('the start was cancelled'));
      if (signal.aborted) cancel();
      else signal.addEventListener('abort', cancel, { once: true });
    });
    const left = Math.max(1, deadline - clock.now());
    try {
      return await within(clock, left, WRITING, Promise.race([written, cancelled]));
    } finally {
      wanted = false;
    }
  };
}

/**
 * Refuses to go on if a server answers for this data directory although its processes are not visible, as in another
 * container. Removing its pid file or starting a second server would be unsafe. A server that is starting or stopping
 * cannot be asked for its directory, so it counts too.
 */
export async function refuseInvisibleServer({
  session,
  instance,
  places,
  listen,
}: Parts): Promise<void> {
  session.reset();
  const found = await session.connect().then(
    () => 'a server',
    (error: unknown) => {
      const startingOrStopping = sqlState(error)?.startsWith('57P') === true;
      const others =
        startingOrStopping && otherOnPort(instance, places.dataDir, listen.port) !== '';
      return startingOrStopping && !others ? 'a server that is starting or stopping' : null;
    },
  );
  session.reset();
  if (found === null) return;
  throw new PostgresError(
    `${found} answers at this member's address, but its postmaster is not visible to the daemon; check for a PostgreSQL in another container`,
  );
}

async function prepareStandby(
  parts: Parts,
  { upstream, behindGate = false }: StartRequest,
  write: Write,
): Promise<ControlData> {
  const { configuration, places, options } = parts;
  const target = await awaitedTarget(places);
  if (target !== null)
    throw new PostgresError(
      `not starting as a standby: the data directory is a backup to be recovered to ${target}, and a standby would replay past that target; let PostgreSQL finish the recovery first (docs/recovery/own-data.md), or remove recovery.signal`,
    );
  // These run concurrently because clients may be waiting for this node.
  const [control, leader] = await Promise.all([
    readControl(parts, places.dataDir, ctlTimeout(options)),
    upstream?.host ? askLeader(parts, upstream) : null,
    writeStandbySignal(places),
  ]);
  const own = recoveryTimeline(control);
  const stubs = await removeStubs(places.wal, own);
  if (stubs.length > 0)
    parts.log('info', `removed the placeholder history files of timelines ${stubs.join(', ')}`);
  if (leader === null) await dropPassedHistories(parts, own, control);
  else {
    await dropForeignHistories(parts, leader, own);
    await dropPartialRecord(parts, leader, own, control);
  }
  configuration.required = control.required;
  configuration.standbyNames.startsAsStandby();
  await writeForStart(parts, { role: 'standby', upstream }, behindGate, write);
  return control;
}

/** Returns null if there is no history to compare with. */
async function askLeader(parts: Parts, upstream: Upstream): Promise<UpstreamFacts | null> {
  // The slot is created first, over the same connection.
  await ensureOwnSlot(parts, upstream);
  try {
    const facts = await parts.upstreams.ask(upstream, HISTORY_MS, { keepMs: BRIEF_KEEP_MS });
    const settled = !facts.inRecovery || parts.configuration.settings.standbyLeader !== undefined;
    return settled ? facts : null;
  } catch (error) {
    parts.log(
      'info',
      `could not compare timeline histories with ${upstream.name}: ${messageOf(error)}`,
    );
    return null;
  }
}

/**
 * The history file of an abandoned promotion makes recovery aim for a timeline without WAL, and the standby then never
 * streams (field D51).
 */
async function dropForeignHistories(
  { places, log }: Parts,
  leader: UpstreamFacts,
  own: number,
): Promise<void> {
  const ancestry = [leader.timeline, ...leader.history.map(({ timeline }) => timeline)];
  const dropped = await removeHistories(
    places.wal,
    (timeline) => timeline > own && !ancestry.includes(timeline),
  );
  if (dropped.length > 0)
    log(
      'info',
      `removed the history files of timelines that ${leader.name} does not descend from: ${dropped.join(', ')}`,
    );
}

/**
 * Used when there is no leader to compare with. This standby cannot follow a timeline that branched off before the
 * position its data has reached, and PostgreSQL refuses to start while that history file exists.
 */
async function dropPassedHistories(
  { places, log }: Parts,
  own: number,
  { checkpointLsn, minRecoveryEndLsn }: ControlData,
): Promise<void> {
  const above = (await localTimelines(places.wal)).filter((timeline) => timeline > own);
  const reached = Math.max(checkpointLsn, minRecoveryEndLsn);
  const left = await Promise.all(
    above.map(async (timeline) => {
      const { entries } = await readHistory(places.wal, timeline);
      return entries.find((entry) => entry.timeline === own)?.switchLsn ?? 0;
    }),
  );
  const passed = above.filter((_timeline, index) => (left[index] ?? 0) < reached);
  if (passed.length === 0) return;
  await removeHistories(places.wal, (timeline) => passed.includes(timeline));
  log(
    'info',
    `removed the history files of timelines that this standby cannot follow: ${passed.join(', ')}`,
  );
}

async function dropPartialRecord(
  parts: Parts,
  { name, history }: UpstreamFacts,
  timeline: number,
  control: ControlData,
): Promise<void> {
  const left = history.find((entry) => entry.timeline === timeline);
  if (left === undefined) return;
  const { clock, places, log } = parts;
  const end = async (): Promise<number | null> => {
    const waldump = await toolFor(parts, 'pg_waldump');
    const timeoutMs = timeoutsOf(parts).stallMs;
    const point = await findWalEnd({ places, control, waldump, clock, timeoutMs });
    return point.timeline === timeline ? point.lsn : null;
  };
  const branch = { timeline, switchLsn: left.switchLsn, segmentSize: control.walSegmentSize };
  try {
    if (await clearPartialRecord(places.wal, branch, end))
      log(
        'info',
        `cleared unused WAL bytes after the point where ${name} left timeline ${timeline}; this is harmless, as they held no complete record`,
      );
  } catch (error) {
    // The standby may now ask the leader for the rest of that record, which the rule follow.lost-way detects.
    log(
      'warning',
      `could not clear unused WAL bytes after the end of timeline ${timeline}: ${messageOf(error)}`,
    );
  }
}

async function preparePrimary(parts: Parts, behindGate: boolean, write: Write): Promise<void> {
  const { configuration } = parts;
  configuration.required = null;
  await writeForStart(parts, { role: 'primary' }, behindGate, write);
  // This comes last, because until then the directory would start as a standby, which is safe.
  await removeSignals(parts.places);
}

/** The gate's rules are derived from the operator's pg_hba rules, so those are written first. */
async function writeForStart(
  parts: Parts,
  as: Extract<RunsAs, { role: 'primary' | 'standby' }>,
  behindGate: boolean,
  write: Write,
): Promise<void> {
  const { configuration, log } = parts;
  await write({ ...as, gateFile: null });
  if (!behindGate) return await removeGate(parts);
  const gateFile = await createGate(parts, configuration.hba).catch((error: unknown) => {
    log(
      'warning',
      `starting without the client gate, so clients may see commits that no standby has confirmed: ${messageOf(error)}`,
    );
    return null;
  });
  await write({ ...as, gateFile }, { validateNow: false });
}

/** Best effort: the upstream may not be up, or not allow it. Never rejects. */
export async function ensureOwnSlot(parts: Parts, upstream: Upstream): Promise<void> {
  const slot = parts.configuration.ownSlot;
  // Nothing would ever drop a member's slot in a remote cluster.
  if (slot === null || upstream.remote !== undefined) return;
  try {
    await parts.upstreams.createSlot(upstream, slot, SLOT_TIMEOUT_MS);
  } catch (error) {
    parts.log('info', `could not create slot ${slot} on ${upstream.name}: ${messageOf(error)}`);
  }
}

/**
 * Removes a stale postmaster.pid, and the socket lock file if it names the same process. Pids repeat in containers, and
 * PostgreSQL refuses to start if the file names a living process. The check for a running server is repeated: an
 * operator may have just started one, which would shut down within a minute of losing this file.
 */
export async function removeStalePid(parts: Parts): Promise<void> {
  const { places, log } = parts;
  const text = await readIfThere(places.postmasterPid);
  if (text === null) return;
  await refuseRunning(parts);
  const pid = pidOf(text);
  const taken = pid === null ? null : readProcess(pid);
  log(
    'info',
    `removing stale postmaster.pid: process ${pid} ${taken === null ? 'has exited' : 'is now another program'}`,
  );
  const lines = text.split('\n');
  const socket = lines[4]?.trim();
  const port = lines[3]?.trim();
  if (socket && port) {
    const lock = join(socket, `.s.PGSQL.${port}.lock`);
    const holder = await readFile(lock, 'utf8').catch(() => '');
    // Another server on this port may have got the same pid: the data directory must match too.
    if (pid !== null && pidOf(holder) === pid && holder.split('\n')[1] === lines[1])
      await rm(lock, { force: true }).catch(() => undefined);
  }
  // No fsync is needed: if the file reappears after a power loss, it is removed again.
  await rm(places.postmasterPid, { force: true });
}
