/** The input from which the cluster status is built. Times are monotonic ms. */
import type { Member } from '../core/model/model.ts';
import type { MemberStatus } from '../protocol/cluster-status.ts';
import type { ObservedVoter } from '../protocol/etcd-voters.ts';
import type { FailoverRecord } from '../protocol/failover-record.ts';
import type { Snapshot } from '../status/status.ts';
import type { CheckResults, CheckTotals } from './member-checks.ts';
import type { WalTimes } from './wal-times.ts';

export interface Collected {
  readonly snapshot: Snapshot;
  readonly etcdReadFailed: boolean;
  readonly etcdVoters?: readonly ObservedVoter[] | undefined;
  /** Epoch ms at `snapshot.now`. */
  readonly wallMs: number;
  readonly members: readonly CollectedMember[];
  /** According to etcd, which is asked only when the leader does not report its lease. */
  readonly leaseExpiresAt: number | null;
  readonly failovers: {
    readonly records: readonly FailoverRecord[];
    readonly totals: { readonly failovers: number; readonly switchovers: number };
  };
  readonly totals: Readonly<CheckTotals>;
  /** When this daemon last saw another member become the primary. */
  readonly primaryChangedAt: number | null;
  readonly walTimes: WalTimes;
  readonly previous: { readonly at: number; readonly members: readonly MemberStatus[] } | null;
}

export interface CollectedMember extends CheckResults {
  readonly name: string;
  /** The last member key seen. Null: this daemon has seen none, or none for a long time. */
  readonly key: Member | null;
  /** Since when the key is missing from etcd. */
  readonly goneSince: number | null;
  /** According to etcd, which is asked only while the member does not answer. */
  readonly leaseExpiresAt?: number | null;
}

/** When the values in the member's report were read from its PostgreSQL. */
export function sampledAt({ report, reportedAt }: CheckResults): number | null {
  return reportedAt === null ? null : reportedAt - (report?.ageMs ?? 0);
}

/** The member that answers as a primary. Of several, the leader. A standby leader takes its place. */
export function primaryOf({
  members,
  snapshot,
}: Pick<Collected, 'members' | 'snapshot'>): CollectedMember | undefined {
  const standbyLeader = snapshot.settings.standbyCluster ? snapshot.cluster?.leader?.name : null;
  const primaries = members.filter(
    ({ name, report }) => report?.server && (!report.server.inRecovery || name === standbyLeader),
  );
  return primaries.length === 1
    ? primaries[0]
    : primaries.find(({ name }) => name === snapshot.cluster?.leader?.name);
}
