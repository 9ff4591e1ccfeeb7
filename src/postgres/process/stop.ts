/** Stopping the server until nothing of it is left (C-5.13, rules S8, F4). */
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
import { type ControlGlance, glanceAtControl } from '../wal/controlfile.ts';
import { removeStubs } from '../wal/history.ts';
import { activityOf } from './activity.ts';
import { Children } from './children.ts';
import { archiveCommandProgress, COMMAND_STALL_MS, stopArchiver } from './prepare-stop.ts';
import { lookAtControl, type Tell, teller } from './shutdown.ts';
import { ShutdownWatch } from './shutdown-watch.ts';
import { StuckSenders, sendersTo } from './stuck-walsenders.ts';
import { endOrphans, waitUntilGone } from './wait-for-exit.ts';

/** From look to look at pg_control and the postmaster, ms. */
const LOOK_MS = 10;
/** Between two measurements of progress, ms: each goes through all processes. */
const MEASURE_MS = 300;
/** After "shut down", for walsenders to send the last record and have it confirmed, ms. */
const SENDER_GRACE_MS = 300;
/** After SIGTERM, before SIGQUIT, ms. */
const SENDER_TERM_MS = 100;
/** After that, for whatever else a shut-down postmaster waits for, before SIGQUIT, ms. */
const POSTMASTER_GRACE_MS = 3000;
/** Of the time for a stop, for a server to end by SIGQUIT, ms. */
const LAST_MS = 2000;
/** For what a dead server leaves behind, ms. */
const LEFTOVERS_MS = 5000;
/** For the disk to say where the postmaster is, ms: a known one needs no disk. */
const FIND_MS = 1000;
/** For what has SIGKILL pending to be gone, ms. */
const GONE_MS = 1000;
/** For standby.signal, ms. */
const SIGNAL_FILE_MS = 2000;

export type StopRequest = Parameters<Postgres['stop']>[1] & { readonly mode: 'fast' | 'immediate' };

/** @throws PostgresError something of it is still there in the end */
export async function stopServer(parts: Parts, request: StopRequest): Promise<void> {
  if (request.mode === 'fast') await stopFast(parts, request);
  else await stopImmediately(parts, request);
  parts.session.reset();
  await endRest(parts);
  // A promotion that was under way may have removed the signal meanwhile. Not under a server that
  // was started since: the fence stops beside the jobs.
  if (request.becomeStandby && parts.postmaster.current() === null) await leaveStandby(parts);
}

