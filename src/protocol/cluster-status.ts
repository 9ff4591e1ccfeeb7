/**
 * The types of the cluster-wide status, which is served at `GET /api/db/status`. The dashboard, the monitoring
 * routes, the metrics and `tenurectl` are views of it. status-schemas.ts defines and explains each field.
 */

import type { Parsed } from './parsed.ts';
import type * as schemas from './status-schemas.ts';

export type ClusterState = Parsed<typeof schemas.clusterState>;
export type Fault = Parsed<typeof schemas.fault>;
export type ClusterStatus = Parsed<typeof schemas.clusterStatus>;
export type VoterStatus = Parsed<typeof schemas.voter>;
export type MemberStatus = Parsed<typeof schemas.member>;
export type MemberHealth = Parsed<typeof schemas.memberHealth>;
export type ServerStatus = Parsed<typeof schemas.server>;
export type ReplicationLimits = Parsed<typeof schemas.replicationLimits>;
export type SlotStatus = Parsed<typeof schemas.slot>;
export type ArchiveStatus = Parsed<typeof schemas.archive>;
export type ReplicationStatus = Parsed<typeof schemas.replication>;
export type Promotion = Parsed<typeof schemas.promotion>;
export type JobProgress = Parsed<typeof schemas.jobProgress>;
export type DecisionSummary = Parsed<typeof schemas.decisionSummary>;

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
  | 'failover.single-copy'
  | 'failover.member-down'
  | 'failover.api-unreachable'
  | 'failover.no-member-key'
  | 'failover.not-promotable'
  | 'failover.disk-hangs'
  | 'failover.degraded-primary'
  | 'failover.degraded-standby'
  | 'failover.fault-follows-role'
  | 'failover.flapping-link'
  | 'failover.not-streaming'
  | 'failover.commits-wait'
  | 'failover.lagging'
  | 'failover.replay-paused'
  | 'data.damaged'
  | 'archive.failing'
  | 'slots.logical-unusable';

/** Whether `pg_stat_replication` shows the member as `sync` or `quorum`. `/sync` in etcd may differ for a moment. */
export function hasSynchronousState({ replication }: MemberStatus): boolean {
  return replication?.syncState === 'sync' || replication?.syncState === 'quorum';
}
