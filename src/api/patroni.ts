/**
 * `GET /patroni` and the body of health checks (C-3.3): Patroni's fields in Patroni's order, then
 * our own object `tenure`. Pure.
 */

import type { Tree } from '../base/objects.ts';
import { PATRONI_PROTOCOL_VERSION, TENURE_VERSION } from '../base/version.ts';
import { diskPendingMs, hungAfterMs } from '../core/memory/unresponsive.ts';
import type { JobState, MemberState, SqlFacts } from '../core/model/model.ts';
import { pendingReasons, scheduledFields } from '../core/model/published.ts';
import { replayObstacle } from '../core/model/replay-obstacle.ts';
import { replicationState } from '../core/model/replication-state.ts';
import { seenOf } from '../core/sync/eligibility.ts';
import { syncRole } from '../protocol/cluster-body.ts';
import type { Snapshot } from '../status/status.ts';
import { cachedView } from './facts.ts';

/** Patroni asks PostgreSQL only in these states; in others it shows no positions. */
const ASKED_STATES: ReadonlySet<MemberState> = new Set(['running', 'restarting', 'starting']);

export function patroniBody(snapshot: Snapshot): Tree {
  const { settings, systemIdentifier, scope, name } = snapshot;
  const view = cachedView(snapshot);
  return {
    ...postgresFields(snapshot),
    ...(snapshot.paused && { pause: true }),
    ...(!view?.leader?.name && { cluster_unlocked: true }),
    ...(snapshot.failsafeActive && { failsafe_mode_is_active: true }),
    dcs_last_seen: Math.floor(snapshot.storeLastSeen ?? 0),
    ...(Object.keys(settings.tags.raw).length > 0 && { tags: settings.tags.raw }),
    ...(systemIdentifier !== null && { database_system_identifier: systemIdentifier }),
    ...(snapshot.pendingRestart.length > 0 && {
      pending_restart: true,
      pending_restart_reason: pendingReasons(snapshot.pendingRestart),
    }),
    ...(snapshot.scheduledRestart !== null && {
      scheduled_restart: withoutStartTime(scheduledFields(snapshot.scheduledRestart)),
    }),
    patroni: { version: PATRONI_PROTOCOL_VERSION, scope, name },
    ...(snapshot.watchdog.failure !== null && { watchdog_failed: true }),
    tenure: tenureFields(snapshot),
  };
}

/** If PostgreSQL does not reply, only the state and role are shown, so that peers find no position. */
function postgresFields(snapshot: Snapshot): Tree {
  const { postgres, state, role } = snapshot;
  if (!postgres?.sql.known || !ASKED_STATES.has(state)) {
    return { state: state === 'running' ? 'unknown' : state, role };
  }
  const sql = postgres.sql.value;
  const inRecoveryAs = role === 'standby_leader' ? role : 'replica';
  return {
    state,
    postmaster_start_time: sql.postmasterStartTime,
    role: sql.inRecovery ? inRecoveryAs : 'primary',
    server_version: sql.serverVersion,
    ...positionFields(sql),
    ...(sql.inRecovery && syncFields(snapshot)),
    timeline: sql.timeline,
    ...(replicationState(sql) !== null && { replication_state: replicationState(sql) }),
    ...(sql.walSenders.length > 0 && {
      replication: sql.walSenders.map((one) => replicationFields(one, snapshot)),
    }),
  };
}

/**
 * A primary with an unknown position omits `xlog`, because peers would take 0 for a position (rule S4). On a standby, 0
 * means that no WAL has been received yet.
 */
function positionFields(sql: SqlFacts): Tree {
  if (!sql.inRecovery) return sql.currentLsn === null ? {} : { xlog: { location: sql.currentLsn } };
  return {
    xlog: {
      received_location: sql.receiveLsn ?? sql.replayLsn ?? 0,
      replayed_location: sql.replayLsn ?? 0,
      replayed_timestamp: sql.replayTimestamp,
      paused: sql.replayPaused,
    },
  };
}

function syncFields(snapshot: Snapshot): Tree {
  const view = cachedView(snapshot);
  const role = view && syncRole(snapshot, view, snapshot.name);
  return role ? { [role]: true } : {};
}

function replicationFields(sender: SqlFacts['walSenders'][number], { settings }: Snapshot): Tree {
  return {
    ...(!settings.hidesRoleNames && { usename: sender.userName }),
    application_name: sender.applicationName,
    client_addr: sender.clientAddress,
    state: sender.state,
    sync_state: sender.syncState,
    sync_priority: sender.syncPriority,
  };
}

/** `/patroni` shows a scheduled restart without the postmaster's start time (C-3.3). */
function withoutStartTime(fields: Tree): Tree {
  const { postmaster_start_time: _server, ...shown } = fields;
  return shown;
}

