/** What `GET /cluster` says of a view of the store (C-3.4), and `tenurectl list` as well. Pure. */
import { formatLsn } from '../core/model/lsn.ts';
import type { ClusterView, FailoverRequest, Member } from '../core/model/model.ts';
import type { Settings } from '../core/model/settings.ts';
import { upstreamOf } from '../core/situation.ts';

/** What has to be known beside the keys. */
export interface Shown {
  readonly scope: string;
  readonly paused: boolean;
  readonly settings: Pick<Settings, 'synchronousMode' | 'standbyCluster'>;
}

export type ClusterBody = ReturnType<typeof clusterBody>;
export type MemberBody = ClusterBody['members'][number];

/** Members by name; fields in Patroni's order. */
export function clusterBody(shown: Shown, view: ClusterView) {
  const { failover } = view;
  return {
    members: view.members
      .toSorted((a, b) => (a.name < b.name ? -1 : 1))
      .map((member) => memberFields(shown, view, member)),
    ...(shown.paused && { pause: true }),
    ...(failover?.scheduledAt && { scheduled_switchover: scheduleFields(failover) }),
    scope: shown.scope,
  };
}

function scheduleFields({ scheduledAt, leader, candidate }: FailoverRequest) {
  return {
    at: scheduledAt,
    ...(leader !== null && { from: leader }),
    ...(candidate !== null && { to: candidate }),
  };
}

function memberFields(shown: Shown, view: ClusterView, member: Member) {
  const isLeader = view.leader?.name === member.name;
  const role = isLeader ? leaderRole(shown) : syncRole(shown, view, member.name);
  return {
    name: member.name,
    role: role ?? 'replica',
    // `streaming` says more than `running`; a leader does not replicate from anyone.
    state: (role === 'leader' ? null : member.replicationState) || member.state,
    api_url: member.apiUrl,
    ...addressFields(member),
    ...(member.timeline !== null && { timeline: member.timeline }),
    ...(member.pendingRestart && { pending_restart: true }),
    ...(member.pendingRestartReason && { pending_restart_reason: member.pendingRestartReason }),
    ...(member.scheduledRestart && { scheduled_restart: member.scheduledRestart }),
    ...(Object.keys(member.tags.raw).length > 0 && { tags: member.tags.raw }),
    ...(!isLeader && lagFields(member, view.status.optime)),
  };
}

function leaderRole({ settings }: Shown): string {
  return settings.standbyCluster ? 'standby_leader' : 'leader';
}

/** Nothing when `conn_url` cannot be read: Patroni leaves both out then. */
function addressFields(member: Member): { readonly host?: string; readonly port?: number } {
  const upstream = upstreamOf(member);
  return upstream === null ? {} : { host: upstream.host, port: upstream.port };
}

/** Lag in bytes against the leader's last published position, never negative (C-3.4). */
function lagFields(member: Member, optime: number | null) {
  const lag = (lsn: number | null): number | 'unknown' =>
    lsn === null || optime === null ? 'unknown' : Math.max(0, optime - lsn);
  const text = (lsn: number | null): string => (lsn === null ? 'unknown' : formatLsn(lsn));
  const { receiveLsn, replayLsn, position } = member;
  return {
    receive_lag: lag(receiveLsn),
    receive_lsn: text(receiveLsn),
    replay_lag: lag(replayLsn),
    replay_lsn: text(replayLsn),
    lag: lag(position),
    lsn: text(position),
  };
}

export type SyncRole = 'sync_standby' | 'quorum_standby';

/**
 * Whether `name` is a synchronous standby by `/sync`. Only while synchronous mode is on and /sync
 * names a leader; names there are compared without case (C-2.3).
 */
export function syncRole(shown: Shown, view: ClusterView, name: string): SyncRole | null {
  if (shown.settings.synchronousMode === 'off' || !view.sync?.leader) return null;
  const wanted = name.toLowerCase();
  if (!view.sync.standbys.some((standby) => standby.toLowerCase() === wanted)) return null;
  return shown.settings.synchronousMode === 'quorum' ? 'quorum_standby' : 'sync_standby';
}
