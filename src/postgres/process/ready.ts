/** Waiting until a server that was just started accepts connections. */

import { addAbortListener } from 'node:events';
import { readFile } from 'node:fs/promises';
import { TimeoutError, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { isAlive } from '../../base/proc.ts';
import { ProgressWatch } from '../../base/progress.ts';
import type { Upstream } from '../../core/model/model.ts';
import { archiveWatch, killIfRestoreHangs } from '../archive/hung-restore.ts';
import { abandonGate } from '../conf/client-gate.ts';
import type { Parts } from '../parts.ts';
import { LoginPending, PostgresError, type Progress, StillStarting } from '../postgres.ts';
import { brokenPart } from '../sql/server-errors.ts';
import { type LoginWait, sqlState } from '../sql/session.ts';
import type { ControlData } from '../wal/controlfile.ts';
import { recoveryProgress, recoverySegment } from './children.ts';
import type { Exit, Started } from './postmaster.ts';

/** The first and the longest interval between connection attempts, ms. */
const FIRST_TRY_MS = 10;
const LAST_TRY_MS = 100;
/** Between two measurements of recovery, which scan /proc, ms. */
const MEASURE_MS = 1000;
/** A start fails once every login has shown damage for this long, ms. */
const BROKEN_MS = 2000;

export interface ReadyRequest {
  readonly as: 'primary' | 'standby';
  /** Starts behind the client gate, which admits only the daemon's users and standbys (client-gate.ts). */
  readonly behindGate?: boolean;
  readonly upstream: Upstream | null;
  readonly timeoutMs: number;
  /** `timeoutMs` counts from the last progress of recovery. */
  readonly whileAdvancing?: boolean | undefined;
  /** `tenure.stall_timeout`, for a restore_command that hangs, ms. */
  readonly stallMs?: number;
  /** A standby's pg_control before the start. */
  readonly control?: ControlData | undefined;
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

function late({ timeoutMs }: ReadyRequest, loginRejected: boolean, answer: string): PostgresError {
  const after = `after ${Math.round(timeoutMs)} ms`;
  return loginRejected
    ? new PostgresError(`PostgreSQL still rejects the daemon's login ${after}: ${answer}`)
    : new StillStarting(
        `PostgreSQL does not accept connections ${after} and is still starting: ${answer}`,
      );
}

/**
 * How much a standby has replayed of the WAL up to its minimum recovery point. Undefined: that is not known.
 * @param segment the name of the file that it reads, without the timeline
 */
export function replayPercent(
  {
    redoLsn,
    minRecoveryEndLsn,
    walSegmentSize,
  }: Pick<ControlData, 'redoLsn' | 'minRecoveryEndLsn' | 'walSegmentSize'>,
  segment: string,
): number | undefined {
  if (segment === '' || minRecoveryEndLsn <= redoLsn) return undefined;
  const part = (from: number): number => Number.parseInt(segment.slice(from, from + 8), 16);
  const done = part(0) * 2 ** 32 + part(8) * walSegmentSize - redoLsn;
  return Math.min(100, Math.max(0, Math.floor((100 * done) / (minRecoveryEndLsn - redoLsn))));
}

/** Returns a function that reports the progress of recovery to the job and returns the current deadline. */
function watchRecovery(
  parts: Parts,
  { identity }: Started,
  first: number,
  request: ReadyRequest,
): () => number {
  const { clock } = parts;
  const watch = new ProgressWatch(clock, { stallMs: request.timeoutMs });
  let deadline = first;
  let measuredAt = clock.now();
  return () => {
    if (clock.now() - measuredAt < MEASURE_MS) return deadline;
    measuredAt = clock.now();
    let percent: number | undefined;
    try {
      if (!watch.note(recoveryProgress(parts, identity))) return deadline;
      percent = request.control && replayPercent(request.control, recoverySegment(parts, identity));
    } catch {
      // /proc cannot be read: unknown progress, but no reason to fail the start.
      return deadline;
    }
    if (percent === undefined) request.progress('waiting: recovery is advancing');
    else request.progress(`replaying WAL: ${percent} %`, percent);
    if (request.whileAdvancing) deadline = measuredAt + request.timeoutMs;
    return deadline;
  };
}

/**
 * Like {@link waitForReadyStatus}, but also restarts a login that began earlier. That login can only fail with
 * "starting up". Waiting for it would double the delay, and could cost the most advanced standby the leader race.
 */
async function readyForLogin(parts: Parts, ms: number, signal: AbortSignal): Promise<boolean> {
  const { loggingIn } = parts.session;
  const ready = await waitForReadyStatus(parts, ms, signal);
  if (ready && loggingIn) parts.session.restartLogin();
  return ready;
}

/** @throws PostgresError it is not ready in time, or waits for an archive that hangs */
export async function untilReady(
  parts: Parts,
  started: Started,
  firstDeadline: number,
  request: ReadyRequest,
): Promise<'ready' | 'cancelled' | Exit> {
  const { clock, session } = parts;
  const interrupt = new AbortController();
  let exit: Exit | null = null;
  const exited = started.exited.then((how) => {
    exit = how;
    interrupt.abort();
  });
  using _cancelling = addAbortListener(request.signal, () => interrupt.abort());
  let pause = FIRST_TRY_MS;
  let last = '';
  let wait: LoginWait = { signal: interrupt.signal, patienceMs: LAST_TRY_MS };
  let reportedReady = false;
  let gateClosed = request.behindGate === true;
  let loginRejected = false;
  const archiveHangs = archiveWatch(parts, started.identity, request.upstream, request.stallMs);
  const currentDeadline = watchRecovery(parts, started, firstDeadline, request);
  let starting = false;
  let brokenSince: number | null = null;
  const refused = (error: unknown): string => {
    if (brokenPart(error) !== null) brokenSince ??= clock.now();
    else if (!(error instanceof LoginPending)) brokenSince = null;
    starting = sqlState(error) === '57P03';
    loginRejected = sqlState(error)?.startsWith('28') === true;
    return messageOf(error);
  };
  for (;;) {
    const triedAt = clock.now();
    const answer = await Promise.race([
      session.connect(wait).then(() => 'ready' as const, refused),
      exited,
    ]);
    if (exit !== null || !isAlive(started.identity)) {
      await Promise.race([exited, clock.wait(LAST_TRY_MS)]);
      return exit ?? { code: null, signal: null };
    }
    if (answer === 'ready') return 'ready';
    if (request.signal.aborted) return 'cancelled';
    if (request.as === 'standby' && archiveHangs())
      throw new PostgresError(`PostgreSQL is not ready${await killIfRestoreHangs(parts)}`);
    if (brokenSince !== null && clock.now() - brokenSince >= BROKEN_MS)
      throw new PostgresError(`PostgreSQL has started, but admits no login: ${answer}`);
    const deadline = currentDeadline();
    // "Starting up" describes the moment of connecting, however much later a slow login says so.
    if ((starting ? triedAt : clock.now()) >= deadline)
      throw late(request, loginRejected, answer ?? last);
    if (loginRejected && gateClosed) {
      gateClosed = false;
      parts.log('error', await abandonGate(parts, answer ?? ''));
    }
    if (answer !== undefined && answer !== last) request.progress(`waiting: ${answer}`);
    last = answer ?? last;
    const left = deadline - clock.now();
    if (reportedReady) {
      await clock.wait(Math.min(pause, left), interrupt.signal);
      pause = Math.min(LAST_TRY_MS, pause * 1.5);
    } else if (await readyForLogin(parts, Math.min(LAST_TRY_MS, left), interrupt.signal)) {
      reportedReady = true;
      wait = { signal: interrupt.signal };
    }
  }
}

/** Polling interval, ms. It is short because clients may be waiting and the file is cached. */
const POLL_MS = 5;

/** Timeout for one read, ms. Polling ends after it, because each read of a hung disk blocks a thread. */
const DISK_MS = 1000;

const STATUS_LINE = 7;

/**
 * Waits until postmaster.pid reports that the server accepts connections. Returns false after `ms` or when `signal`
 * aborts. Returns true if the disk does not answer, since further polling is useless.
 */
export async function waitForReadyStatus(
  { clock, places }: Pick<Parts, 'clock' | 'places'>,
  ms: number,
  signal: AbortSignal,
): Promise<boolean> {
  const until = clock.now() + ms;
  while (!signal.aborted && clock.now() < until) {
    await clock.wait(Math.min(POLL_MS, until - clock.now()), signal);
    const reading = readFile(places.postmasterPid, 'latin1');
    const text = await within(clock, DISK_MS, 'postmaster.pid', reading).catch((error: unknown) =>
      error instanceof TimeoutError ? null : '',
    );
    if (text === null || /^(ready|standby)/.test(text.split('\n')[STATUS_LINE] ?? '')) return true;
  }
  return false;
}