function tenureFields(snapshot: Snapshot): Tree {
  const { now, leaderDeadline, decision, job } = snapshot;
  const timeLeft = leaderDeadline === null ? null : Math.max(0, Math.floor(leaderDeadline - now));
  const unarchived = snapshot.measures.archive()?.pending ?? 0;
  return {
    version: TENURE_VERSION,
    rule: decision?.rule ?? null,
    why: decision?.why ?? null,
    lease: {
      // This member's last lease renewal is more recent than its view of etcd.
      holder: timeLeft ? snapshot.name : (snapshot.cluster?.leader?.name ?? null),
      time_left_ms: timeLeft,
    },
    ...(snapshot.mayTakeWrites && { may_write: true }),
    ...(snapshot.clusterReadAt !== null && {
      store_read_ms: Math.max(0, Math.floor(now - snapshot.clusterReadAt)),
    }),
    ...(snapshot.promisedTo !== null && { promised_to: snapshot.promisedTo }),
    guard: snapshot.guard.state,
    watchdog: snapshot.watchdog.state,
    job: job && jobFields(job, now),
    ...(snapshot.cloneError && { clone_error: snapshot.cloneError }),
    ...receivingFields(snapshot),
    ...(snapshot.walUnverifiedMs !== undefined && {
      wal_unverified_ms: Math.floor(snapshot.walUnverifiedMs),
    }),
    ...(snapshot.walEnd && { wal_end: snapshot.walEnd }),
    ...(isDiskStalled(snapshot) && { disk_stalled: true }),
    ...loginField(snapshot),
    ...paceFields(snapshot),
    ...claimedField(snapshot),
    ...newStoreField(snapshot),
    ...syncField(snapshot),
    ...(snapshot.timedOutAt !== undefined && {
      last_timeout_ms: Math.floor(now - snapshot.timedOutAt),
    }),
    ...(unarchived > 0 && { unarchived_files: unarchived }),
    ...(snapshot.configRevision && { config_revision: snapshot.configRevision }),
    ...(snapshot.postgres?.binaries && { binaries: snapshot.postgres.binaries }),
  };
}

/**
 * After etcd is restored from a backup, other members learn from this field which timelines are reserved
 * (rule S6). It includes the elections in the node state, because the last winner may not have read etcd
 * since, or may have just restarted.
 */
function claimedField({ cluster, elections }: Snapshot): Tree {
  const claimed = Math.max(cluster?.timelines?.claims.at(-1)?.[0] ?? 0, ...elections);
  return claimed === 0 ? {} : { claimed };
}

/** Lets a member that missed the reset of etcd wait equally long for the former leader (S1). */
function newStoreField({ newStore: { since, leader }, now }: Snapshot): Tree {
  return since === null ? {} : { new_store: { ms: Math.floor(now - since), leader } };
}

/** After etcd is restored, other members learn from this field which standbys were synchronous (S5). */
function syncField({ cluster, settings }: Snapshot): Tree {
  const sync = cluster?.sync ?? null;
  if (settings.synchronousMode === 'off' || sync === null || sync.leader === null) return {};
  return { sync: seenOf(sync) };
}

/** Peers count this member's vote only once it can no longer acknowledge commits to the former leader (S5). */
function receivingFields({ postgres }: Snapshot): Tree {
  if (!postgres?.sql.known || !postgres.sql.value.inRecovery) return {};
  const { follows, walReceiver } = postgres.sql.value;
  const replay = replayObstacle(postgres.sql.value);
  return { receiving: follows || walReceiver !== null, ...(replay && { replay }) };
}

/** The limit is short, so that a leader whose disk stalled at the same time learns of this before its `hang_timeout`. */
function isDiskStalled({ postgres, settings, now }: Snapshot): boolean {
  return postgres !== null && diskPendingMs(postgres, now) >= hungAfterMs(settings) / 4;
}

/** A leader whose own logins fail gives way only to a member that reports this. */
function loginField({ postgres, now }: Snapshot): Tree {
  const workedAt = postgres?.loginWorkedAt;
  return workedAt === undefined ? {} : { login_worked_ms: Math.max(0, Math.ceil(now - workedAt)) };
}

/** A slow leader gives way only to a member that reports better values. */
function paceFields({ postgres }: Snapshot): Tree {
  const { flushMs, cpuWaitRatio } = postgres?.pace ?? {};
  const rounded = (ms: number): number => Math.round(ms * 100) / 100;
  return {
    ...(flushMs !== undefined && { flush_ms: rounded(flushMs) }),
    ...(cpuWaitRatio !== undefined && { cpu_wait_ratio: rounded(cpuWaitRatio) }),
  };
}

function jobFields(job: JobState, now: number): Tree {
  const { kind, phase, detail, startedAt, outcome } = job;
  return {
    kind,
    phase,
    detail,
    running_ms: Math.max(0, Math.floor((outcome?.endedAt ?? now) - startedAt)),
    outcome: outcome && { ok: outcome.ok, why: outcome.why },
  };
}
