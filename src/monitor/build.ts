/** Builds the cluster status from what was collected. Pure. */

import { discardedText } from '../base/discarded-text.ts';
import { pendingRequest, restoreLine } from '../core/model/restore.ts';
import { describeUnusable } from '../core/model/unusable-data.ts';
import { upgradeLine } from '../core/model/upgrade.ts';
import { takeoverObstacle } from '../core/takeover/conditions.ts';
import type {
  ClusterStatus,
  MemberHealth,
  MemberStatus,
  Promotion,
  ServerStatus,
} from '../protocol/cluster-status.ts';
import { lossOf } from '../protocol/failover-loss.ts';
import { NO_REPORT_YET } from '../protocol/problem-texts.ts';
import { silencesInForce } from '../protocol/silences.ts';
import type { Snapshot } from '../status/status.ts';
import { type Collected, type CollectedMember, sampledAt } from './collected.ts';
import { commitCopies } from './commit-copies.ts';
import { addressesOf } from './expected-members.ts';
import { membersOf } from './procedure-members.ts';
import { forecastOf } from './promotions.ts';
import { lsnText, replicationOf } from './replication.ts';
import type { Report } from './report.ts';
import { assess } from './state.ts';

/** The HA loop reads etcd every loop_wait. A read this much overdue counts as failed. */
const ETCD_OVERDUE_MS = 3000;
/** An older report is left over from an earlier collection. */
const CURRENT_MS = 3000;

export function buildStatus(collected: Collected): ClusterStatus {
  const { snapshot, totals, failovers } = collected;
  const reachable = readsEtcd(snapshot, collected.etcdReadFailed);
  const forecast = forecastOf(collected, reachable);
  const promotions = new Map(forecast.members.map(({ name, ...promotion }) => [name, promotion]));
  const copies = commitCopies(collected);
  const status = {
    scope: snapshot.scope,
    source: snapshot.name,
    collectedAt: new Date(collected.wallMs).toISOString(),
    etcd: {
      reachable,
      lastReadAt: isoTime(collected, snapshot.clusterReadAt),
      ...votersOf(collected),
    },
    ...silencesOf(collected),
    leader: leaderAndLease(collected),
    ttlMs: snapshot.settings.ttlMs,
    paused: snapshot.paused,
    ...modesOf(snapshot),
    ...(copies !== null && { commitCopies: copies }),
    failoverCandidate: forecast.winner,
    ...takeoverOf(snapshot, reachable),
    ...procedureOf(snapshot),
    ...upgradeOf(snapshot),
    ...restoreOf(snapshot),
    members: collected.members
      .toSorted((a, b) => (a.name < b.name ? -1 : 1))
      .map((member) => memberStatus(collected, member, promotions.get(member.name) ?? null)),
    failovers: failovers.records.map((record) => {
      const { state, text } = lossOf(record);
      return { ...record, loss: { state, text } };
    }),
    totals: { ...failovers.totals, ...totals },
  };
  return { ...assess(collected, status), ...status };
}

export function readsEtcd(
  { now, clusterReadAt, settings }: Snapshot,
  readFailed: boolean,
): boolean {
  if (clusterReadAt === null || readFailed) return false;
  return now - clusterReadAt < settings.loopWaitMs + ETCD_OVERDUE_MS;
}

function modesOf({
  settings,
}: Snapshot): Pick<ClusterStatus, 'synchronousMode' | 'synchronousModeStrict' | 'failsafeMode'> {
  const { synchronousMode, synchronousModeStrict, failsafeMode } = settings;
  return {
    synchronousMode,
    ...(synchronousMode !== 'off' && synchronousModeStrict && { synchronousModeStrict }),
    ...(failsafeMode && { failsafeMode }),
  };
}

