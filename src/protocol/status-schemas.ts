/** Schemas of the status model, for peers' reports and the OpenAPI document. An idle daemon builds none. */

import { z } from 'zod';
import { discardedCommits } from '../base/discarded-commits.ts';
import { backupStatus } from './backup-schema.ts';
import type {
  ArchiveStatus,
  ClusterState,
  ClusterStatus,
  Connections,
  DecisionSummary,
  JobProgress,
  MemberHealth,
  MemberStatus,
  ReplicationLimits,
  ReplicationStatus,
  ServerStatus,
  SlotStatus,
} from './cluster-status.ts';
import type { FailoverRecord } from './failover-record.ts';
import { clusterHealth } from './health-schemas.ts';
import { receiverStatus } from './notifications.ts';
import { otherSiteSchema } from './other-site.ts';
import { resources } from './resources.ts';

const text = (): z.ZodType<string | null> => z.string().nullable();
const number = (): z.ZodType<number | null> => z.number().nullable();
export const lsnBytes = (): z.ZodType<number | null> => z.int().nonnegative().nullable();

export const clusterState = (): z.ZodType<ClusterState> =>
  z.enum([
    'healthy',
    'degraded',
    'failover_in_progress',
    'failover_complete',
    'recovery_in_progress',
    'unknown',
  ]);

export const connections = (): z.ZodType<Connections> =>
  z.object({ used: z.number(), max: z.number(), byState: z.record(z.string(), z.number()) });

const replicationLimits = (): z.ZodType<ReplicationLimits> =>
  z.object({ maxSenders: z.number(), maxSlots: z.number(), senders: z.array(z.string()) });

const slot = (): z.ZodType<SlotStatus> =>
  z.object({
    name: z.string(),
    type: z.enum(['physical', 'logical']),
    active: z.boolean(),
    retainedBytes: number(),
    lost: z.boolean(),
  });

const archive = (): z.ZodType<ArchiveStatus> =>
  z.object({
    state: z.enum(['off', 'ok', 'failing']),
    pendingFiles: number(),
    lastArchivedWal: text(),
    lastArchivedAt: text(),
    lastFailedWal: text(),
  });

const walDisk = (): z.ZodType<ServerStatus['walDisk']> =>
  z.object({ freeBytes: z.number(), totalBytes: z.number() }).nullable();

export const jobProgress = (): z.ZodType<JobProgress> =>
  z.object({ kind: z.string(), phase: z.string(), startedAt: z.string(), percent: number() });

export const decisionSummary = (): z.ZodType<DecisionSummary> =>
  z.object({
    at: text(),
    rule: z.string(),
    why: z.string(),
    level: z.enum(['info', 'warning', 'error']),
  });

export const statistics = () =>
  z.object({
    inRecovery: z.boolean(),
    /** PostgreSQL's clock, ISO 8601. */
    time: z.string(),
    /** The flush LSN of a primary, the replay LSN of a standby. */
    lsn: lsnBytes(),
    receiveLsn: lsnBytes(),
    replayPaused: z.boolean(),
    /** Replay waits for a query. Older daemons omit this and the next two fields. */
    replayBlocked: z.boolean().optional(),
    /** The age of the oldest statement whose commit waits for a standby. Null: none waits. */
    commitWaitMs: number().optional(),
    /** The recovery commands that fail or hang, each as a sentence. */
    archiveProblems: z.array(z.string()).optional(),
    /** Null: no WAL receiver is streaming. */
    receiver: z.object({ host: text(), port: number() }).nullable(),
    connections: connections(),
    /** Older daemons omit it. */
    replicationLimits: replicationLimits().optional(),
    /** Sessions other than the daemons' own. Older daemons omit it. */
    clients: z
      .object({
        count: z.number(),
        /** The oldest open transaction. */
        oldest: z
          .object({
            pid: z.number(),
            application: z.string(),
            state: text(),
            startedAt: z.string(),
            ageMs: z.number(),
          })
          .nullable(),
      })
      .optional(),
    /** Newest connection first. */
    senders: z.array(
      z.object({
        /** The standby's application_name. */
        name: z.string(),
        syncState: text(),
        sentLsn: lsnBytes(),
        writeLsn: lsnBytes(),
        flushLsn: lsnBytes(),
        replayLsn: lsnBytes(),
        replayLagSeconds: number(),
      }),
    ),
    slots: z.array(slot()),
    archive: archive(),
    walDisk: walDisk(),
  });

