/** Collects the cluster status for all viewers of this daemon. The HA loop never waits for it. */

import type { AgreedClock } from '../base/agreed-clock.ts';
import type { Credentials, PeerTls } from '../base/net/http.ts';
import type { ClusterView } from '../core/model/model.ts';
import type { Action } from '../protocol/actions.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import type { PeerChecks } from '../protocol/health-schemas.ts';
import type { Snapshot } from '../status/status.ts';
import { mergeActions } from './actions.ts';
import { buildStatus, readsEtcd } from './build.ts';
import { type Collected, primaryOf, sampledAt } from './collected.ts';
import { LeaseExpiry, type LeaseRemaining } from './lease-expiry.ts';
import { LocalReport, type LocalSources } from './local-report.ts';
import { type CheckTotals, MemberChecks, type Probes } from './member-checks.ts';
import { fetchFailure, fetchReport, type Peer } from './peer-report.ts';
import { parseReport } from './report.ts';
import { Roster } from './roster.ts';
import { SharedRead } from './shared-read.ts';
import { type WalTimes, withSample } from './wal-times.ts';

/** Under a second, so that a viewer who polls every second gets new values each time. */
const CACHE_MS = 950;

export interface MonitorOptions extends LocalSources {
  /** Gets the readings of the other members' clocks. */
  readonly clocks?: Pick<AgreedClock, 'note' | 'wrongClocks'>;
  readonly tls: () => PeerTls;
  /** For members that protect their reads. */
  readonly credentials?: () => Credentials;
  readonly leaseRemaining: LeaseRemaining;
  readonly failovers: () => Collected['failovers'];
  readonly backup?: () => ClusterStatus['backup'];
  readonly etcdVoters?: (answering: readonly string[]) => Collected['etcdVoters'];
  readonly onError: (error: unknown) => void;
}

export class Monitor {
  readonly #options: MonitorOptions;
  readonly #local: LocalReport;
  readonly #roster: Roster;
  readonly #lease: LeaseExpiry;
  readonly #status: SharedRead<ClusterStatus>;
  readonly #totals: CheckTotals = { recoveries: 0, healthCheckFailures: 0 };
  readonly #closed = new AbortController();
  #view: ClusterView | null | undefined;
  #primary: string | null = null;
  #primaryChangedAt: number | null = null;
  #walTimes: WalTimes = [];
  #previous: Collected['previous'] = null;
  #actions: Action[] = [];

