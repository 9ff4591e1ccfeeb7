/** Starting the server and waiting until it accepts connections (C-6.8). */

import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { readIfThere } from '../../base/files.ts';
import { readProcess } from '../../base/proc.ts';
import type { Upstream, UpstreamFacts } from '../../core/model/model.ts';
import { createGate, removeGate } from '../conf/client-gate.ts';
import type { Configuration } from '../conf/configuration.ts';
import {
  awaitedTarget,
  makeServerFolders,
  removeSignals,
  writeStandbySignal,
} from '../conf/files.ts';
import { ctlTimeout, type Parts, readControl, timeoutsOf, toolFor } from '../parts.ts';
import { BRIEFLY_MS, NotBegun, PostgresError } from '../postgres.ts';
import { namingFullDisk } from '../probe/full-disk.ts';
import { sqlState } from '../sql/session.ts';
import { type ControlData, recoveryTimeline } from '../wal/controlfile.ts';
import { localTimelines, readHistory, removeHistories, removeStubs } from '../wal/history.ts';
import { clearPartialRecord } from '../wal/partial-record.ts';
import { findWalEnd } from '../wal/wal-end.ts';
import { explainExit, noteLogs } from './early-exit.ts';
import { describeExit, pidOf } from './postmaster.ts';
import { type ReadyRequest, untilReady } from './ready.ts';
import { otherOnPort } from './services.ts';
import { endOrphans, waitUntilGone } from './wait-for-exit.ts';

/** For creating our slot on the upstream, ms: without it the start is only slower. */
const SLOT_TIMEOUT_MS = 1000;
/** For asking the upstream for its history, ms. */
const ASK_MS = 1000;

/** For folders that the server needs, ms: it says itself which one is missing. */
const FOLDERS_MS = 1000;

const WRITING = 'writing its configuration';

export interface StartRequest extends ReadyRequest {
  /** Instead of what a start as that role writes to disk. */
  readonly prepare?: (write: Write) => Promise<void>;
}

type Write = Configuration['write'];

/** @throws PostgresError it ended at once, or is not up in time (then it goes on starting) */
export async function startServer(parts: Parts, request: StartRequest): Promise<void> {
  const deadline = parts.clock.now() + request.timeoutMs;
  await refuseRunning(parts);
  request.progress('ending processes without a postmaster');
  await endOrphans(parts, ctlTimeout(parts.options));
  await refuseUnseen(parts);
  await removeStalePid(parts);
  await namingFullDisk(parts, () => start(parts, request, deadline));
}

/** @throws NotBegun somebody else has started it; PostgresError that cannot be told */
async function refuseRunning({ postmaster }: Parts): Promise<void> {
  const found = await postmaster.look();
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
  const write = writeInTime(parts, request.signal, deadline);
  if (request.prepare !== undefined) await request.prepare(write);
  else if (request.as === 'standby') await prepareStandby(parts, request.upstream, write);
  else await preparePrimary(parts, request.door === true, write);
  const folders = makeServerFolders(parts.configuration.settings.parameters, places);
  await within(clock, FOLDERS_MS, 'creating the socket and statistics directories', folders).catch(
    () => undefined,
  );
  const logs = await noteLogs(places);
  // Nothing is waited for between this and the start: a lease may be given away at any other moment (S1).
  if (request.signal.aborted) throw new PostgresError('the start was cancelled');
  request.progress('starting');
  const started = postmaster.start(file, parts.configuration.postmasterArguments());
  const { stallMs } = timeoutsOf(parts);
  const ending = await untilReady(parts, started, deadline, { ...request, stallMs });
  if (ending === 'ready') return;
  if (ending === 'cancelled') {
    parts.instance.kill(started.identity);
    await waitUntilGone(clock, [started.identity], ctlTimeout(parts.options));
    throw new PostgresError('the start was cancelled');
  }
  // Ours gives way to one that an operator started at the same moment, and that one may be in its recovery.
  const found = await postmaster.look();
  if (found.kind === 'alive') throw alreadyRuns(found.pid);
  parts.configuration.doubt();
  const taken = otherOnPort(parts.instance, places.dataDir, parts.listen.port);
  const said = (await explainExit(parts, file, logs)) + taken;
  throw new PostgresError(`PostgreSQL exited during startup${describeExit(ending)}${said}`);
}

