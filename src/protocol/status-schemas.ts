/**
 * The fields of the cluster status. The types in cluster-status.ts, the parsers of the peers' reports and the OpenAPI
 * document all come from these schemas.
 *
 * Null means unknown unless a field says otherwise. Times are ISO 8601, and LSNs are `X/Y`.
 */

import { z } from 'zod';
import { discardedCommits } from '../base/discarded-commits.ts';
import { action } from './actions.ts';
import { backupStatus } from './backup-schema.ts';
import { clusterHealth } from './health-schemas.ts';
import { receiverStatus } from './notifications.ts';
import { otherSiteSchema } from './other-site.ts';
import { resources } from './resources.ts';

const text = (): z.ZodType<string | null> => z.string().nullable();
const number = (): z.ZodType<number | null> => z.number().nullable();
export const lsnBytes = (): z.ZodType<number | null> => z.int().nonnegative().nullable();

export const CLUSTER_STATES = [
  'healthy',
  'degraded',
  'failover_in_progress',
  'failover_complete',
  'recovery_in_progress',
  'unknown',
] as const;
export const clusterState = () => z.enum(CLUSTER_STATES);

export const connections = () =>
  z.object({
    used: z.number(),
    max: z.number(),
    /** By the `state` of pg_stat_activity. */
    byState: z.record(z.string(), z.number()),
  });

export const replicationLimits = () =>
  z.object({
    maxSenders: z.number(),
    maxSlots: z.number(),
    /** The application_name of each WAL sender, except those of the daemons' brief queries. */
    senders: z.array(z.string()),
  });

export const slot = () =>
  z.object({
    name: z.string(),
    type: z.enum(['physical', 'logical']),
    active: z.boolean(),
    retainedBytes: number(),
    lost: z.boolean(),
  });

export const archive = () =>
  z.object({
    state: z.enum(['off', 'ok', 'failing']),
    pendingFiles: number(),
    lastArchivedWal: text(),
    lastArchivedAt: text(),
    lastFailedWal: text(),
  });

const walDisk = () => z.object({ freeBytes: z.number(), totalBytes: z.number() }).nullable();

export const jobProgress = () =>
  z.object({
    kind: z.string(),
    phase: z.string(),
    startedAt: z.string(),
    /** Null when the tool reports none. */
    percent: number(),
  });

export const decisionSummary = () =>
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
    /** Replay waits for a query. */
    replayBlocked: z.boolean(),
    /** The age of the oldest statement whose commit waits for a standby. Null: none waits. */
    commitWaitMs: number(),
    /** The recovery commands that fail or hang, each as a sentence. */
    archiveProblems: z.array(z.string()),
    /** Null: no WAL receiver is streaming. */
    receiver: z.object({ host: text(), port: number() }).nullable(),
    connections: connections(),
    replicationLimits: replicationLimits(),
    /** Sessions other than the daemons' own. */
    clients: z.object({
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
    }),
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

/** A check succeeds when the member's daemon and its PostgreSQL both answer. */
export const memberHealth = () =>
  z.object({
    /** False after three failed checks in a row, or after one for a primary that has been replaced. */
    healthy: z.boolean(),
    lastHealthCheck: text(),
    /** Failed checks in a row. */
    failureCount: z.number(),
    /** Of the last check, ms. Null: it failed. */
    responseTime: number(),
    /** The first of the failed checks. Null while the member is healthy. */
    downSince: text(),
  });

export const server = () =>
  z.object({
    inRecovery: z.boolean(),
    /** PostgreSQL's own clock. */
    time: text(),
    version: number(),
    /** The current LSN of a primary, the replay LSN of a standby. */
    lsn: text(),
    connections: connections().nullable(),
    /** Absent: unknown. */
    replicationLimits: replicationLimits().optional(),
    slots: z.array(slot()).nullable(),
    archive: archive().nullable(),
    /** The file system that holds pg_wal. */
    walDisk: walDisk(),
  });

export const replication = () =>
  z.object({
    /** The member that this standby streams from. Null: it is not known to stream. */
    upstream: text(),
    /** The `sync_state` of pg_stat_replication. */
    syncState: text(),
    sentLsn: text(),
    writeLsn: text(),
    flushLsn: text(),
    replayLsn: text(),
    /** How far replay is behind the primary. Both are 0 when everything is replayed. */
    lagBytes: number(),
    lagSeconds: number(),
    /** Present while its replay is paused, as by `pg_wal_replay_pause()`. */
    replayPaused: z.literal(true).optional(),
  });