  constructor(options: MonitorOptions) {
    const { clock, status } = options;
    this.#options = options;
    this.#local = new LocalReport(options);
    this.#lease = new LeaseExpiry(clock, options.leaseRemaining);
    this.#roster = new Roster((name) => new MemberChecks(clock, this.#probes(name), this.#totals));
    this.#status = new SharedRead(
      clock,
      CACHE_MS,
      () => this.#collect(),
      () => topologyOf(status.snapshot()),
    );
  }

  /** Starts the background checks. */
  start(): void {
    const unsubscribe = this.#options.status.onChange(() => {
      // The HA loop calls this listener and must not see its errors.
      try {
        this.#followEtcd();
      } catch (error) {
        this.#options.onError(error);
      }
    });
    this.#closed.signal.addEventListener('abort', unsubscribe);
  }

  close(): void {
    this.#closed.abort();
    this.#roster.close();
  }

  clusterStatus({ fresh = false }: { readonly fresh?: boolean } = {}): Promise<ClusterStatus> {
    return fresh ? this.#status.next() : this.#status.get();
  }

  nodeReport(): Promise<Readonly<Record<string, unknown>>> {
    return this.#local.body();
  }

  /** What the other daemons last reported about their health checks, by member. */
  peerChecks(): ReadonlyMap<string, PeerChecks> {
    return new Map(
      this.#roster
        .members()
        .flatMap(({ name, report }) => (report?.checks ? [[name, report.checks]] : [])),
    );
  }

  #followEtcd(): void {
    const snapshot = this.#options.status.snapshot();
    const { cluster, now } = snapshot;
    if (cluster === this.#view || this.#closed.signal.aborted) return;
    const optime = cluster?.status.optime ?? null;
    // Records WAL times between status requests. An unchanged value may be the former primary's.
    if (optime !== this.#view?.status.optime)
      this.#walTimes = withSample(this.#walTimes, optime, now);
    this.#view = cluster;
    this.#roster.update(snapshot);
    const leader = cluster?.members.find(({ name }) => name === cluster.leader?.name);
    if (leader?.role === 'primary') this.#notePrimary(leader.name, now);
  }

  #notePrimary(name: string, now: number): void {
    if (this.#primary !== null && this.#primary !== name) {
      this.#primaryChangedAt = now;
      // The new timeline may reuse the last LSNs of the old one.
      this.#walTimes = [];
    }
    this.#primary = name;
  }

  async #collect(): Promise<ClusterStatus> {
    this.#followEtcd();
    await this.#roster.refresh();
    await this.#refreshLeases();
    const snapshot = this.#options.status.snapshot();
    const members = this.#roster.members();
    const primary = primaryOf({ snapshot, members });
    const at = (primary && sampledAt(primary)) ?? snapshot.now;
    if (primary !== undefined && primary.name === snapshot.cluster?.leader?.name) {
      this.#notePrimary(primary.name, snapshot.now);
      this.#walTimes = withSample(this.#walTimes, primary.report?.server?.lsn ?? null, at);
    }
    const status = buildStatus({
      snapshot,
      etcdReadFailed: this.#options.status.clusterUnreadable,
      etcdVoters: this.#options.etcdVoters?.(
        members.flatMap(({ name, failure }) => (failure === null ? name : [])),
      ),
      wallMs: this.#options.clock.wall().getTime(),
      members: members.map((one) => ({ ...one, leaseExpiresAt: this.#lease.of(one.key?.leaseId) })),
      leaseExpiresAt: this.#lease.of(snapshot.cluster?.leader?.leaseId),
      failovers: this.#options.failovers(),
      totals: this.#totals,
      primaryChangedAt: this.#primaryChangedAt,
      walTimes: this.#walTimes,
      previous: this.#previous,
    });
    this.#previous = { at, members: status.members };
    const backup = this.#options.backup?.();
    const wrongClocks = this.#options.clocks?.wrongClocks(snapshot.name) ?? [];
    const reported = members.flatMap(({ report }) => report?.actions ?? []);
    this.#actions = mergeActions(reported, this.#actions, Date.parse(status.collectedAt));
    return {
      ...status,
      ...(backup && { backup }),
      ...(wrongClocks.length > 0 && { wrongClocks }),
      ...(this.#actions.length > 0 && { actions: this.#actions }),
    };
  }

  async #refreshLeases(): Promise<void> {
    const snapshot = this.#options.status.snapshot();
    const leader = snapshot.cluster?.leader;
    if (this.#closed.signal.aborted) return;
    if (!readsEtcd(snapshot, this.#options.status.clusterUnreadable)) return;
    const members = this.#roster.members();
    const { report } = members.find(({ name }) => name === leader?.name) ?? {};
    const silent = members.filter((one) => one.failure && !one.report && one.goneSince === null);
    const leases = [
      report?.leaseLeftMs ? null : leader?.leaseId,
      ...silent.map(({ key }) => key?.leaseId),
    ];
    await this.#lease.refresh([...new Set(leases.flatMap((id) => id || []))]);
  }

  #probes(name: string): Probes {
    const { scope, name: own } = this.#options.status.snapshot();
    if (name === own) {
      return {
        report: async () => parseReport({ scope, name }, JSON.stringify(await this.#local.body())),
        failure: async () => this.#local.failure(),
      };
    }
    const peer = (): Peer => {
      const { apiUrl, tenure } = this.#roster.addressOf(name);
      const credentials = this.#options.credentials?.() ?? null;
      const { clock, clocks } = this.#options;
      const askedAt = clock.now();
      const onDate = (date: string | undefined): void => clocks?.note(name, date, askedAt);
      return { scope, name, apiUrl, tenure, tls: this.#options.tls(), credentials, onDate };
    };
    return { report: () => fetchReport(peer()), failure: () => fetchFailure(peer()) };
  }
}

/** A new leader, its promotion, a pause, a removal and a silence are shown at once rather than when the cache expires. */
function topologyOf({ cluster, paused }: Snapshot): string {
  const leader = cluster?.members.find(({ name }) => name === cluster.leader?.name);
  return JSON.stringify([
    leader?.name,
    leader?.role,
    paused,
    cluster?.expected?.modRevision,
    cluster?.silences?.modRevision,
  ]);
}