/**
 * A start waits for an earlier write on a disk that hangs no longer than it may last, or is wanted: a job
 * that never ends keeps the node from everything else. What would follow is not done then.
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
 * A server that answers for this data directory runs, whatever processes are to be seen: it may be
 * in another container. Beside it neither a pid file may be removed nor a server started. One that starts
 * or stops cannot be asked for its directory.
 */
export async function refuseUnseen({ session, instance, places, listen }: Parts): Promise<void> {
  session.reset();
  const found = await session.connect().then(
    () => 'a server',
    (error: unknown) => {
      const inBetween = sqlState(error)?.startsWith('57P') === true;
      const others = inBetween && otherOnPort(instance, places.dataDir, listen.port) !== '';
      return inBetween && !others ? 'a server that is starting or stopping' : null;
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
  upstream: Upstream | null,
  write: Write,
): Promise<void> {
  const { configuration, places, options } = parts;
  const target = await awaitedTarget(places);
  if (target !== null)
    throw new PostgresError(
      `not starting as a standby: the data directory is a backup to be recovered to ${target}, and a standby would replay past that target; let PostgreSQL finish the recovery first (docs/guide/operations.md, "Major upgrade or point-in-time restore"), or remove recovery.signal`,
    );
  // A program to run and a server to ask, at the same time: clients may be waiting for this node.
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
  configuration.startsAsStandby();
  await write({ role: 'standby', upstream });
  await removeGate(parts);
}

/** Null: nothing to compare histories with. */
async function askLeader(parts: Parts, upstream: Upstream): Promise<UpstreamFacts | null> {
  // First, and over the same connection.
  await ensureOwnSlot(parts, upstream);
  try {
    const facts = await parts.upstreams.ask(upstream, ASK_MS, { keepMs: BRIEFLY_MS });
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
 * The history of a promotion that nobody continued makes recovery head for a timeline that has no
 * WAL, and the standby never streams (field D51).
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
 * With nobody to compare with. Where a timeline left ours before these data had come to their end it is no future of theirs,
 * and PostgreSQL does not start while it knows of it (simulator, b5-3-461).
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
    // Then it may ask the leader for the rest of that record, which the loop sees (follow.lost-way).
    log(
      'warning',
      `could not clear unused WAL bytes after the end of timeline ${timeline}: ${messageOf(error)}`,
    );
  }
}

async function preparePrimary(parts: Parts, door: boolean, write: Write): Promise<void> {
  const { configuration } = parts;
  configuration.required = null;
  if (door) await prepareGate(parts, write);
  else {
    await write({ role: 'primary', door: null });
    await removeGate(parts);
  }
  // Last: with the signal still there the directory starts as a standby, which does no harm.
  await removeSignals(parts.places);
}

/** Its rules are made of the user's, which are written first. */
async function prepareGate(parts: Parts, write: Write): Promise<void> {
  const { configuration, log } = parts;
  await write({ role: 'primary' });
  const door = await createGate(parts, configuration.hba).catch((error: unknown) => {
    log(
      'warning',
      `starting without the client gate, so clients may see commits that no standby has confirmed: ${messageOf(error)}`,
    );
    return null;
  });
  await write({ role: 'primary', door }, { look: false });
}

/** Best effort: the upstream may not be up, or not allow it. */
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
 * A postmaster.pid that names another living process keeps PostgreSQL from starting: in a container
 * pids repeat. Called when nothing of this data directory runs, so it may go, and with it the lock of
 * its socket if that names the same process. A server that an operator restarts may have begun since the
 * first look, and without this file PostgreSQL ends itself within a minute.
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
  // Back after a power cut, it is removed again.
  await rm(places.postmasterPid, { force: true });
}
