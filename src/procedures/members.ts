/** Observes the members for a maintenance procedure, and judges whether one is healthy and caught up. */

import { waitsForDelay } from '../core/model/delayed-standby.ts';
import { whyLeftEmpty } from '../core/model/in-progress.ts';
import type { ClusterView, Member } from '../core/model/model.ts';
import { isHeldBack } from '../core/model/replay-obstacle.ts';
import { takesWrites } from '../core/operations/switchover-result.ts';
import { includesName } from '../core/sync/quorum.ts';
import { type State, stateOf } from '../peers/member-status.ts';
import { jobFailureOf } from './job-failures.ts';
import type { Session } from './session.ts';

const DEFAULT_MAXIMUM_LAG_BYTES = 1024 * 1024;
/** One WAL segment. Replay on a busy standby is normally this close. */
const REPLAY_LAG_BYTES = 16 * 1024 * 1024;

/** A member's key and its answer to `GET /patroni`. */
export interface LiveMember extends Member {
  /** Empty if there is an `error`. */
  readonly live: State;
  readonly error: string | null;
}

export interface LiveCluster {
  readonly view: ClusterView;
  readonly members: readonly LiveMember[];
  /** The holder of the leader key. It may not be promoted yet. */
  readonly leader: LiveMember | null;
}

export async function observeMembers(session: Session, view: ClusterView): Promise<LiveCluster> {
  // The leader is asked first, so that a standby that keeps up is never behind its answer.
  const key = view.members.find(({ name }) => name === view.leader?.name);
  const leader = key === undefined ? null : await observeMember(session, key);
  const members = await Promise.all(
    view.members.map(async (member) =>
      leader !== null && member === key ? leader : await observeMember(session, member),
    ),
  );
  return { view, members, leader };
}

async function observeMember(session: Session, member: Member): Promise<LiveMember> {
  const live = await stateOf(session, member);
  if (typeof live === 'string') return { ...member, live: {}, error: live };
  // Old versions of Patroni do not send their name.
  const { scope, name = member.name } = live.patroni ?? {};
  return scope === session.scope && name === member.name
    ? { ...member, live, error: null }
    : { ...member, live: {}, error: 'its api_url leads to another server' };
}

export function liveMember({ members }: LiveCluster, name: string): LiveMember | null {
  return members.find((member) => member.name === name) ?? null;
}

/**
 * Null if the member is the working leader, or a standby that streams and has caught up. Otherwise a sentence that
 * stays the same while the member catches up, so that it can be the `why` of a wait; see {@link replayedBy}.
 */
export function whyUnready(cluster: LiveCluster, name: string): string | null {
  const member = liveMember(cluster, name);
  if (member === null) return `${name} has no member key in etcd`;
  if (member.error !== null) return `${name} does not answer (${member.error})`;
  const empty = whyLeftEmpty(cluster.view, name);
  if (empty !== null) return empty;
  const { state = 'unknown', role = 'unknown', tenure } = member.live;
  if (isUnresponsive(member)) return `PostgreSQL on ${name} is slow or does not answer`;
  // A server that fails to start goes through several states again and again, which is no progress.
  if (state !== 'running') return `PostgreSQL is not running on ${name}`;
  if (tenure?.job?.outcome === null) return `${name} is busy with a job (${tenure.job.kind})`;
  if (name === cluster.leader?.name)
    return takesWrites({ role, state }) ? null : `${name} is not promoted yet`;
  if (role !== 'replica') return `the role of ${name} is "${role}"`;
  // It follows the archive, which is always behind.
  if (member.tags.nostream) return null;
  if (waitsForDelay(member)) return null;
  return isStreaming(cluster, member) ? whyBehind(cluster, member) : `${name} is not streaming`;
}

/** The state `unknown` means that PostgreSQL runs, and has not answered its daemon. */
export function isUnresponsive({ error, live }: LiveMember): boolean {
  return error !== null || live.state === 'unknown';
}

/** Patroni before 3.0.4 has no `replication_state`, so the upstream's pg_stat_replication is used. */
export function isStreaming({ members }: LiveCluster, { name, live, tenure }: LiveMember): boolean {
  if (live.replication_state !== undefined || tenure !== null || live.state !== 'running')
    return live.replication_state === 'streaming';
  return members
    .flatMap((upstream) => upstream.live.replication ?? [])
    .some((row) => row.state === 'streaming' && includesName([row.application_name ?? ''], name));
}

function whyBehind({ leader, view }: LiveCluster, member: LiveMember): string | null {
  const { name, live } = member;
  const target = leader?.live.xlog?.location ?? leader?.live.xlog?.replayed_location;
  if (target === undefined) return `the lag of ${name} is unknown without a running leader`;
  if (live.timeline && leader?.live.timeline && live.timeline !== leader.live.timeline)
    return `${name} is not on the leader's timeline`;
  const replayed = live.xlog?.replayed_location ?? 0;
  const received = Math.max(live.xlog?.received_location ?? 0, replayed);
  const configured = view.config.kind === 'valid' && view.config.values.maximum_lag_on_failover;
  const allowed = Number(configured) || DEFAULT_MAXIMUM_LAG_BYTES;
  const replays = isHeldBack(member.tenure?.replay) || target - replayed <= REPLAY_LAG_BYTES;
  return target - received <= allowed && replays ? null : `${name} is catching up`;
}

/** The `advance` of a wait for a standby that catches up. */
export function replayedBy(cluster: LiveCluster, name: string): number {
  return liveMember(cluster, name)?.live.xlog?.replayed_location ?? 0;
}

/** The daemons' own explanations for the members that are not ready. */
export function causesOf(cluster: LiveCluster): string[] {
  return cluster.members
    .filter(({ name }) => whyUnready(cluster, name) !== null)
    .flatMap(
      ({ name, live }) =>
        jobFailureOf(name, live)?.why ?? (live.tenure?.why ? `${name}: ${live.tenure.why}` : []),
    );
}
