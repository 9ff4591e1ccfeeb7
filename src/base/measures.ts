/**
 * Counters and histograms for `GET /metrics`. Recording costs only a few additions, without timers or I/O
 * (rule F6).
 */

/** Bucket bounds in ms for operations that usually take a few ms. */
const QUICK = [1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000];
/** Bucket bounds in ms for the phases of a failover. */
const SLOW = [25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000, 60_000, 300_000];

/** A histogram of durations. */
export class Histogram {
  /** The upper bound of each bucket, in ascending order. */
  readonly boundsMs: readonly number[];
  /** The count of each bucket, not cumulative. The last entry counts values above all bounds. */
  readonly counts: number[];
  sumMs = 0;
  count = 0;

  constructor(boundsMs: readonly number[] = QUICK) {
    this.boundsMs = boundsMs;
    this.counts = new Array<number>(boundsMs.length + 1).fill(0);
  }

  /** @param ms is ignored if it is negative or not finite */
  observe(ms: number): void {
    if (!(ms >= 0 && ms < Number.POSITIVE_INFINITY)) return;
    const found = this.boundsMs.findIndex((bound) => ms <= bound);
    const at = found < 0 ? this.boundsMs.length : found;
    this.counts[at] = (this.counts[at] ?? 0) + 1;
    this.sumMs += ms;
    this.count += 1;
  }
}

/**
 * The phases of a leader change. On the new leader, `elect` lasts from seeing the leader key vacant to
 * acquiring it, `promote` is PostgreSQL's promotion, and `takeover` spans both. On the old leader of a
 * switchover, `checkpoint` precedes the shutdown, and `release` lasts from the shutdown to the release of
 * the key.
 */
export const PHASES = ['elect', 'promote', 'takeover', 'checkpoint', 'release'] as const;
export type Phase = (typeof PHASES)[number];

/** The final result of a request to etcd, after any retries. */
export const OUTCOMES = ['answered', 'refused', 'failed'] as const;
export type Outcome = (typeof OUTCOMES)[number];

export const REQUEST_KINDS = ['read', 'write', 'harmless'] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

/** A finished job. Times are in monotonic ms. */
export interface FinishedJob {
  readonly kind: string;
  readonly startedAt: number;
  /** When the job began to stop PostgreSQL, if it did. */
  readonly stoppingSince?: number;
  readonly outcome: { readonly ok: boolean; readonly endedAt: number } | null;
}

export interface ChildProcesses {
  readonly running: number;
  readonly started: number;
}

/** Numbers of WAL files. */
export interface ArchiveBacklog {
  readonly pending: number;
  readonly failed: number;
}

const each = <K extends string, T>(keys: readonly K[], make: () => T): Record<K, T> =>
  Object.fromEntries(keys.map((key) => [key, make()])) as Record<K, T>;

export class Measures {
  /** Counts tools and scripts, but not PostgreSQL or the guard. */
  readonly children: () => ChildProcesses;
  /** Returns null if the backlog is unknown. */
  readonly archive: () => ArchiveBacklog | null;
  readonly ticks = new Histogram();
  readonly decisions = new Histogram();
  /** The time from sending a lease renewal to its confirmation. */
  readonly renewals = new Histogram();
  renewalsMissed = 0;
  /** By how much timers of this process were late. */
  readonly lateness = new Histogram();
  readonly phases = each(PHASES, () => new Histogram(SLOW));
  readonly requestTimes = each(REQUEST_KINDS, () => new Histogram());
  readonly requests = each(REQUEST_KINDS, () => each(OUTCOMES, () => 0));
  /** The numbers of successful and failed jobs, by kind. */
  readonly jobs = new Map<string, { ok: number; failed: number }>();
  #freeSince: number | null = null;

  constructor(
    children: () => ChildProcesses = () => ({ running: 0, started: 0 }),
    archive: () => ArchiveBacklog | null = () => ({ pending: 0, failed: 0 }),
  ) {
    this.archive = archive;
    this.children = children;
  }

  request(kind: RequestKind, outcome: Outcome, ms: number): void {
    this.requests[kind][outcome] += 1;
    this.requestTimes[kind].observe(ms);
  }

  /**
   * Records acquiring the leader key, vacant since `freeSince` (null if unknown). Times are in monotonic
   * ms.
   */
  elected(freeSince: number | null, now: number): void {
    this.#freeSince = freeSince;
    if (freeSince !== null) this.phases.elect.observe(now - freeSince);
  }

  jobFinished({ kind, startedAt, stoppingSince, outcome }: FinishedJob): void {
    if (outcome === null) return;
    const { ok, endedAt } = outcome;
    const known = this.jobs.get(kind) ?? { ok: 0, failed: 0 };
    this.jobs.set(kind, {
      ok: known.ok + (ok ? 1 : 0),
      failed: known.failed + (ok ? 0 : 1),
    });
    if (!ok) return;
    if (kind === 'promote') this.#promoted(startedAt, endedAt);
    if (kind === 'handover' && stoppingSince !== undefined) {
      this.phases.checkpoint.observe(stoppingSince - startedAt);
      this.phases.release.observe(endedAt - stoppingSince);
    }
  }

  #promoted(startedAt: number, endedAt: number): void {
    this.phases.promote.observe(endedAt - startedAt);
    if (this.#freeSince !== null) this.phases.takeover.observe(endedAt - this.#freeSince);
    this.#freeSince = null;
  }
}