export const promotion = () =>
  z.object({
    eligible: z.boolean(),
    /** Why the member is not eligible, or why another one would win. Null for the winner. */
    reason: text(),
  });

/** The sentences that `why` shows for discarded commits. */
const discardedText = () =>
  z.object({ title: z.string(), tables: z.array(z.string()), detail: z.string(), command: text() });

export const member = () =>
  z.object({
    name: z.string(),
    host: text(),
    port: number(),
    apiUrl: text(),
    tags: z.looseObject({}),
    /** Present from `tenurectl drain` until `undrain`, also while the machine is off. */
    drained: z.object({ since: text() }).optional(),
    /** Patroni's word for the last known role. A replaced primary that does not answer is `demoted`. */
    role: z.string(),
    /** As `tenurectl list` shows it, or `unknown` when the member does not answer. */
    state: z.string(),
    timeline: number(),
    /** Why this member's values are old or incomplete. Null: they are current. */
    stale: text(),
    /** Its daemon's answer timed out, although its port accepts connections and its lease has not expired. */
    slow: z.literal(true).optional(),
    /** Its daemon cannot be reached, but has renewed its lease since, and its member key says that PostgreSQL runs. */
    runs: z.literal(true).optional(),
    /** When the values were observed. */
    observedAt: text(),
    pendingRestart: z.boolean(),
    /** Present if its release of Tenure is more than one from that of the reporting daemon. It continues the member's name. */
    refusedRelease: z.string().optional(),
    /** Present while PostgreSQL runs other files than are installed. */
    outdated: z
      .object({
        running: z.string(),
        /** Null: the installed program is missing or does not run. */
        installed: text(),
        /** The program and the libraries that were replaced since PostgreSQL started. */
        replaced: z.array(z.string()),
      })
      .optional(),
    health: memberHealth(),
    server: server().nullable(),
    /** Absent: its daemon does not answer, or is Patroni. */
    resources: resources().optional(),
    /** Null for the primary. */
    replication: replication().nullable(),
    /** Null for the leader. */
    promotion: promotion().nullable(),
    /** Null: no job is known to be running. */
    job: jobProgress().nullable(),
    /** Newest first; the first is in force. */
    decisions: z.array(decisionSummary()),
    /** Absent: it sends no notifications, or does not answer. */
    notifications: z.array(receiverStatus()).optional(),
    /** Commits that its rewinds and clones have discarded, oldest first. Absent: none, or it does not answer. */
    discarded: z.array(discardedCommits().extend({ text: discardedText().optional() })).optional(),
  });

/** One change of the primary, as the new primary measured it. Null means unknown. */
export const failoverRecord = () =>
  z.object({
    /** The timeline that the promotion began. */
    timeline: z.number(),
    /** `unknown`: only `/history` has it, as when Patroni promoted or the primary stayed the same. */
    kind: z.enum(['failover', 'switchover', 'unknown']),
    from: text(),
    to: text(),
    cause: text(),
    /** When the new primary began to accept writes, ISO 8601. */
    at: text(),
    /**
     * Consecutive; the last one ends at `at`. One of `lease expiry`, `detection`, `shutdown` and `primary down`, then
     * `election` and `promotion`. Leading phases that nobody observed are left out.
     */
    phases: z.array(z.object({ name: z.string(), ms: z.number() })),
    /** WAL of the old primary that the new one lacks. */
    bytesLost: number(),
    /** False: `bytesLost` is a lower bound, from the old primary's last published LSN. */
    bytesLostExact: z.boolean(),
    /**
     * The commits in that WAL, as a member counted them before its rewind or clone. `id` names its kept WAL. Unless the
     * count is `complete`, it is a lower bound. Absent: nobody has counted them.
     */
    discarded: z
      .object({ member: z.string(), id: z.string(), commits: z.int(), complete: z.boolean() })
      .optional(),
    /** Whether commits were lost, and that answer as a sentence. Only the cluster status has it. */
    loss: z.object({ state: z.enum(['unknown', 'none', 'commits']), text: z.string() }).optional(),
  });

export const fault = () =>
  z.object({
    /** A `FaultId` of the daemon's release. */
    id: z.string(),
    member: text(),
    text: z.string(),
  });