export const memberHealth = (): z.ZodType<MemberHealth> =>
  z.object({
    healthy: z.boolean(),
    lastHealthCheck: text(),
    failureCount: z.number(),
    responseTime: number(),
    downSince: text(),
  });

const server = (): z.ZodType<ServerStatus> =>
  z.object({
    inRecovery: z.boolean(),
    time: text(),
    version: number(),
    lsn: text(),
    connections: connections().nullable(),
    replicationLimits: replicationLimits().optional(),
    slots: z.array(slot()).nullable(),
    archive: archive().nullable(),
    walDisk: walDisk(),
  });

export const replication = (): z.ZodType<ReplicationStatus> =>
  z.object({
    upstream: text(),
    syncState: text(),
    sentLsn: text(),
    writeLsn: text(),
    flushLsn: text(),
    replayLsn: text(),
    lagBytes: number(),
    lagSeconds: number(),
  });

const member = (): z.ZodType<MemberStatus> =>
  z.object({
    name: z.string(),
    host: text(),
    port: number(),
    apiUrl: text(),
    tags: z.looseObject({}),
    drained: z.object({ since: text() }).optional(),
    role: z.string(),
    state: z.string(),
    timeline: number(),
    stale: text(),
    slow: z.literal(true).optional(),
    observedAt: text(),
    pendingRestart: z.boolean(),
    outdated: z
      .object({ running: z.string(), installed: text(), replaced: z.array(z.string()) })
      .optional(),
    health: memberHealth(),
    server: server().nullable(),
    resources: resources().optional(),
    replication: replication().nullable(),
    promotion: z.object({ eligible: z.boolean(), reason: text() }).nullable(),
    job: jobProgress().nullable(),
    decisions: z.array(decisionSummary()),
    notifications: z.array(receiverStatus()).optional(),
    discarded: z.array(discardedCommits()).optional(),
  });

export const failoverRecord = (): z.ZodType<FailoverRecord> =>
  z.object({
    timeline: z.number(),
    kind: z.enum(['failover', 'switchover', 'unknown']),
    from: text(),
    to: text(),
    cause: text(),
    at: text(),
    phases: z.array(z.object({ name: z.string(), ms: z.number() })),
    bytesLost: number(),
    bytesLostExact: z.boolean(),
  });

export const clusterStatus = (): z.ZodType<ClusterStatus> =>
  z.object({
    scope: z.string(),
    source: z.string(),
    collectedAt: z.string(),
    state: clusterState(),
    problems: z.array(z.string()),
    faults: z.array(z.object({ id: z.string(), member: text(), text: z.string() })).optional(),
    health: clusterHealth().optional(),
    etcd: z.object({
      reachable: z.boolean(),
      lastReadAt: text(),
      voters: z
        .array(
          z.object({
            name: z.string(),
            host: z.string(),
            healthy: z.boolean().nullable(),
            drained: z.boolean(),
          }),
        )
        .optional(),
    }),
    otherSite: otherSiteSchema().optional(),
    silences: z
      .array(
        z.object({
          id: z.string(),
          member: z.string().optional(),
          subject: z.string().optional(),
          reason: z.string(),
          until: z.string(),
        }),
      )
      .optional(),
    leader: z.object({ name: z.string(), leaseLeftMs: number() }).nullable(),
    ttlMs: z.number(),
    paused: z.boolean(),
    synchronousMode: z.enum(['off', 'on', 'quorum']),
    synchronousModeStrict: z.literal(true).optional(),
    failsafeMode: z.literal(true).optional(),
    failoverCandidate: text(),
    takeover: z
      .object({
        afterMs: z.number(),
        obstacle: text(),
        standbyTimeoutMs: z.number().optional(),
        unsetTimeouts: z.array(z.string()).optional(),
      })
      .optional(),
    members: z.array(member()),
    failovers: z.array(failoverRecord()),
    backup: backupStatus().optional(),
    upgrade: z.object({ phase: z.string(), text: z.string() }).optional(),
    restore: z.object({ phase: z.string(), text: z.string() }).optional(),
    procedure: z
      .object({
        kind: z.string(),
        title: z.string(),
        progress: z.string(),
        membersDone: z.object({ done: z.number(), total: z.number() }).optional(),
        command: z.string(),
        startedAt: z.string(),
        running: z.boolean(),
        members: z.array(z.string()).optional(),
      })
      .optional(),
    totals: z.object({
      failovers: z.number(),
      switchovers: z.number(),
      recoveries: z.number(),
      healthCheckFailures: z.number(),
    }),
  });
