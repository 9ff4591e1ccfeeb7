/** Fetches what a member reports about itself and about the cluster. */

import { messageOf, orElse } from '../base/errors.ts';
import { isObject } from '../base/objects.ts';
import type { Binaries } from '../core/model/binaries.ts';
import type { Member } from '../core/model/model.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import type { Answer, MemberApi } from './member-api.ts';

/** The timeout for a request that a member can answer at once. */
export const ANSWER_MS = 5000;

export type MemberAddress = Pick<Member, 'name' | 'apiUrl'>;

/** The fields of `GET /patroni` that tenurectl uses (C-3.3). */
export interface State {
  readonly state?: string;
  readonly role?: string;
  readonly postmaster_start_time?: string;
  readonly server_version?: number;
  readonly timeline?: number | null;
  readonly replication_state?: string;
  readonly xlog?: {
    readonly location?: number;
    readonly received_location?: number;
    readonly replayed_location?: number;
    readonly paused?: boolean;
  };
  /** The rows of pg_stat_replication. */
  readonly replication?: readonly Partial<
    Readonly<Record<'application_name' | 'state' | 'sync_state', string>>
  >[];
  readonly tags?: Readonly<Record<string, unknown>>;
  readonly pending_restart?: boolean;
  readonly pending_restart_reason?: Readonly<
    Record<string, { readonly old_value?: unknown; readonly new_value?: unknown }>
  >;
  readonly patroni?: { readonly version?: string; readonly name?: string; readonly scope?: string };
  readonly tenure?: {
    readonly version?: string;
    readonly rule?: string | null;
    readonly why?: string | null;
    readonly job?: Job | null;
    readonly clone_error?: string;
    readonly last_timeout_ms?: number;
    readonly unarchived_files?: number;
    readonly config_revision?: number;
    readonly binaries?: Binaries;
  };
}

export interface Job {
  readonly kind?: string;
  readonly phase?: string;
  readonly outcome?: { readonly ok: boolean; readonly why: string } | null;
}

/** The phase of the job that the member is running, with its progress and the time left if it knows them. */
export function runningPhase(report: State | string): string | undefined {
  const job = typeof report === 'string' ? null : report.tenure?.job;
  return job?.outcome === null ? job.phase : undefined;
}

/** Returns the member's report, or an error message. */
export async function stateOf(
  { members }: { readonly members: MemberApi },
  member: MemberAddress,
  timeoutMs: number = ANSWER_MS,
): Promise<State | string> {
  try {
    const { text } = await members.send(member, 'GET', 'patroni', timeoutMs);
    const report: unknown = JSON.parse(text);
    return typeof report === 'object' && report !== null
      ? report
      : 'the response is not a JSON object';
  } catch (error) {
    return error instanceof SyntaxError ? 'the response is not JSON' : messageOf(error);
  }
}

/** Null: no answer, or the health check with which Patroni answers this path. */
export async function clusterStatusOf(
  { members, scope }: { readonly members: MemberApi; readonly scope: string },
  member: MemberAddress,
): Promise<ClusterStatus | null> {
  const answer = await members.send(member, 'GET', 'api/db/status', ANSWER_MS).catch(() => null);
  const body = fieldsOf<ClusterStatus>(answer?.text ?? '');
  return body.scope === scope && Array.isArray(body.members) ? (body as ClusterStatus) : null;
}

/** Empty unless the response is a JSON object. */
export function fieldsOf<Body>(text: string): Partial<Body> {
  const body: unknown = orElse(() => JSON.parse(text), null);
  return isObject(body) ? (body as Partial<Body>) : {};
}

export function refusalOf(member: string, { status, text }: Answer): string {
  const { message = text } = fieldsOf<{ message: string }>(text);
  const hint = status === 401 ? '; set TENURE_CTL_TOKEN, ctl.token or ctl.authentication' : '';
  return `${member} answered ${status}: ${message}${hint}`;
}

/** Patroni and Tenure answer an unknown write with 501, and an unknown read with a health check. */
export function lacksRoute({ status, text }: Answer): boolean {
  return status === 501 || 'patroni' in fieldsOf(text);
}
