/**
 * Response schemas of the monitoring routes, built when `/openapi.json` is first requested.
 * The views take their return types from here, so the return types of these functions are inferred.
 */
import { z } from 'zod';
import { clusterState, failoverRecord } from '../../protocol/status-schemas.ts';

export const FAILOVER_KINDS = ['failover', 'switchover', 'unknown'] as const;

const text = (): z.ZodNullable<z.ZodString> => z.string().nullable();
const time = (): z.ZodNullable<z.ZodString> => text().describe('ISO 8601.');
const lsn = (): z.ZodNullable<z.ZodString> => text().describe('An LSN such as 0/3000148.');
const amount = (): z.ZodNullable<z.ZodNumber> => z.number().nullable();

export const overallHealth = () => z.enum(['healthy', 'degraded', 'unhealthy']);

export const envelope = () =>
  z.object({
    scope: z.string(),
    source: z.string().describe('The member that collected the status.'),
    problems: z.array(z.string()).readonly().describe('What is wrong, stale or unknown.'),
    timestamp: z.string().describe('When the status was collected, ISO 8601.'),
  });

export const identity = () =>
  z.object({
    name: z.string(),
    healthy: z.boolean().describe('False after three failed checks in a row.'),
    stale: text().describe("Why the member's values are old or incomplete."),
  });

export function databaseHealth() {
  const server = identity().extend({ in_recovery: z.boolean().nullable() });
  const replica = server.extend({ replica_time: time(), wal_replay_lsn: lsn() });
  return envelope().extend({
    status: overallHealth(),
    database: z.object({
      type: z.literal('postgresql'),
      master: server.extend({ master_time: time(), wal_lsn: lsn() }).nullable(),
      replica: replica.nullable().describe('The first replica that answers, or else the first.'),
      replicas: z.array(replica),
    }),
  });
}

export const replicationLag = () =>
  envelope().extend({
    primary: identity().extend({ wal_lsn: lsn() }).nullable(),
    replicas: z.array(
      identity().extend({
        state: z.string(),
        upstream: text(),
        sync_state: text(),
        sent_lsn: lsn(),
        write_lsn: lsn(),
        flush_lsn: lsn(),
        replay_lsn: lsn(),
        lag_bytes: amount(),
        lag_seconds: amount(),
      }),
    ),
  });

export const pool = () =>
  z.object({
    database: z.string(),
    user: z.string(),
    pool_mode: z.string(),
    paused: z.boolean(),
    cl_active: z.number(),
    cl_waiting: z.number(),
    sv_active: z.number(),
    sv_idle: z.number(),
    maxwait: z.number().describe('How long the oldest waiting client has waited, in seconds.'),
  });

export const connections = () =>
  envelope().extend({
    nodes: z.array(
      identity().extend({
        role: z.string(),
        used: amount(),
        maximum: amount(),
        by_state: z.record(z.string(), z.number()).nullable(),
      }),
    ),
    poolers: z
      .array(z.object({ address: z.string(), error: text(), pools: z.array(pool()).nullable() }))
      .optional()
      .describe('The PgBouncers in tenure.poolers of the answering member, if it has any.'),
  });

export const node = () =>
  identity().extend({
    host: text(),
    port: amount(),
    role: z.string(),
    state: z.string(),
    timeline: amount(),
    lastHealthCheck: time(),
    failureCount: z.number().describe('Failed checks in a row.'),
    responseTime: amount().describe('Of the last check, in ms. Null if it failed.'),
    downSince: time(),
  });

export const failoverHealth = () =>
  envelope().extend({
    status: overallHealth(),
    state: clusterState(),
    primary: node().nullable(),
    standbys: z.array(
      node().extend({
        promotionEligible: z.boolean().describe('Also false while eligibility is unknown.'),
        reason: text().describe('Why the standby is not eligible.'),
        lagBytes: amount(),
      }),
    ),
  });

export const failoverStatus = () =>
  failoverHealth().extend({
    paused: z.boolean(),
    synchronousMode: z.enum(['off', 'on', 'quorum']),
    failoverCandidate: text().describe('The standby that would win a failover now.'),
    etcd: z.object({ reachable: z.boolean(), lastReadAt: time() }),
    lastFailover: failoverRecord().nullable().describe('The last change of primary, of any kind.'),
  });

export const failoverHistory = () =>
  envelope().extend({
    history: z.array(failoverRecord()).describe('Newest first.'),
    total: z.number().describe('Matching records before limit is applied.'),
  });

export const failoverMetrics = () =>
  envelope().extend({
    state: clusterState(),
    totalFailovers: amount(),
    totalSwitchovers: amount(),
    totalRecoveries: z.number(),
    healthCheckFailures: z.number(),
    primaryHealthy: z.boolean(),
    healthyStandbys: z.number(),
    totalStandbys: z.number(),
    lastFailoverAt: time(),
    averageFailoverMs: amount().describe(
      'Over the failovers in the history whose start was observed.',
    ),
  });
