/**
 * Reads a member's report: the body of `/patroni`, to which `/api/db/node` adds `monitor`. One format
 * thus covers Patroni, and a daemon that refuses the login or whose monitoring query failed.
 */

import { z } from 'zod';
import { discardedCommits } from '../base/discarded-commits.ts';
import { isObject } from '../base/objects.ts';
import { parseJson } from '../core/model/input-limits.ts';
import type { PeerFacts } from '../core/model/model.ts';
import { peerFacts } from '../peers/peers.ts';
import { action } from '../protocol/actions.ts';
import { type PeerChecks, peerChecks } from '../protocol/health-schemas.ts';
import { receiverStatus } from '../protocol/notifications.ts';
import type { DeepReadonly } from '../protocol/parsed.ts';
import { resources } from '../protocol/resources.ts';
import type { SenderStatistics, Statistics } from '../protocol/statistics.ts';
import { decisionSummary, jobProgress, lsnBytes, statistics } from '../protocol/status-schemas.ts';

/** The field `monitor` of a report. */
export type MonitorFields = DeepReadonly<NonNullable<Body['monitor']>>;

export interface Report extends MonitorFields {
  readonly role: string;
  readonly state: string;
  readonly timeline: number | null;
  readonly pendingRestart: boolean;
  readonly leaseLeftMs: number | null;
  /** Null: PostgreSQL did not answer. */
  readonly server: ServerReport | null;
  /** The same answer as the leader race reads it. */
  readonly facts: PeerFacts;
  /** Absent: its daemon runs no health checks. */
  readonly checks?: PeerChecks;
}

export interface ServerReport
  extends Pick<Statistics, 'inRecovery' | 'lsn' | 'receiveLsn' | 'replayPaused' | 'senders'> {
  readonly version: number | null;
  readonly streaming: boolean;
}

export interface MemberIdentity {
  readonly scope: string;
  readonly name: string;
}

const bodySchema = () =>
  z.object({
    role: z.string().default('unknown'),
    state: z.string(),
    timeline: z.int().nullish(),
    server_version: z.number().nullish(),
    pending_restart: z.boolean().default(false),
    replication_state: z.string().nullish(),
    xlog: z
      .object({
        location: lsnBytes(),
        received_location: lsnBytes(),
        replayed_location: lsnBytes(),
        paused: z.boolean().nullable(),
      })
      .partial()
      .nullish(),
    replication: z
      .array(
        z.object({
          application_name: z.string().nullish(),
          state: z.string().nullish(),
          sync_state: z.string().nullish(),
        }),
      )
      .nullish(),
    tenure: z
      .object({
        rule: z.string().nullish(),
        why: z.string().nullish(),
        lease: z.object({ time_left_ms: z.number().nullish() }).optional(),
      })
      .optional(),
    checks: peerChecks().optional().catch(undefined),
    monitor: z
      .object({
        /** Of the values from PostgreSQL. */
        ageMs: z.int32().nonnegative(),
        statistics: statistics().nullable(),
        // A newer daemon may report kinds that this one does not know.
        resources: resources().optional().catch(undefined),
        /** Why there are no statistics. */
        problem: z.string().nullable(),
        /** Only the leader reports this. A standby publishes it as an obstacle to its promotion. */
        diskHangs: z.boolean().optional(),
        job: jobProgress().nullable(),
        decisions: z.array(decisionSummary()),
        actions: z.array(action()).optional().catch(undefined),
        notifications: z.array(receiverStatus()).optional(),
        discarded: z.array(discardedCommits()).optional().catch(undefined),
      })
      .optional(),
  });

type Body = z.infer<ReturnType<typeof bodySchema>>;
let schema: z.ZodType<Body> | undefined;

/** @throws Error the text is not a status body, or another member now has the address */
export function bodyFrom(member: MemberIdentity, text: string): Record<string, unknown> {
  const body = parseJson(text);
  if (!isObject(body) || !isObject(body.patroni))
    throw new Error('the response is not the status of a member');
  // Old versions of Patroni do not send their name.
  const { scope, name = member.name } = body.patroni;
  if (scope !== member.scope) throw new Error('the response is from another cluster');
  if (name !== member.name) throw new Error('the response is from another member');
  return body;
}

/** @throws Error the report is invalid */
export function parseReport(member: MemberIdentity, text: string): Report {
  schema ??= bodySchema();
  const { data: body, error } = schema.safeParse(bodyFrom(member, text));
  if (error) throw new Error(`the response has an invalid ${error.issues[0]?.path.join('.')}`);
  const server = serverOf(body);
  return {
    ...(body.monitor ?? withoutMonitor(body)),
    role: body.role === 'master' ? 'primary' : body.role,
    state: server?.streaming ? 'streaming' : body.replication_state || body.state,
    timeline: body.timeline || null,
    pendingRestart: body.pending_restart,
    leaseLeftMs: body.tenure?.lease?.time_left_ms ?? null,
    server,
    facts: peerFacts(member.name, text),
    ...(body.checks && { checks: body.checks }),
  };
}

function withoutMonitor({ tenure, xlog, state }: Body): MonitorFields {
  const { rule, why } = tenure ?? {};
  const daemon = tenure ? 'without a login, its daemon' : 'Patroni';
  return {
    ageMs: 0,
    statistics: null,
    problem: xlog ? `${daemon} does not report connections, slots or archiving` : notRunning(state),
    job: null,
    decisions: rule && why ? [{ at: null, rule, why, level: 'info' }] : [],
  };
}

export function notRunning(state: string): string {
  return `PostgreSQL is not available (state: ${state})`;
}

function serverOf(body: Body): ServerReport | null {
  const { xlog, monitor } = body;
  const version = body.server_version ?? null;
  if (monitor?.statistics)
    return { ...monitor.statistics, version, streaming: monitor.statistics.receiver !== null };
  if (!xlog) return null;
  return {
    version,
    inRecovery: xlog.location === undefined,
    lsn: xlog.location || xlog.replayed_location || null,
    receiveLsn: xlog.received_location || null,
    replayPaused: xlog.paused === true,
    streaming: body.replication_state === 'streaming',
    senders: sendersOf(body),
  };
}

function sendersOf({ replication }: Body): SenderStatistics[] {
  return (replication ?? [])
    .filter(({ state }) => state === 'streaming' || state === 'catchup')
    .map((sender) => ({
      name: sender.application_name ?? '',
      syncState: sender.sync_state ?? null,
      sentLsn: null,
      writeLsn: null,
      flushLsn: null,
      replayLsn: null,
      replayLagSeconds: null,
    }));
}