function votersOf({ etcdVoters, snapshot }: Collected): Pick<ClusterStatus['etcd'], 'voters'> {
  const { drained = [], expected } = snapshot.cluster ?? {};
  const voters = etcdVoters?.map(({ id, ...voter }) => ({
    ...voter,
    drained: drained.some(
      ({ name, etcd }) =>
        etcd?.includes(id) ??
        expected?.members.some((one) => one.name === name && one.host === voter.host),
    ),
  }));
  return voters ? { voters } : {};
}

function silencesOf({ snapshot, wallMs }: Collected): Pick<ClusterStatus, 'silences'> {
  const silences = silencesInForce(snapshot.cluster?.silences?.silences, wallMs);
  return silences.length > 0 ? { silences } : {};
}

function procedureOf({ cluster }: Snapshot): Pick<ClusterStatus, 'procedure'> {
  if (cluster?.procedure === undefined) return {};
  const { kind, title, progress, command, startedAt, heartbeat } = cluster.procedure;
  const members = membersOf(cluster.procedure);
  return {
    procedure: {
      kind,
      title,
      progress,
      command,
      startedAt,
      running: heartbeat !== null,
      ...(cluster.procedure.members && { membersDone: cluster.procedure.members }),
      ...(members.length > 0 && { members }),
    },
  };
}

function upgradeOf({ cluster }: Snapshot): Pick<ClusterStatus, 'upgrade'> {
  const text = upgradeLine(cluster?.upgrade);
  return cluster?.upgrade && text !== null
    ? { upgrade: { phase: cluster.upgrade.phase, text } }
    : {};
}

function restoreOf({ cluster }: Snapshot): Pick<ClusterStatus, 'restore'> {
  const text = restoreLine(cluster?.restore);
  const phase = pendingRequest(cluster?.restore)?.phase ?? 'switched';
  return text === null ? {} : { restore: { phase, text } };
}

function takeoverOf(
  { cluster, settings, failsafeActive }: Snapshot,
  reachable: boolean,
): Pick<ClusterStatus, 'takeover'> {
  if (settings.takeover === undefined) return {};
  const obstacle =
    reachable && cluster !== null
      ? takeoverObstacle(cluster, settings, failsafeActive)
      : 'etcd is unreachable';
  const unsetTimeouts = [
    ...(settings.standbyTimeoutMs === undefined && !settings.synchronousModeStrict
      ? ['standby_timeout']
      : []),
    ...(settings.hangTimeoutMs === undefined ? ['hang_timeout'] : []),
  ];
  const { afterMs } = settings.takeover;
  const standbyTimeoutMs = settings.synchronousModeStrict ? undefined : settings.standbyTimeoutMs;
  return {
    takeover: {
      afterMs,
      obstacle,
      ...(standbyTimeoutMs && { standbyTimeoutMs }),
      ...(unsetTimeouts.length > 0 && { unsetTimeouts }),
    },
  };
}

function isoTime({ wallMs, snapshot }: Collected, at: number | null): string | null {
  return at === null ? null : new Date(wallMs - (snapshot.now - at)).toISOString();
}

function leaderAndLease({
  snapshot: { cluster, now },
  members,
  leaseExpiresAt,
}: Collected): ClusterStatus['leader'] {
  const name = cluster?.leader?.name;
  if (name === undefined) return null;
  const { report, reportedAt } = members.find((member) => member.name === name) ?? {};
  const end = report?.leaseLeftMs ? (reportedAt ?? now) + report.leaseLeftMs : leaseExpiresAt;
  return { name, leaseLeftMs: end === null ? null : Math.max(0, Math.floor(end - now)) };
}

