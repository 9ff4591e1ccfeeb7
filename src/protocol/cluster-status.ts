/**
 * The cluster-wide status model, served at `GET /api/db/status`. The dashboard, the monitoring
 * routes, the metrics and `tenurectl` are views of it.
 *
 * Null means unknown unless a field says otherwise. Times are ISO 8601, and LSNs are `X/Y`.
 */

import type { DiscardedCommits } from '../base/discarded-commits.ts';
import type { Silence } from '../core/model/health-lists.ts';
import type { BackupStatus } from './backup-status.ts';
import type { ObservedVoter } from './etcd-voters.ts';
import type { FailoverRecord } from './failover-record.ts';
import type { ClusterHealth } from './health.ts';
import type { ReceiverStatus } from './notifications.ts';
import type { OtherSite } from './other-site.ts';
import type { Resources } from './resources.ts';

export type ClusterState =
  | 'healthy'
  | 'degraded'
  | 'failover_in_progress'
  | 'failover_complete'
  | 'recovery_in_progress'
  | 'unknown';

/** The id of the finding that a fault leads to. */
export type FaultId =
  | 'etcd.unreachable'
  | 'etcd.alarm'
  | 'failover.no-leader'
  | 'failover.no-primary'
  | 'failover.several-primaries'
  | 'failover.not-demoted'
  | 'failover.no-remote-stream'
  | 'failover.no-synchronous-standby'
  | 'failover.member-down'
  | 'failover.no-member-key'
  | 'failover.not-promotable'
  | 'failover.not-streaming'
  | 'failover.commits-wait'
  | 'failover.lagging'
  | 'archive.failing'
  | 'slots.logical-unusable';

export interface Fault {
  /** A `FaultId` of the daemon's release. */
  readonly id: string;
  readonly member: string | null;
  readonly text: string;
}

export interface ClusterStatus {
  readonly scope: string;
  /** The member that collected this. */
  readonly source: string;
  readonly collectedAt: string;
  readonly state: ClusterState;
  /** One sentence for each thing that is wrong, stale or unknown. */
  readonly problems: readonly string[];
  /** Those of `problems` that degrade the cluster. Absent: none, or the daemon is older. */
  readonly faults?: readonly Fault[] | undefined;
  /** Older daemons omit it. */
  readonly health?: ClusterHealth | undefined;
  /** While etcd is unreachable, the leader and the member list date from `lastReadAt`. */
  readonly etcd: {
    readonly reachable: boolean;
    readonly lastReadAt: string | null;
    /** Absent: they could not be listed. */
    readonly voters?: readonly VoterStatus[] | undefined;
  };
  /** Those in force. Absent: none. */
  readonly silences?: readonly Silence[] | undefined;
  /** Null: nobody held the leader key at the last read. */
  readonly leader: { readonly name: string; readonly leaseLeftMs: number | null } | null;
  readonly ttlMs: number;
  readonly paused: boolean;
  readonly synchronousMode: 'off' | 'on' | 'quorum';
  /** Both are present while they are in force. */
  readonly synchronousModeStrict?: true | undefined;
  readonly failsafeMode?: true | undefined;
  /** The standby that would win a failover now. Null: none could. */
  readonly failoverCandidate: string | null;
  /** Present with `tenure.takeover_after`. `obstacle`: why a failover would wait for the lease all the same. */
  readonly takeover?:
    | {
        readonly afterMs: number;
        readonly obstacle: string | null;
        /** Absent: `standby_timeout` is not set, or strict mode makes it irrelevant. */
        readonly standbyTimeoutMs?: number | undefined;
        /** Those of `standby_timeout` and `hang_timeout` that are not set. Absent: both are, or the daemon is older. */
        readonly unsetTimeouts?: readonly string[] | undefined;
      }
    | undefined;
  /** Sorted by name. A member whose key has expired stays listed until it is removed. */
  readonly members: readonly MemberStatus[];
  /** Newest first, switchovers included. */
  readonly failovers: readonly FailoverRecord[];
  /** Absent without `tenure.backup`, and until the backup state has been read from etcd. */
  readonly backup?: BackupStatus | undefined;
  /** A rolling restart, drain or upgrade. `running` is false once its command has stopped. */
  readonly procedure?:
    | {
        readonly kind: string;
        readonly title: string;
        readonly progress: string;
        /** Of a rolling restart. */
        readonly membersDone?: { readonly done: number; readonly total: number } | undefined;
        /** The command that continues it. */
        readonly command: string;
        readonly startedAt: string;
        readonly running: boolean;
        /** The members that its present step takes out of service. */
        readonly members?: readonly string[] | undefined;
      }
    | undefined;
  /** A major upgrade or its rollback, until `tenurectl upgrade --finish`. `text` is one line for people. */
  readonly upgrade?: { readonly phase: string; readonly text: string } | undefined;
  /** A restore in place or its rollback, until it is cancelled or finished. */
  readonly restore?: { readonly phase: string; readonly text: string } | undefined;
  /** Absent: there is no site of `init --standby-of`, or the leader's machine has not reported on it. */
  readonly otherSite?: OtherSite | undefined;
  readonly totals: {
    /** Unplanned changes of the primary. */
    readonly failovers: number;
    readonly switchovers: number;
    /** Members that `source` saw become healthy again, since its start. */
    readonly recoveries: number;
    /** Failed checks by `source`, since its start. */
    readonly healthCheckFailures: number;
  };
}

