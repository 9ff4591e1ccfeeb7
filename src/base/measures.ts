/**
 * Counters and histograms for `GET /metrics`. Recording costs only a few additions, without timers or I/O
 * (rule F6).
 */
import { Histogram, Registry } from 'prom-client';

/** Bucket bounds in seconds for operations that usually take a few ms. */
const QUICK = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
/** Bucket bounds in seconds for the phases of a failover. */
const SLOW = [0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300];

interface Durations {
  /** @param ms is ignored if it is negative or not finite */
  observe(ms: number): void;
}

/**
 * The phases of a leader change. On the new leader, `elect` lasts from seeing the leader key vacant to
 * acquiring it, `promote` is PostgreSQL's promotion, and `takeover` spans both. On the old leader of a
 * switchover, `checkpoint` precedes the shutdown, and `release` lasts from the shutdown to the release of
 * the key.
 */
export const PHASES = ['elect', 'promote', 'takeover', 'checkpoint', 'release'] as const;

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

const each = <K extends string, T>(keys: readonly K[], make: (key: K) => T): Record<K, T> =>
  Object.fromEntries(keys.map((key) => [key, make(key)])) as Record<K, T>;

/** The series of `histogram` with these labels. It is published from the start, with a count of zero. */
function durations(histogram: Histogram, labels: Record<string, string> = {}): Durations {
  histogram.zero(labels);
  const series = histogram.labels(labels);
  return {
    observe: (ms) => {
      if (ms >= 0 && Number.isFinite(ms)) series.observe(ms / 1000);
    },
  };
}

export class Measures {
  /** Counts tools and scripts, but not PostgreSQL or the guard. */
  readonly children: () => ChildProcesses;
  /** Returns null if the backlog is unknown. */
  readonly archive: () => ArchiveBacklog | null;
  readonly histograms = new Registry();
  readonly ticks = durations(this.#histogram('tenure_tick_seconds', 'Duration of an HA cycle.'));
  readonly decisions = durations(
    this.#histogram('tenure_decision_seconds', 'Duration of the decision step of an HA cycle.'),
  );
  readonly renewals = durations(
    this.#histogram(
      'tenure_lease_renewal_seconds',
      'Time to renew the leader lease and confirm the renewal.',
    ),
  );
  readonly lateness = durations(
    this.#histogram('tenure_event_loop_delay_seconds', 'Delay of timers in the daemon.'),
  );
  readonly #phases = this.#histogram(
    'tenure_failover_phase_seconds',
    'Duration of the failover and switchover phases that ran on this node.',
    ['phase'],
    SLOW,
  );
  readonly phases = each(PHASES, (phase) => durations(this.#phases, { phase }));
  readonly #requestTimes = this.#histogram(
    'tenure_etcd_request_seconds',
    'Duration of etcd requests, including retries on other endpoints.',
    ['kind'],
  );
  readonly requestTimes = each(REQUEST_KINDS, (kind) => durations(this.#requestTimes, { kind }));
  renewalsMissed = 0;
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

  #histogram(name: string, help: string, labelNames: string[] = [], buckets = QUICK): Histogram {
    return new Histogram({ name, help, labelNames, buckets, registers: [this.histograms] });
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
    this.jobs.getOrInsert(kind, { ok: 0, failed: 0 })[ok ? 'ok' : 'failed'] += 1;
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
