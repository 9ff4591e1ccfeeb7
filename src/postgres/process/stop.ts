/** Stops the server and waits until all its processes are gone (rules S8, F4). */
import { join } from 'node:path';
import { TimeoutError, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { removeIfThere } from '../../base/files.ts';
import {
  isAlive,
  type ProcessEntry,
  type ProcessIdentity,
  signalProcess,
} from '../../base/proc.ts';
import { ProgressWatch } from '../../base/progress.ts';
import type { PostmasterProcess } from '../../core/model/model.ts';
import { Archiving } from '../archive/at-shutdown.ts';
import { writeStandbySignal } from '../conf/files.ts';
import type { Parts } from '../parts.ts';
import { NotBegun, type Postgres, PostgresError } from '../postgres.ts';
import { type ControlHeader, readControlHeader } from '../wal/controlfile.ts';
import { removeStubs } from '../wal/history.ts';
import { activityOf } from './activity.ts';
import { Children } from './children.ts';
import { archiveCommandProgress, COMMAND_STALL_MS, stopArchiver } from './prepare-stop.ts';
import { type ReportShutdownLsn, readControlState, shutdownLsnReporter } from './shutdown.ts';
import { ShutdownWatch } from './shutdown-watch.ts';
import { StuckSenders, sendersTo } from './stuck-walsenders.ts';
import { killOrphanedProcesses, waitUntilGone } from './wait-for-exit.ts';

/** Interval between checks of pg_control and the postmaster, ms. */
const POLL_MS = 10;
/** Between two measurements of progress, ms: each goes through all processes. */
const MEASURE_MS = 300;
/** Time after "shut down" for walsenders to send the last record and get it confirmed, ms. */
const SENDER_GRACE_MS = 300;
/** Between two SIGTERMs to a walsender, ms. After the first it may block in sending its error message. */
const SENDER_TERM_MS = 100;
/** Further time for a shut-down postmaster to exit before it gets SIGQUIT, ms. */
const POSTMASTER_GRACE_MS = 3000;
/** The part of the stop's time limit that is reserved for an exit by SIGQUIT, ms. */
const SIGQUIT_RESERVE_MS = 2000;
/** Time for the processes of a dead server to exit, ms. */
const LEFTOVERS_MS = 5000;
/** Timeout for finding the postmaster on disk, ms. A known postmaster needs no disk access. */
const FIND_MS = 1000;
/** Time for processes to exit after SIGKILL, ms. */
const GONE_MS = 1000;
/** Timeout for writing standby.signal, ms. */
const SIGNAL_FILE_MS = 2000;

export type StopRequest = Parameters<Postgres['stop']>[1] & { readonly mode: 'fast' | 'immediate' };

/** @throws PostgresError some processes remain */
export async function stopServer(parts: Parts, request: StopRequest): Promise<void> {
  const killed = parts.suspension.kill();
  if (request.mode === 'fast' && !killed) await stopFast(parts, request);
  else await stopImmediately(parts, request);
  parts.session.reset();
  await killRemaining(parts);
  // A promotion in progress may have removed standby.signal. It is not rewritten if a server has started since, which
  // is possible because fencing runs concurrently with jobs.
  if (request.becomeStandby && parts.postmaster.current() === null) await leaveStandby(parts);
}

/** Marks a killed server as a standby and removes a pending promotion request. Takes bounded time; never rejects. */
export async function leaveStandby(parts: Parts): Promise<void> {
  const { clock, instance, places, log } = parts;
  // A killed process still completes an unlink that it has begun.
  await waitUntilGone(clock, instance.processes(null), GONE_MS);
  try {
    await markStandby(parts);
    await within(clock, SIGNAL_FILE_MS, 'the disk', removeIfThere(join(places.dataDir, 'promote')));
  } catch (error) {
    log(
      'error',
      `could not mark the data directory as a standby, so a manual start may bring up a primary: ${messageOf(error)}`,
    );
  }
}

/**
 * Removes the placeholder history files of promotions that did not happen. Patroni does not know about them, so if it
 * started this directory next, PostgreSQL would aim for the last one and fail. A running server may still be promoted
 * and keeps them (S6). Takes bounded time; never rejects.
 */
export async function removeUnusedStubs({ clock, places, postmaster, log }: Parts): Promise<void> {
  const remove = async (): Promise<readonly number[]> => {
    if ((await postmaster.find()).kind !== 'none') return [];
    return await removeStubs(places.wal, (await readControlHeader(places.dataDir)).timeline);
  };
  // Without a data directory there are none.
  const removed = await within(clock, FIND_MS, 'pg_wal', remove()).catch(() => []);
  if (removed.length > 0)
    log('info', `removed the placeholder history files of timelines ${removed.join(', ')}`);
}

async function stopFast(parts: Parts, request: StopRequest): Promise<void> {
  const { timeoutMs, limitMs = timeoutMs } = request;
  const watch = new ShutdownWatch(parts.clock, request);
  // On a busy disk this fsync queues behind everything else.
  const signalFileMs = Math.max(SIGNAL_FILE_MS, Math.min(timeoutMs, limitMs));
  // If standby.signal cannot be written, the server is not stopped: it could come back as a primary (S8).
  if (request.becomeStandby) await markStandby(parts, signalFileMs);
  const found = await find(parts);
  if (found.kind === 'unknown')
    throw new NotBegun(`cannot determine whether PostgreSQL is running: ${found.why}`);
  if (found.kind === 'none') return;
  parts.instance.processes(found);
  const listed = await sendersTo(request.failoverCandidates ?? [], parts);
  const senders = request.awaitsConsumers
    ? { candidates: listed.candidates, caughtUp: new Set<number>() }
    : listed;
  const blockers = new ExitBlockers(parts, found, request, watch.deadline);
  blockers.reviewArchiver();
  signalProcess(found, 'SIGINT');
  watch.resetStallTimer();
  const reportLsn =
    request.onShutDown === undefined ? null : shutdownLsnReporter(parts, request.onShutDown);
  await watchShutdown(parts, found, {
    watch,
    blockers,
    reportLsn,
    stuck: new StuckSenders(parts, found, senders),
  });
}

/**
 * An immediate stop is requested when running on is worse than any kind of stop. So nothing that can fail or hang,
 * above all a disk write, comes before the signal.
 */
async function stopImmediately(parts: Parts, request: StopRequest): Promise<void> {
  const { clock, instance, log } = parts;
  const found = await find(parts);
  if (found.kind === 'alive') {
    signalProcess(found, 'SIGQUIT');
    instance.processes(found);
  } else if (found.kind === 'unknown') {
    const signalled = instance.kill(null);
    log(
      'warning',
      `killed ${signalled} processes: cannot determine whether PostgreSQL is running (${found.why})`,
    );
  }
  const marked = request.becomeStandby
    ? markStandby(parts).catch((error: unknown) => log('error', messageOf(error)))
    : null;
  if (found.kind === 'alive' && !(await waitUntilGone(clock, [found], request.timeoutMs))) {
    await killPostmaster(parts, found);
  }
  await marked;
}

/** @throws NotBegun the file is not known to be on disk */
async function markStandby({ clock, places }: Parts, ms: number = SIGNAL_FILE_MS): Promise<void> {
  try {
    await within(clock, ms, 'the disk', writeStandbySignal(places));
  } catch (error) {
    throw new NotBegun(`cannot write standby.signal: ${messageOf(error)}`, { cause: error });
  }
}

async function find({ clock, postmaster }: Parts): Promise<PostmasterProcess> {
  try {
    return await within(clock, FIND_MS, 'postmaster.pid', postmaster.find());
  } catch (error) {
    return { kind: 'unknown', why: messageOf(error) };
  }
}

/**
 * The search for orphans reads the disk, because a replaced data directory can have them too. If the disk does not
 * answer, only the known processes are killed.
 */
async function killRemaining(parts: Parts): Promise<void> {
  const { clock, instance } = parts;
  const limit = FIND_MS + LEFTOVERS_MS;
  try {
    await within(clock, limit, 'the data directory', killOrphanedProcesses(parts, LEFTOVERS_MS));
  } catch (error) {
    if (!(error instanceof TimeoutError)) throw error;
    parts.log('warning', `could not search for orphaned PostgreSQL processes: ${messageOf(error)}`);
    const left = instance.processes(null);
    instance.kill(null);
    if (await waitUntilGone(clock, left, LEFTOVERS_MS)) return;
    const pids = left.filter(isAlive).map(({ pid }) => pid);
    throw new PostgresError(
      `PostgreSQL processes ${pids.join(', ')} have not exited after SIGKILL`,
    );
  }
}

/** @throws PostgresError the postmaster survives SIGKILL, as when it waits for a disk */
async function killPostmaster(
  { clock, instance, log }: Parts,
  postmaster: ProcessIdentity,
): Promise<void> {
  instance.kill(postmaster);
  log('warning', 'killed PostgreSQL: it did not exit after an immediate shutdown request');
  // Freeing a large shared_buffers takes its time, even after SIGKILL.
  const watch = new ProgressWatch(clock, { stallMs: LEFTOVERS_MS });
  while (watch.expired() === null) {
    if (await waitUntilGone(clock, [postmaster], MEASURE_MS)) return;
    watch.note(activityOf([postmaster]));
  }
  throw new PostgresError(`postmaster ${postmaster.pid} has not exited after SIGKILL`);
}

interface Shutdown {
  readonly watch: ShutdownWatch;
  readonly stuck: StuckSenders;
  readonly blockers: ExitBlockers;
  readonly reportLsn: ReportShutdownLsn | null;
}

/** Watches a fast shutdown until the postmaster is gone. @throws PostgresError it stalled or reached its limit */
async function watchShutdown(
  parts: Parts,
  postmaster: ProcessIdentity,
  { watch, stuck, blockers, reportLsn }: Shutdown,
): Promise<void> {
  const { clock } = parts;
  let glance: ControlHeader | null = null;
  let measureAt = clock.now() + MEASURE_MS;
  const measure = (): void => {
    const children = Children.of(parts, postmaster);
    measureAt = clock.now() + MEASURE_MS;
    if (children === null) return;
    watch.note(glance, children);
    stuck.terminateOverdue(glance, children);
  };
  let lsnReported = false;
  const readState = async (): Promise<void> => {
    glance = await readControlState(parts);
    if (glance?.state !== 'shut down') return;
    lsnReported = (await reportLsn?.(watch.patienceMs)) ?? true;
    watch.resetStallTimer();
  };
  while (isAlive(postmaster)) {
    if (!isShutDown(glance)) {
      await readState();
      blockers.watchArchive(glance, lsnReported);
    }
    if (isShutDown(glance) && (await blockers.end())) watch.resetStallTimer();
    else if (clock.now() >= measureAt) measure();
    watch.check();
    await clock.wait(POLL_MS);
  }
  // The postmaster may have exited between two checks. This read waits, because a switchover fails without the LSN.
  if (!lsnReported) await reportLsn?.(watch.patienceMs);
  await blockers.archiving?.logBacklog();
}

function isShutDown(glance: ControlHeader | null): boolean {
  return glance?.state === 'shut down' || glance?.state === 'shut down in recovery';
}

/**
 * Terminates whatever keeps a shut-down server from exiting. Walsenders come first, because a frozen standby holds its
 * walsender until wal_sender_timeout, 60 s (F4). They get SIGTERM once the caller confirms that the shutdown checkpoint
 * was delivered. They never get SIGQUIT: the postmaster would take that for a crash, and kill the archiver. The
 * postmaster comes last; it may be waiting for a stuck archive_command, for example.
 */
class ExitBlockers {
  /** Null if there is no archiving to wait for. */
  archiving: Archiving | null = null;
  readonly #parts: Parts;
  readonly #postmaster: ProcessIdentity;
  readonly #request: StopRequest;
  readonly #deadline: number;
  readonly #command: ProgressWatch;
  #measureAt = Number.NEGATIVE_INFINITY;
  #archiverStoppedAt: number | null = null;
  #releasedAt: number | null = null;
  #terminatedSenders: readonly ProcessEntry[] | null = null;
  #terminateAt = Number.NEGATIVE_INFINITY;
  #commandWrote = false;
  #postmasterQuit = false;

  constructor(parts: Parts, postmaster: ProcessIdentity, request: StopRequest, deadline: number) {
    this.#parts = parts;
    this.#postmaster = postmaster;
    this.#request = request;
    this.#deadline = deadline;
    this.#command = new ProgressWatch(parts.clock, { stallMs: COMMAND_STALL_MS });
  }

  /** The postmaster would wait for the whole backlog, also when clients wait for this stop. */
  reviewArchiver(): void {
    const { awaitArchiver, becomeStandby } = this.#request;
    if (!(awaitArchiver?.() ?? becomeStandby)) this.#stopArchiver();
  }

  #stopArchiver(): void {
    if (this.#archiverStoppedAt !== null) return;
    this.#archiverStoppedAt = this.#parts.clock.now();
    stopArchiver(Children.of(this.#parts, this.#postmaster));
  }

  /** @param lsnReported the caller has the shutdown LSN; without it the leader key stays held, and clients wait */
  watchArchive(glance: ControlHeader | null, lsnReported: boolean): void {
    if (glance?.state !== 'shut down') return;
    if (!lsnReported) this.#stopArchiver();
    if (this.#archiverStoppedAt === null)
      this.archiving = new Archiving(this.#parts, this.#deadline - SIGQUIT_RESERVE_MS);
  }

  /** Takes the next step when it is due. Returns whether it is waiting on purpose, under a limit of its own. */
  async end(): Promise<boolean> {
    const now = this.#parts.clock.now();
    this.reviewArchiver();
    if (this.#releasedAt === null) {
      if (this.#request.holdSenders?.()) return false;
      this.#releasedAt = now;
    }
    const graceEnd = this.#releasedAt + SENDER_GRACE_MS;
    if (now >= graceEnd) this.#terminateSenders(now);
    if (this.#postmasterQuit) return false;
    if (now < Math.max(graceEnd, this.#archiverStoppedAt ?? graceEnd) + POSTMASTER_GRACE_MS)
      return true;
    if (this.#archiverStoppedAt === null && (await this.archiving?.isProgressing())) return true;
    if (this.#commandAdvances(now)) return true;
    await this.#quitPostmaster();
    return false;
  }

  /** SIGQUIT would leave half a file in the archive. */
  #commandAdvances(now: number): boolean {
    if (now >= this.#deadline - SIGQUIT_RESERVE_MS) return false;
    if (now >= this.#measureAt) {
      this.#measureAt = now + MEASURE_MS;
      const mark = archiveCommandProgress(Children.of(this.#parts, this.#postmaster));
      this.#commandWrote ||= mark !== null;
      this.#command.note(mark);
    }
    return this.#commandWrote && this.#command.expired() === null;
  }

  #terminateSenders(now: number): void {
    if (now < this.#terminateAt) return;
    this.#terminateAt = now + SENDER_TERM_MS;
    if (this.#terminatedSenders === null) {
      this.#terminatedSenders = this.#parts.instance.walSenders(this.#postmaster);
      const { length } = this.#terminatedSenders;
      if (length > 0)
        this.#parts.log('info', `terminating ${length} walsenders that delay the shutdown`);
    }
    for (const sender of this.#terminatedSenders) signalProcess(sender, 'SIGTERM');
  }

  /** This loses nothing, because pg_control is read again to confirm the shutdown checkpoint. */
  async #quitPostmaster(): Promise<void> {
    if (!isShutDown(await readControlState(this.#parts))) return;
    this.#postmasterQuit = true;
    this.#parts.log(
      'warning',
      'sending SIGQUIT: PostgreSQL has shut down, but the postmaster has not exited',
    );
    signalProcess(this.#postmaster, 'SIGQUIT');
  }
}