export interface VoterStatus extends Omit<ObservedVoter, 'id'> {
  /** It runs on the machine of a drained member. */
  readonly drained: boolean;
}

export interface MemberStatus {
  readonly name: string;
  readonly host: string | null;
  readonly port: number | null;
  readonly apiUrl: string | null;
  readonly tags: Readonly<Record<string, unknown>>;
  /** Patroni's word for the last known role. A replaced primary that does not answer is `demoted`. */
  readonly role: string;
  /** As `tenurectl list` shows it, or `unknown` when the member does not answer. */
  readonly state: string;
  readonly timeline: number | null;
  /** Why this member's values are old or incomplete. Null: they are current. */
  readonly stale: string | null;
  /** Its daemon's answer timed out, although its port accepts connections and its lease has not expired. */
  readonly slow?: true | undefined;
  /** When the values were observed. */
  readonly observedAt: string | null;
  readonly pendingRestart: boolean;
  /** Present from `tenurectl drain` until `undrain`, also while the machine is off. */
  readonly drained?: { readonly since: string | null } | undefined;
  /** Present while PostgreSQL runs other files than are installed. */
  readonly outdated?:
    | {
        readonly running: string;
        /** Null: the installed program is missing or does not run. */
        readonly installed: string | null;
        /** The program and the libraries that were replaced since PostgreSQL started. */
        readonly replaced: readonly string[];
      }
    | undefined;
  /** Absent: it sends no notifications, or does not answer. */
  readonly notifications?: readonly ReceiverStatus[] | undefined;
  /** Commits that its rewinds and clones have discarded, oldest first. Absent: none, or it does not answer. */
  readonly discarded?: readonly DiscardedCommits[] | undefined;
  readonly health: MemberHealth;
  readonly server: ServerStatus | null;
  /** Absent: its daemon does not answer, or is older. */
  readonly resources?: Resources | undefined;
  /** Null for the primary. */
  readonly replication: ReplicationStatus | null;
  /** Null for the leader. */
  readonly promotion: Promotion | null;
  /** Null: no job is known to be running. */
  readonly job: JobProgress | null;
  /** Newest first; the first is in force. */
  readonly decisions: readonly DecisionSummary[];
}

/** A check succeeds when the member's daemon and its PostgreSQL both answer. */
export interface MemberHealth {
  /** False after three failed checks in a row, or after one for a primary that has been replaced. */
  readonly healthy: boolean;
  readonly lastHealthCheck: string | null;
  /** Failed checks in a row. */
  readonly failureCount: number;
  /** Of the last check, ms. Null: it failed. */
  readonly responseTime: number | null;
  /** The first of the failed checks. Null while the member is healthy. */
  readonly downSince: string | null;
}

export interface ServerStatus {
  readonly inRecovery: boolean;
  /** PostgreSQL's own clock. */
  readonly time: string | null;
  readonly version: number | null;
  /** The current LSN of a primary, the replay LSN of a standby. */
  readonly lsn: string | null;
  readonly connections: Connections | null;
  readonly slots: readonly SlotStatus[] | null;
  /** Absent: unknown, or its daemon is older. */
  readonly replicationLimits?: ReplicationLimits | undefined;
  readonly archive: ArchiveStatus | null;
  /** The file system that holds pg_wal. */
  readonly walDisk: { readonly freeBytes: number; readonly totalBytes: number } | null;
}

export interface Connections {
  readonly used: number;
  readonly max: number;
  /** By the `state` of pg_stat_activity. */
  readonly byState: Readonly<Record<string, number>>;
}

export interface ReplicationLimits {
  readonly maxSenders: number;
  readonly maxSlots: number;
  /** The application_name of each WAL sender, except those of the daemons' brief queries. */
  readonly senders: readonly string[];
}

export interface SlotStatus {
  readonly name: string;
  readonly type: 'physical' | 'logical';
  readonly active: boolean;
  readonly retainedBytes: number | null;
  readonly lost: boolean;
}

export interface ArchiveStatus {
  readonly state: 'off' | 'ok' | 'failing';
  readonly pendingFiles: number | null;
  readonly lastArchivedWal: string | null;
  readonly lastArchivedAt: string | null;
  readonly lastFailedWal: string | null;
}

export interface ReplicationStatus {
  /** The member that this standby streams from. Null: it is not known to stream. */
  readonly upstream: string | null;
  /** The `sync_state` of pg_stat_replication. */
  readonly syncState: string | null;
  readonly sentLsn: string | null;
  readonly writeLsn: string | null;
  readonly flushLsn: string | null;
  readonly replayLsn: string | null;
  /** How far replay is behind the primary. Both are 0 when everything is replayed. */
  readonly lagBytes: number | null;
  readonly lagSeconds: number | null;
}

export interface Promotion {
  readonly eligible: boolean;
  /** Why the member is not eligible, or why another one would win. Null for the winner. */
  readonly reason: string | null;
}

export interface JobProgress {
  readonly kind: string;
  readonly phase: string;
  readonly startedAt: string;
  /** Null when the tool reports none. */
  readonly percent: number | null;
}

export interface DecisionSummary {
  readonly at: string | null;
  readonly rule: string;
  readonly why: string;
  readonly level: 'info' | 'warning' | 'error';
}
