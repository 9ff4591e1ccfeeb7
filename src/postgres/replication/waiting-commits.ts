/**
 * Keeps a cancel request from acknowledging a commit that no standby has (promise P3, field D38).
 *
 * PostgreSQL answers a cancel during the wait for a synchronous standby by reporting success, and has no setting against
 * that. A cancel is a SIGINT to the backend, however the request has reached the server. The daemon therefore stops each
 * backend with SIGSTOP while its commit is overdue, so that the signal stays pending. It continues the backend once the
 * standbys have received the commit. A waiting backend sleeps and holds no lightweight lock, so no other session notices
 * the stop. Statements that are not committing can be cancelled as usual.
 */
import {
  isSignalPending,
  type ProcessIdentity,
  processTitle,
  readProcess,
  signalProcess,
} from '../../base/proc.ts';
import { parseLsn } from '../../core/model/lsn.ts';
import { parseRequirement } from '../../core/sync/quorum.ts';
import type { Parts } from '../parts.ts';
import { isFrozen } from '../probe/liveness.ts';
import { ACTIVITY } from '../sql/lock-free-views.ts';
import { type FlushWatch, SYNCHRONOUS_SENDERS, TICK_MS } from './flush-watch.ts';
import { HeldCommits } from './held-commits.ts';

/** A timer can end a little early. */
const OVERDUE_MS = TICK_MS - 2;
/** The interval while commits are stopped. A slow commit takes up to this much longer. */
const STOPPED_MS = 3;
/** After this long without a confirmation, as in strict mode without a standby, the short interval only wastes CPU. */
const OUTAGE_MS = 60_000;
/** Between two looks at the signals of the stopped backends. */
const SIGNALS_MS = 250;
const QUERY_MS = 5000;

const WAITING = `(SELECT json_agg(pid) FROM ${ACTIVITY} a WHERE wait_event = 'SyncRep' AND backend_type = 'client backend')`;

const sampleSql = (waiting: string): string =>
  `SELECT json_build_array(current_setting('synchronous_standby_names'), pg_current_wal_flush_lsn(),
  (SELECT json_agg(write_lsn ORDER BY write_lsn DESC) FROM ${SYNCHRONOUS_SENDERS}), ${waiting})::text AS sample`;

type Document = [
  names: string,
  flushed: string,
  written: string[] | null,
  waiting: number[] | null,
];

interface Sample {
  readonly flushedLsn: number;
  /** Enough standbys have the WAL up to here. Infinite if commits wait for no standby. */
  readonly receivedLsn: number;
  /** How many standbys must receive a commit. */
  readonly standbys: number;
  /** The backends that wait for a standby, if they were asked for. */
  readonly waiting: readonly number[];
}

function parseSample(text: string): Sample {
  const [names, flushed, written, waiting] = JSON.parse(text) as Document;
  const standbys = parseRequirement(names)?.count ?? 1;
  return {
    flushedLsn: parseLsn(flushed),
    receivedLsn:
      standbys === 0 ? Number.POSITIVE_INFINITY : parseLsn(written?.[standbys - 1] ?? '0/0'),
    standbys,
    waiting: waiting ?? [],
  };
}

/** The LSN of the commit for which this backend waits. PostgreSQL shows it only in the process title. */
function awaitedLsn(pid: number): number | null {
  const lsn = / waiting for ([\dA-F]+\/[\dA-F]+)$/.exec(processTitle(pid))?.[1];
  return lsn === undefined ? null : parseLsn(lsn);
}

interface Commit {
  readonly backend: ProcessIdentity;
  readonly lsn: number;
}

type Needed = Pick<Parts, 'clock' | 'log' | 'session' | 'instance' | 'postmaster'> & {
  readonly flushes: FlushWatch;
};

export class WaitingCommits {
  readonly #parts: Needed;
  readonly #closed = new AbortController();
  /** The commits that were stopped, by pid. One that is being terminated stays here, so that it is not stopped again. */
  readonly #commits = new Map<number, Commit>();
  readonly #held = new HeldCommits();
  #running = false;
  /** The postmaster whose children were searched for the commits that an earlier daemon has stopped. */
  #adoptedFrom: number | null = null;
  #signalsAt = Number.NEGATIVE_INFINITY;
  #reportedCancel = false;

  constructor(parts: Needed) {
    this.#parts = parts;
  }