function memberStatus(
  collected: Collected,
  member: CollectedMember,
  promotion: Promotion | null,
): MemberStatus {
  const { name, key, report, health } = member;
  const address = key
    ? addressesOf(key)
    : collected.snapshot.cluster?.expected?.members.find((one) => one.name === name);
  const role = report?.role ?? roleByKey(collected.snapshot, member);
  const drained = collected.snapshot.cluster?.drained?.find((one) => one.name === name);
  const isPrimary = report?.server ? !report.server.inRecovery : role === 'primary';
  return {
    name,
    host: address?.host ?? null,
    port: address?.port ?? null,
    apiUrl: address?.apiUrl ?? null,
    tags: key?.tags.raw ?? {},
    role,
    state: report?.state ?? 'unknown',
    timeline: report?.timeline ?? key?.timeline ?? null,
    stale: staleness(collected.snapshot.now, member),
    ...(member.slow && hasLease(collected.snapshot, member) && { slow: true }),
    ...(runsUnreached(collected.snapshot, member) && { runs: true }),
    observedAt: isoTime(collected, sampledAt(member)),
    pendingRestart: (report ?? key)?.pendingRestart ?? false,
    ...(key?.tenure?.refusal && key.leaseId !== null && { refusedRelease: key.tenure.refusal }),
    ...(key?.tenure?.outdated && { outdated: key.tenure.outdated }),
    ...(drained && { drained: { since: drained.since } }),
    health: report === null && role === 'demoted' ? afterReplacement(health) : health,
    server: report && serverStatus(report),
    ...(report?.resources && { resources: report.resources }),
    replication: isPrimary || role === 'standby_leader' ? null : replicationOf(collected, member),
    promotion,
    notifications: report?.notifications,
    ...(report?.discarded?.[0] && {
      discarded: report.discarded.map((one) => ({ ...one, text: discardedText(member.name, one) })),
    }),
    job: report?.job ?? null,
    decisions: report?.decisions ?? [],
  };
}

function hasLease(
  { now, clusterReadAt, settings }: Snapshot,
  { key, goneSince }: CollectedMember,
): boolean {
  const isRecent = clusterReadAt !== null && now - clusterReadAt < settings.ttlMs;
  return isRecent && goneSince === null && Boolean(key?.leaseId);
}

/** A renewal after the first failed check proves that the daemon lives, so its member key is current too. */
function runsUnreached({ settings }: Snapshot, member: CollectedMember): boolean {
  const { report, slow, failingAt, leaseExpiresAt, key, goneSince } = member;
  if (report !== null || slow || goneSince !== null || key?.state !== 'running') return false;
  return failingAt !== undefined && (leaseExpiresAt ?? 0) - settings.ttlMs > failingAt;
}

/** The last key of a dead primary still says `primary` after another member has taken over. */
function roleByKey({ cluster }: Snapshot, { name, key }: CollectedMember): string {
  const replaced = (cluster?.leader?.name ?? name) !== name;
  if (replaced && key?.role === 'standby_leader') return 'replica';
  return replaced && key?.role === 'primary' ? 'demoted' : (key?.role ?? 'unknown');
}

/** A takeover is faster than three failed checks, and has already confirmed the failure. */
function afterReplacement(health: MemberHealth): MemberHealth {
  if (!health.healthy || health.failureCount === 0) return health;
  return { ...health, healthy: false, downSince: health.lastHealthCheck };
}

function staleness(now: number, member: CollectedMember): string | null {
  const { failure, report, reportedAt, key, goneSince } = member;
  if (key?.tenure?.unusable && goneSince === null) return describeUnusable(key.tenure.unusable);
  if (failure !== null) return failure;
  if (report === null || reportedAt === null) return NO_REPORT_YET;
  const ageMs = now - reportedAt;
  return ageMs > CURRENT_MS
    ? `its last report is ${Math.round(ageMs / 1000)} s old`
    : report.problem;
}

function serverStatus({ server, statistics }: Report): ServerStatus | null {
  if (server === null) return null;
  return {
    inRecovery: server.inRecovery,
    time: statistics?.time ?? null,
    version: server.version,
    lsn: lsnText(server.lsn),
    connections: statistics?.connections ?? null,
    slots: statistics?.slots ?? null,
    ...(statistics && { replicationLimits: statistics.replicationLimits }),
    archive: statistics?.archive ?? null,
    walDisk: statistics?.walDisk ?? null,
  };
}
