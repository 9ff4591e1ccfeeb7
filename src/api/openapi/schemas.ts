/** Schemas of responses and of health-check parameters. They are used only for documentation. */
import { z } from 'zod';

export const anyObject = (): z.ZodType => z.looseObject({});

export const problem = (): z.ZodType =>
  z.object({
    error: z.string().describe('A stable code, such as bad_request.'),
    message: z.string(),
    faults: z.array(z.string()).optional().describe('With invalid_config: one line per bad value.'),
  });

export const nodeStatus = (): z.ZodType =>
  z.object({
    state: z.string(),
    role: z.string(),
    postmaster_start_time: z.string().optional(),
    server_version: z.number().optional(),
    timeline: z.number().nullish(),
    xlog: z
      .object({
        location: z.number(),
        received_location: z.number(),
        replayed_location: z.number(),
        replayed_timestamp: z.string().nullable(),
        paused: z.boolean(),
      })
      .partial()
      .optional()
      .describe('WAL positions in bytes. Absent while PostgreSQL does not respond.'),
    replication_state: z.string().optional(),
    replication: z.array(anyObject()).optional(),
    sync_standby: z.boolean().optional(),
    quorum_standby: z.boolean().optional(),
    pause: z.boolean().optional(),
    cluster_unlocked: z.boolean().optional(),
    failsafe_mode_is_active: z.boolean().optional(),
    watchdog_failed: z.boolean().optional(),
    dcs_last_seen: z.number(),
    database_system_identifier: z.string().optional(),
    ...memberFields(),
    patroni: z.object({ version: z.string(), scope: z.string(), name: z.string() }),
    tenure: z.object({
      version: z.string(),
      rule: z.string().nullable().describe('The rule behind the latest decision.'),
      why: z.string().nullable(),
      lease: z.object({ holder: z.string().nullable(), time_left_ms: z.number().nullable() }),
      guard: z.string(),
      watchdog: z.string(),
      job: anyObject().nullable(),
      clone_error: z.string().optional().describe('Why the latest clone failed.'),
      last_timeout_ms: z
        .number()
        .optional()
        .describe('The time since PostgreSQL last failed to answer the daemon in time.'),
      login_worked_ms: z
        .number()
        .optional()
        .describe("The time since the daemon's latest new login to PostgreSQL, if that worked."),
      flush_ms: z.number().optional().describe("The slowest of the daemon's latest disk flushes."),
      cpu_wait_ratio: z
        .number()
        .optional()
        .describe('How many times as long the daemon waits for a processor as it runs.'),
      unarchived_files: z
        .number()
        .optional()
        .describe('WAL files that the daemon still has to archive.'),
      config_revision: z
        .number()
        .optional()
        .describe('The etcd revision of the configuration that pending_restart reflects.'),
      binaries: anyObject()
        .optional()
        .describe('The running and installed PostgreSQL versions, and the replaced libraries.'),
    }),
  });

function memberFields(): z.ZodRawShape {
  return {
    tags: anyObject().optional(),
    pending_restart: z.boolean().optional(),
    pending_restart_reason: anyObject().optional(),
    scheduled_restart: anyObject().optional(),
  };
}

export function cluster(): z.ZodType {
  const text = z.string().optional();
  const lag = z.union([z.number(), z.literal('unknown')]).optional();
  const member = z.object({
    name: z.string(),
    role: z.enum(['leader', 'standby_leader', 'sync_standby', 'quorum_standby', 'replica']),
    state: z.string().nullable(),
    api_url: z.string().nullable(),
    host: text,
    port: z.number().optional(),
    timeline: z.number().optional(),
    ...memberFields(),
    receive_lag: lag,
    receive_lsn: text,
    replay_lag: lag,
    replay_lsn: text,
    lag,
    lsn: text,
  });
  return z.object({
    members: z.array(member),
    pause: z.boolean().optional(),
    scheduled_switchover: z.object({ at: z.string(), from: text, to: text }).optional(),
    scope: z.string(),
  });
}

export const history = (): z.ZodType =>
  z.array(
    z
      .array(z.union([z.number(), z.string()]))
      .describe('Timeline, switch LSN in bytes, reason and, if known, time and new leader.'),
  );

export const failsafeMembers = (): z.ZodType => z.record(z.string(), z.string());

const maxLag = (): z.ZodType =>
  z.string().optional().describe('Maximum lag, in bytes or with a unit, such as 16MB.');

export const tagQuery = (): z.ZodObject =>
  z.object({
    tags: z
      .record(z.string().regex(/^tag_/), z.string())
      .optional()
      .describe('Any number of tag_<name>=<value> parameters. All must match.'),
  });

const hold = (): z.ZodType =>
  z
    .string()
    .optional()
    .describe("Wait up to that many ms while the answer agrees with HAProxy's send-state header.");

export const primaryQuery = (): z.ZodType =>
  z.object({
    hold: hold(),
    watch: z
      .string()
      .optional()
      .describe(
        'If present, a failing check waits up to 900 ms for a promotion, and a passing one has the header Tenure-Timeline.',
      ),
  });

export const replicaQuery = (): z.ZodType =>
  tagQuery().extend({
    lag: maxLag(),
    replication_state: z
      .string()
      .optional()
      .describe('Required state: streaming, or in archive recovery.'),
    hold: hold(),
    drain: z
      .string()
      .optional()
      .describe(
        'Answer 404 instead of 503 if only the noloadbalance tag fails the check, or for the first 10 s beyond tenure.maximum_lag_on_reads.',
      ),
  });

export const readinessQuery = (): z.ZodType =>
  z.object({
    lag: maxLag(),
    mode: z.string().optional().describe('write compares received WAL instead of replayed WAL.'),
  });
