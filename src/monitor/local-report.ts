/** Builds this member's report. All daemons that ask for it share one monitoring query. */
import type { Clock } from '../base/clock.ts';
import type { Known, SqlFacts } from '../core/model/model.ts';
import type { ReserveStatus } from '../protocol/disk-reserve.ts';
import type { FailedLogin } from '../protocol/refusals.ts';
import type { Resources } from '../protocol/resources.ts';
import type { StatisticsResult } from '../protocol/statistics.ts';
import type { Snapshot } from '../status/status.ts';
import { type MonitorFields, notRunning } from './report.ts';
import { SharedRead } from './shared-read.ts';

/** Shorter than the cache of the cluster status, so that each collection gets new values. */
const CACHE_MS = 900;

type Body = Readonly<Record<string, unknown>>;
type Queried = { readonly result: StatisticsResult; readonly at: number };
type ServerFields = Pick<MonitorFields, 'ageMs' | 'statistics' | 'problem'> & {
  readonly sql: Known<SqlFacts>;
};

export interface LocalSources {
  readonly clock: Clock;
  readonly status: {
    snapshot(): Snapshot;
    onChange(listener: () => void): () => void;
    readonly clusterUnreadable: boolean;
    /** When the HA loop last queried PostgreSQL, monotonic ms. */
    readonly seenSince: number;
  };
  readonly statistics: () => Promise<StatisticsResult>;
  readonly failedLogin?: () => FailedLogin | undefined;
  readonly reserve?: () => ReserveStatus;
  readonly disks?: {
    read(reserve?: ReserveStatus): Promise<Resources['disks']>;
    forgetGrowth(): void;
  };
  readonly patroniBody: (snapshot: Snapshot) => Body;
  readonly activity: () => Pick<
    MonitorFields,
    'job' | 'decisions' | 'actions' | 'notifications' | 'discarded'
  >;
}

export class LocalReport {
  readonly #sources: LocalSources;
  readonly #query: SharedRead<Queried>;

  constructor(sources: LocalSources) {
    const { clock, status, statistics } = sources;
    this.#sources = sources;
    this.#query = new SharedRead(
      clock,
      CACHE_MS,
      async () => ({ result: await statistics(), at: clock.now() }),
      () => status.snapshot().role,
    );
  }

  /** Why the HA loop finds PostgreSQL unavailable; null: it is available. Sends no query. */
  failure(): string | null {
    const { state, postgres } = this.#sources.status.snapshot();
    if (state !== 'running' || postgres === null) return notRunning(state);
    return postgres.sql.known ? null : noAnswer(postgres.sql.why);
  }

  async body(): Promise<Body> {
    const { status, patroniBody, activity } = this.#sources;
    const { state } = status.snapshot();
    if (state !== 'running') this.#sources.disks?.forgetGrowth();
    const reserve = this.#sources.reserve?.();
    const [queried, disks] = await Promise.all([
      // A server that is starting or stopping would log each refused login.
      state === 'running' ? this.#query.get() : null,
      this.#sources.disks?.read(reserve),
    ]);
    const { sql, ...fields } = queried ? this.#server(queried) : withoutServer(notRunning(state));
    const { limits, lockQueues, noConnection } = queried?.result ?? {};
    const failedLogin = this.#sources.failedLogin?.();
    const snapshot = status.snapshot();
    const postgres = snapshot.postgres && { ...snapshot.postgres, sql };
    const monitor: MonitorFields = {
      ...fields,
      ...(disks && {
        resources: { disks, reserve, limits, lockQueues, noConnection, failedLogin },
      }),
      ...(snapshot.diskHangs && { diskHangs: true }),
      ...activity(),
    };
    return { ...patroniBody({ ...snapshot, postgres }), monitor };
  }

  #server({ result, at }: Queried): ServerFields {
    const { status, clock } = this.#sources;
    const { state, postgres } = status.snapshot();
    if (!result.known && !result.serving) return withoutServer(noAnswer(result.why));
    const sql = postgres?.sql ?? { known: false, why: notRunning(state) };
    if (!result.known) {
      if (!sql.known) return withoutServer(noAnswer(result.why));
      const problem = `the monitoring query failed (${result.why}); showing the values of the last HA cycle`;
      return { sql, ageMs: Math.round(clock.now() - status.seenSince), statistics: null, problem };
    }
    const fields = { ageMs: Math.round(clock.now() - at), statistics: result.value, problem: null };
    if (!sql.known) return { sql, ...fields };
    // The failover forecast compares the LSNs of the /patroni body.
    const { inRecovery, lsn, receiveLsn, receiver } = result.value;
    const value = {
      ...sql.value,
      inRecovery,
      ...(inRecovery ? { replayLsn: lsn, receiveLsn } : { currentLsn: lsn }),
      ...(receiver === null && { walReceiver: null }),
    };
    return { sql: { known: true, value }, ...fields };
  }
}

function withoutServer(why: string): ServerFields {
  return { sql: { known: false, why }, ageMs: 0, statistics: null, problem: why };
}

function noAnswer(why: string): string {
  return `PostgreSQL does not answer (${why})`;
}