  /**
   * Called with each observation of the server. The watch ends by itself when commits need no standby, or a query fails.
   * @param waitsForStandbys the server is a primary with synchronous_standby_names
   */
  follow(waitsForStandbys: boolean): void {
    const postmaster = this.#parts.postmaster.current();
    if (this.#running || this.#closed.signal.aborted || postmaster === null) return;
    this.#adopt(postmaster);
    if (waitsForStandbys || this.#commits.size > 0) void this.#run(postmaster);
  }

  get wereHeld(): boolean {
    return this.#held.wereHeld(this.#parts.clock.now());
  }

  holds(pid: number): boolean {
    return this.#commits.has(pid);
  }

  close(): void {
    this.#closed.abort();
    this.#parts.flushes.end();
    this.#giveUp();
  }

  #adopt(postmaster: ProcessIdentity): void {
    if (this.#adoptedFrom === postmaster.pid || isFrozen(postmaster)) return;
    try {
      for (const { pid, state } of this.#parts.instance.processes(postmaster))
        if (state === 'T') this.#stop(pid, postmaster, 0);
      this.#adoptedFrom = postmaster.pid;
    } catch {
      // /proc cannot be read now, so the next observation tries again.
    }
  }

  /** Never rejects. */
  async #run(postmaster: ProcessIdentity): Promise<void> {
    this.#running = true;
    // A server that stops or does not answer is the HA loop's to report.
    await this.#watch(postmaster).catch(() => undefined);
    this.#giveUp();
    this.#parts.flushes.end();
    this.#held.reset();
    this.#running = false;
  }

  async #watch(postmaster: ProcessIdentity): Promise<void> {
    const { clock, session, flushes } = this.#parts;
    const { signal } = this.#closed;
    /** The primary had flushed this LSN at that time, and the standbys were last seen without it. */
    let awaited = { lsn: 0, since: 0 };
    let isOverdue = false;
    while (session.connected) {
      const startedAt = clock.now();
      const [row] = await session.query(sampleSql(isOverdue ? WAITING : 'NULL'), QUERY_MS);
      // The answer may have been on its way when the server was suspended.
      if (signal.aborted || isFrozen(postmaster)) return;
      const sample = parseSample(row?.sample ?? '');
      this.#release(sample.receivedLsn);
      if (sample.receivedLsn === Number.POSITIVE_INFINITY) return;
      for (const pid of sample.waiting) this.#stop(pid, postmaster, sample.receivedLsn);
      this.#checkSignals();

      const now = clock.now();
      const wasOverdue: boolean = isOverdue;
      if (sample.receivedLsn >= awaited.lsn) awaited = { lsn: sample.flushedLsn, since: now };
      isOverdue = now - awaited.since >= OVERDUE_MS;
      this.#held.note(now, isOverdue ? sample.receivedLsn : null);
      if (isOverdue && !wasOverdue) continue;
      if (this.#commits.size > 0 && now - awaited.since < OUTAGE_MS)
        // Hundreds of slow commits must leave time for the lease renewal.
        await clock.wait(Math.min(TICK_MS, Math.max(STOPPED_MS, now - startedAt)), signal);
      else if (isOverdue) await clock.wait(TICK_MS, signal);
      else {
        const lsn = await flushes.wait(sample.flushedLsn, sample.standbys, signal);
        awaited = { lsn, since: clock.now() - TICK_MS };
      }
    }
  }

  #stop(pid: number, postmaster: ProcessIdentity, receivedLsn: number): void {
    if (this.#commits.has(pid)) return;
    const lsn = awaitedLsn(pid);
    if (lsn === null || lsn <= receivedLsn) return;
    const backend = readProcess(pid);
    if (backend?.parent !== postmaster.pid || !signalProcess(backend, 'SIGSTOP')) return;
    // A backend whose commit was confirmed just before the signal may hold locks by now.
    if (awaitedLsn(pid) === lsn) this.#commits.set(pid, { backend, lsn });
    else signalProcess(backend, 'SIGCONT');
  }

  #release(receivedLsn: number): void {
    for (const [pid, { backend, lsn }] of this.#commits) {
      if (lsn > receivedLsn) continue;
      signalProcess(backend, 'SIGCONT');
      this.#commits.delete(pid);
    }
    if (this.#commits.size === 0) this.#reportedCancel = false;
  }

  /** pg_terminate_backend must keep working. It closes the connection without an acknowledgement, even after a cancel. */
  #checkSignals(): void {
    const { clock, log } = this.#parts;
    if (clock.now() - this.#signalsAt < SIGNALS_MS) return;
    this.#signalsAt = clock.now();
    for (const [pid, { backend }] of this.#commits) {
      if (readProcess(pid)?.startTicks !== backend.startTicks) this.#commits.delete(pid);
      else if (isSignalPending(pid, 'SIGTERM')) signalProcess(backend, 'SIGCONT');
      else if (!this.#reportedCancel && isSignalPending(pid, 'SIGINT')) {
        this.#reportedCancel = true;
        log(
          'info',
          `the commit of backend ${pid} was cancelled before a standby had it; it keeps waiting, so that a failover cannot lose it`,
        );
      }
    }
  }

  /**
   * Without an answer from the server, the daemon cannot tell when to continue a commit, and must not leave it stopped. A
   * cancelled commit would be acknowledged at once, so its session is terminated instead. The others go on waiting.
   */
  #giveUp(): void {
    // A suspended server stays stopped as a whole, until it is killed or the watch begins again.
    if (isFrozen(this.#parts.postmaster.current())) return;
    for (const [pid, { backend }] of this.#commits)
      if (isSignalPending(pid, 'SIGINT') !== false) signalProcess(backend, 'SIGTERM');
    this.#release(Number.POSITIVE_INFINITY);
  }
}