/** What was killed is a standby's, with no promotion pending. Bounded; never rejects. */
export async function leaveStandby(parts: Parts): Promise<void> {
  const { clock, instance, places, log } = parts;
  // One in the middle of removing a file still does that.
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
 * For whoever starts the data directory next. A Patroni knows nothing of timelines that were reserved for promotions
 * which did not come about: PostgreSQL would take the last of them for the newest one, and not start. A server that
 * runs may still be promoted, and needs them (S6). Bounded; never rejects.
 */
export async function leaveNoStubs({ clock, places, postmaster, log }: Parts): Promise<void> {
  const remove = async (): Promise<readonly number[]> => {
    if ((await postmaster.look()).kind !== 'none') return [];
    return await removeStubs(places.wal, (await glanceAtControl(places.dataDir)).timeline);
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
  // A server that could not be kept from coming back as a primary is not stopped for it (S8).
  if (request.becomeStandby) await markStandby(parts, signalFileMs);
  const found = await find(parts);
  if (found.kind === 'unknown')
    throw new NotBegun(`cannot determine whether PostgreSQL is running: ${found.why}`);
  if (found.kind === 'none') return;
  parts.instance.processes(found);
  const senders = await sendersTo(request.heirs ?? [], parts);
  const holdUp = new HoldUp(parts, found, request, watch.deadline);
  holdUp.reviewArchiver();
  signalProcess(found, 'SIGINT');
  watch.excuse();
  const tell = request.onShutDown === undefined ? null : teller(parts, request.onShutDown);
  await watchEnd(parts, found, {
    watch,
    holdUp,
    tell,
    stuck: new StuckSenders(parts, found, senders),
  });
}

/**
 * Carried through whatever happens: it is asked for when going on is worse than any end. So nothing
 * that may fail or hang comes before the signal, least of all the disk.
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
    await insist(parts, found);
  }
  await marked;
}

/** @throws NotBegun it is not on disk, for all that is known */
async function markStandby({ clock, places }: Parts, ms: number = SIGNAL_FILE_MS): Promise<void> {
  try {
    await within(clock, ms, 'the disk', writeStandbySignal(places));
  } catch (error) {
    throw new NotBegun(`cannot write standby.signal: ${messageOf(error)}`, { cause: error });
  }
}

async function find({ clock, postmaster }: Parts): Promise<PostmasterProcess> {
  try {
    return await within(clock, FIND_MS, 'postmaster.pid', postmaster.look());
  } catch (error) {
    return { kind: 'unknown', why: messageOf(error) };
  }
}

/**
 * Orphans are looked for with the disk's help, as a directory that was swapped out has some too.
 * Where it does not answer, those that are known have to do.
 */
async function endRest(parts: Parts): Promise<void> {
  const { clock, instance } = parts;
  const limit = FIND_MS + LEFTOVERS_MS;
  try {
    await within(clock, limit, 'the data directory', endOrphans(parts, LEFTOVERS_MS));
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

/** @throws PostgresError it has SIGKILL pending, and waits for a disk */
async function insist({ clock, instance, log }: Parts, postmaster: ProcessIdentity): Promise<void> {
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
  readonly holdUp: HoldUp;
  readonly tell: Tell | null;
}

/** Watches a fast shutdown until the postmaster is gone. @throws PostgresError it stalled or reached its limit */
async function watchEnd(
  parts: Parts,
  postmaster: ProcessIdentity,
  { watch, stuck, holdUp, tell }: Shutdown,
): Promise<void> {
  const { clock } = parts;
  let glance: ControlGlance | null = null;
  let measureAt = clock.now() + MEASURE_MS;
  const measure = (): void => {
    const children = Children.of(parts, postmaster);
    measureAt = clock.now() + MEASURE_MS;
    if (children === null) return;
    watch.note(glance, children);
    stuck.end(glance, children);
  };
  let told = false;
  const look = async (): Promise<void> => {
    glance = await lookAtControl(parts);
    if (glance?.state !== 'shut down') return;
    told = (await tell?.(glance, watch.patienceMs)) ?? true;
    watch.excuse();
  };
  while (isAlive(postmaster)) {
    if (!isShutDown(glance)) {
      await look();
      holdUp.watchArchive(glance, told);
    }
    if (isShutDown(glance) && (await holdUp.end())) watch.excuse();
    else if (clock.now() >= measureAt) measure();
    watch.check();
    await clock.wait(LOOK_MS);
  }
  // The postmaster may have exited between two looks, or pg_control could not be read.
  if (!told) await look();
  await holdUp.archiving?.sayWhatIsLeft();
}

function isShutDown(glance: ControlGlance | null): boolean {
  return glance?.state === 'shut down' || glance?.state === 'shut down in recovery';
}

/**
 * Ends what keeps a shut-down server from ending. First walsenders: a frozen standby holds its own
 * until wal_sender_timeout, 60 s (F4). SIGTERM first, as SIGQUIT counts as a crash in the log. They
 * deliver the end of the shutdown too, so not before the caller says that it has arrived. Then the
 * postmaster, which may be waiting for anything, as for an archive_command that gets nowhere.
 */
class HoldUp {
  /** Null: nothing that is worth waiting for. */
  archiving: Archiving | null = null;
  readonly #parts: Parts;
  readonly #postmaster: ProcessIdentity;
  readonly #request: StopRequest;
  readonly #deadline: number;
  readonly #command: ProgressWatch;
  #measureAt = Number.NEGATIVE_INFINITY;
  #archiverStoppedAt: number | null = null;
  #releasedAt: number | null = null;
  #told: readonly ProcessEntry[] | null = null;
  #writes = false;
  #quit = false;
  #over = false;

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

  /** @param told the caller has the shutdown LSN; without it the leader key stays held, and clients wait */
  watchArchive(glance: ControlGlance | null, told: boolean): void {
    if (glance?.state !== 'shut down') return;
    if (!told) this.#stopArchiver();
    if (this.#archiverStoppedAt === null)
      this.archiving = new Archiving(this.#parts, this.#deadline - LAST_MS);
  }

  /** Takes the next step when it is due. Returns whether it is waiting on purpose, under a limit of its own. */
  async end(): Promise<boolean> {
    const now = this.#parts.clock.now();
    this.reviewArchiver();
    if (this.#releasedAt === null) {
      if (this.#request.holdSenders?.()) return false;
      this.#releasedAt = now;
    }
    const quitAt = this.#releasedAt + SENDER_GRACE_MS + SENDER_TERM_MS;
    if (now >= this.#releasedAt + SENDER_GRACE_MS) this.#terminateSenders();
    if (now >= quitAt) this.#quitSenders();
    if (this.#over) return false;
    if (now < Math.max(quitAt, this.#archiverStoppedAt ?? quitAt) + POSTMASTER_GRACE_MS)
      return true;
    if (this.#archiverStoppedAt === null && (await this.archiving?.goesOn())) return true;
    if (this.#commandAdvances(now)) return true;
    await this.#quitPostmaster();
    return false;
  }

  /** SIGQUIT would leave half a file in the archive. */
  #commandAdvances(now: number): boolean {
    if (now >= this.#deadline - LAST_MS) return false;
    if (now >= this.#measureAt) {
      this.#measureAt = now + MEASURE_MS;
      const mark = archiveCommandProgress(Children.of(this.#parts, this.#postmaster));
      this.#writes ||= mark !== null;
      this.#command.note(mark);
    }
    return this.#writes && this.#command.expired() === null;
  }

  #terminateSenders(): void {
    if (this.#told !== null) return;
    this.#told = this.#parts.instance.walSenders(this.#postmaster);
    for (const sender of this.#told) signalProcess(sender, 'SIGTERM');
    if (this.#told.length > 0) {
      this.#parts.log(
        'info',
        `terminating ${this.#told.length} walsenders that delay the shutdown`,
      );
    }
  }

  #quitSenders(): void {
    if (this.#quit) return;
    this.#quit = true;
    for (const sender of this.#told ?? []) signalProcess(sender, 'SIGQUIT');
  }

  /** Nothing is lost by it: the shutdown checkpoint is in pg_control, asked once more. */
  async #quitPostmaster(): Promise<void> {
    if (!isShutDown(await lookAtControl(this.#parts))) return;
    this.#over = true;
    this.#parts.log(
      'warning',
      'sending SIGQUIT: PostgreSQL has shut down, but the postmaster has not exited',
    );
    signalProcess(this.#postmaster, 'SIGQUIT');
  }
}
