/** The health checks of one member, and its latest report. */
import { type Clock, untilTick, within } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { MemberHealth } from '../protocol/cluster-status.ts';
import type { Report } from './report.ts';

const FAILURES_UNTIL_UNHEALTHY = 3;
const INTERVAL_MS = 5000;
/** After a failed check, until the member counts as unhealthy. */
const RETRY_MS = 1000;
/** How long a collection waits for a report. A later one serves the next collection. */
const WAIT_MS = 1500;
/** After a check that took this long to fail, collections do not wait for the member. */
const SILENT_MS = 500;
/** An older report says nothing about the present. */
const REPORT_EXPIRES_MS = 10_000;

/** The request timed out, but the member's machine is reachable and its daemon listens. */
export class SlowAnswer extends Error {}

/** Both reject, in bounded time, when the daemon does not answer. */
export interface Probes {
  report(): Promise<Report>;
  /** The cheap check: why PostgreSQL is unavailable, or null. */
  failure(): Promise<string | null>;
}

export interface CheckTotals {
  recoveries: number;
  healthCheckFailures: number;
}

export interface CheckResults {
  readonly health: MemberHealth;
  /** Why the last check failed; null: it did not. */
  readonly failure: string | null;
  /** That failure is a `SlowAnswer`. */
  readonly slow?: boolean;
  /** When the first of the failed checks in a row ended, monotonic ms. */
  readonly failingAt?: number | undefined;
  readonly report: Report | null;
  /** When the member last reported, monotonic ms. */
  readonly reportedAt: number | null;
}

export class MemberChecks {
  readonly #clock: Clock;
  readonly #probes: Probes;
  readonly #totals: CheckTotals;
  #results: CheckResults = {
    health: {
      healthy: true,
      lastHealthCheck: null,
      failureCount: 0,
      responseTime: null,
      downSince: null,
    },
    failure: null,
    report: null,
    reportedAt: null,
  };
  #failingSince: string | null = null;
  #hasSucceeded = false;
  #silent = false;
  #running: {
    readonly full: boolean;
    readonly startedAt: number;
    readonly done: Promise<void>;
  } | null = null;
  /** Counts the checks that were started. Only the latest one is recorded. */
  #sequence = 0;
  #cancel: () => void;
  #closed = false;

  constructor(clock: Clock, probes: Probes, totals: CheckTotals) {
    this.#clock = clock;
    this.#probes = probes;
    this.#totals = totals;
    this.#cancel = clock.after(RETRY_MS, () => this.#start(false));
  }

  get results(): CheckResults {
    const { reportedAt } = this.#results;
    const expired = reportedAt !== null && this.#clock.now() - reportedAt > REPORT_EXPIRES_MS;
    return expired ? { ...this.#results, report: null } : this.#results;
  }

  /** Asks for a report, and waits briefly unless the member is known to be silent. Never rejects. */
  async refresh(): Promise<void> {
    if (!this.#running?.full) this.#start(true);
    if (this.#running === null || this.#silent) return;
    const { startedAt, done } = this.#running;
    const leftMs = startedAt + WAIT_MS - this.#clock.now();
    if (leftMs > 0) await within(this.#clock, leftMs, 'report', done).catch(() => undefined);
  }

  close(): void {
    this.#closed = true;
    this.#cancel();
  }

  #start(full: boolean): void {
    if (this.#closed) return;
    this.#cancel();
    const startedAt = this.#clock.now();
    const sequence = ++this.#sequence;
    const done = this.#probe(full).then((found) => {
      if (sequence !== this.#sequence || this.#closed) return;
      this.#running = null;
      const health = this.#count(found.failure, this.#clock.now() - startedAt);
      const failed = found.failure !== null;
      const failingAt = failed ? (this.#results.failingAt ?? this.#clock.now()) : undefined;
      this.#results = { ...this.#results, slow: false, ...found, health, failingAt };
      const onTick = INTERVAL_MS - RETRY_MS + untilTick(this.#clock, RETRY_MS);
      const pauseMs = failed && health.healthy ? RETRY_MS : onTick;
      // The cheap check relies on the last HA cycle, so it must not clear a failure that a query found.
      this.#cancel = this.#clock.after(pauseMs, () => this.#start(full && failed));
    });
    this.#running = { full, startedAt, done };
  }

  async #probe(full: boolean): Promise<Pick<CheckResults, 'failure'> & Partial<CheckResults>> {
    try {
      if (!full) {
        const failure = await this.#probes.failure();
        return failure === null ? { failure } : { failure, report: null };
      }
      const report = await this.#probes.report();
      const failure =
        report.server === null ? (report.problem ?? 'PostgreSQL does not answer') : null;
      return { failure, report, reportedAt: this.#clock.now() };
    } catch (error) {
      const failure = `the request to its daemon failed (${messageOf(error)})`;
      return { failure, report: null, slow: error instanceof SlowAnswer };
    }
  }

  #count(failure: string | null, tookMs: number): MemberHealth {
    const before = this.#results.health;
    const lastHealthCheck = this.#clock.wall().toISOString();
    this.#silent = failure !== null && tookMs >= SILENT_MS;
    if (failure === null) {
      // A member that comes up for the first time has not recovered from anything.
      if (!before.healthy && this.#hasSucceeded) this.#totals.recoveries += 1;
      this.#hasSucceeded = true;
      this.#failingSince = null;
      const responseTime = Math.round(tookMs * 10) / 10;
      return { healthy: true, lastHealthCheck, failureCount: 0, responseTime, downSince: null };
    }
    this.#totals.healthCheckFailures += 1;
    this.#failingSince ??= lastHealthCheck;
    const failureCount = before.failureCount + 1;
    const healthy = failureCount < FAILURES_UNTIL_UNHEALTHY;
    const downSince = healthy ? null : this.#failingSince;
    return { healthy, lastHealthCheck, failureCount, responseTime: null, downSince };
  }
}