export const voter = () =>
  z.object({
    name: z.string(),
    host: z.string(),
    /** Null: it does not answer, but is not among the configured endpoints either. */
    healthy: z.boolean().nullable(),
    /** It runs on the machine of a drained member. */
    drained: z.boolean(),
  });

const takeover = () =>
  z.object({
    afterMs: z.number(),
    obstacle: text(),
    /** Absent: `standby_timeout` is not set, or strict mode makes it irrelevant. */
    standbyTimeoutMs: z.number().optional(),
    /** Those of `standby_timeout` and `hang_timeout` that are not set. Absent: both are. */
    unsetTimeouts: z.array(z.string()).optional(),
  });

const procedure = () =>
  z.object({
    kind: z.string(),
    title: z.string(),
    progress: z.string(),
    /** Of a rolling restart. */
    membersDone: z.object({ done: z.number(), total: z.number() }).optional(),
    /** The command that continues it. */
    command: z.string(),
    startedAt: z.string(),
    running: z.boolean(),
    /** The members that its present step takes out of service. */
    members: z.array(z.string()).optional(),
  });

const totals = () =>
  z.object({
    /** Unplanned changes of the primary. */
    failovers: z.number(),
    switchovers: z.number(),
    /** Members that `source` saw become healthy again, since its start. */
    recoveries: z.number(),
    /** Failed checks by `source`, since its start. */
    healthCheckFailures: z.number(),
  });

export const clusterStatus = () =>
  z.object({
    scope: z.string(),
    /** The member that collected this. */
    source: z.string(),
    collectedAt: z.string(),
    state: clusterState(),
    /** One sentence for each thing that is wrong, stale or unknown. */
    problems: z.array(z.string()),
    /** Those of `problems` that degrade the cluster. Absent: none. */
    faults: z.array(fault()).optional(),
    /** The result of the health checks. Absent: unknown. */
    health: clusterHealth().optional(),
    /** While etcd is unreachable, the leader and the member list date from `lastReadAt`. */
    etcd: z.object({
      reachable: z.boolean(),
      lastReadAt: text(),
      /** Absent: they could not be listed. */
      voters: z.array(voter()).optional(),
    }),
    /** Absent: there is no site of `init --standby-of`, or the leader's machine has not reported on it. */
    otherSite: otherSiteSchema().optional(),
    /** The machines whose clocks no majority agrees with. `outvoted`: the others are a majority. Absent: none is known. */
    wrongClocks: z
      .array(z.object({ name: z.string(), aheadSeconds: z.number(), outvoted: z.boolean() }))
      .optional(),
    /** Those in force. Absent: none. */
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
    /** Null: nobody held the leader key at the last read. */
    leader: z.object({ name: z.string(), leaseLeftMs: number() }).nullable(),
    ttlMs: z.number(),
    paused: z.boolean(),
    synchronousMode: z.enum(['off', 'on', 'quorum']),
    /** This field and the next one are present while the mode is in force. */
    synchronousModeStrict: z.literal(true).optional(),
    failsafeMode: z.literal(true).optional(),
    /** The machines that have a commit when the primary acknowledges it, by `/sync` if it does not answer. Absent: unknown. */
    commitCopies: z.number().optional(),
    /** The standby that would win a failover now. Null: none could. */
    failoverCandidate: text(),
    /** Present with `tenure.takeover_after`. `obstacle`: why a failover would wait for the lease all the same. */
    takeover: takeover().optional(),
    /** Sorted by name. A member whose key has expired stays listed until it is removed. */
    members: z.array(member()),
    /** The latest action of each kind and member within a day, newest first. Absent: none is known. */
    actions: z.array(action()).optional(),
    /** Newest first, switchovers included. */
    failovers: z.array(failoverRecord()),
    /** Absent without `tenure.backup`, and until the backup state has been read from etcd. */
    backup: backupStatus().optional(),
    /** A major upgrade or its rollback, until `tenurectl upgrade --finish`. `text` is one line for people. */
    upgrade: z.object({ phase: z.string(), text: z.string() }).optional(),
    /** A restore in place or its rollback, until it is cancelled or finished. */
    restore: z.object({ phase: z.string(), text: z.string() }).optional(),
    /** A rolling restart, drain or upgrade. `running` is false once its command has stopped. */
    procedure: procedure().optional(),
    totals: totals(),
  });
