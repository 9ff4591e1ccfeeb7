/** The cluster's state and the list of its problems. Pure. */

import { HAS_DAMAGED_DATA, isDamaged } from '../core/model/damage.ts';
import { DEGRADATION_TEXTS } from '../core/model/degradation.ts';
import { waitsForDelay } from '../core/model/delayed-standby.ts';
import { describePromotionObstacle } from '../core/model/promotion-obstacle.ts';
import { parseTags } from '../core/model/tags.ts';
import type {
  ClusterState,
  ClusterStatus,
  FaultId,
  MemberStatus,
} from '../protocol/cluster-status.ts';
import {
  ARCHIVE_COMMAND,
  NO_REMOTE_STREAM,
  SLOT_WAS_LOST,
  UNUSABLE_LOGICAL_SLOT,
} from '../protocol/problem-texts.ts';
import { type Collected, primaryOf } from './collected.ts';
import { commitsWait, whyCommitsWait } from './waiting-commits.ts';

/** How long the state is `failover_complete`. */
const COMPLETE_MS = 15_000;
/** A burst of writes exceeds maximum_lag_on_failover for a moment; that is not a fault. */
const TOLERATED_LAG_SECONDS = 30;

const RECOVERY_JOBS: readonly string[] = [
  'bootstrap',
  'clone',
  'rewind',
  'start',
  'restart',
  'reinitialize',
];
/** Patroni reports a state but no job. */
const RECOVERY_STATES: readonly string[] = [
  'initializing new cluster',
  'creating replica',
  'starting',
  'restarting',
];

type Built = Omit<ClusterStatus, 'state' | 'problems'>;

/** A fault degrades the cluster and becomes a finding, a recovery is a fault that is being repaired, and a note changes no state. */
type Problem = readonly [kind: FaultId | 'recovery' | 'note', text: string, member?: string];

const isFault = ([kind]: Problem): boolean => kind !== 'recovery' && kind !== 'note';

export function assess(
  collected: Collected,
  status: Built,
): Pick<ClusterStatus, 'state' | 'problems' | 'faults'> {
  const problems = [
    ...clusterProblems(collected, status),
    ...standbyClusterProblems(collected),
    ...degradationProblems(collected),
    ...status.members.flatMap((member) =>
      [...memberProblems(collected, member)].map(
        ([kind, text]): Problem => [kind, text, member.name],
      ),
    ),
  ];
  const faults = problems
    .filter(isFault)
    .map(([id, text, member = null]) => ({ id, member, text }));
  return {
    state: stateOf(collected, status, problems),
    problems: problems.map(([, text]) => text),
    ...(faults.length > 0 && { faults }),
  };
}

function stateOf(collected: Collected, status: Built, problems: readonly Problem[]): ClusterState {
  const { snapshot, primaryChangedAt } = collected;
  const primary = primaryOf(collected);
  if (snapshot.cluster === null) return 'unknown';
  if (!status.etcd.reachable) return primary === undefined ? 'unknown' : 'degraded';
  if (isChangingLeader(status)) return 'failover_in_progress';
  const recent = primaryChangedAt !== null && snapshot.now - primaryChangedAt < COMPLETE_MS;
  if (recent && primary !== undefined && primary.name === status.leader?.name)
    return 'failover_complete';
  if (problems.some(isFault)) return 'degraded';
  return problems.some(([kind]) => kind === 'recovery') ? 'recovery_in_progress' : 'healthy';
}

function isChangingLeader({ leader, members, paused }: Built): boolean {
  if (members.some(({ job }) => job?.kind === 'handover' || job?.kind === 'promote')) return true;
  if (paused) return false;
  return members.some((member) =>
    leader === null
      ? member.promotion?.eligible
      : member.name === leader.name && awaitsPromotion(member),
  );
}

function awaitsPromotion({ server, role }: MemberStatus): boolean {
  return server?.inRecovery === true && role !== 'standby_leader';
}

function* standbyClusterProblems(collected: Collected): Generator<Problem> {
  const { standbyCluster, remoteServers = [] } = collected.snapshot.settings;
  const { name = '', key, report } = primaryOf(collected) ?? {};
  if (!standbyCluster || !report?.server) return;
  if (!report.server.inRecovery)
    yield [
      'failover.not-demoted',
      `standby_cluster is set, but ${name} still runs as a primary`,
      name,
    ];
  else if (remoteServers.length > 0 && !report.server.streaming && !key?.tags.nostream)
    yield ['failover.no-remote-stream', `${name}: ${NO_REMOTE_STREAM}`, name];
}

/** A leader that still has its degradation has found no better member, or has not moved yet. */
function* degradationProblems({ snapshot: { cluster } }: Collected): Generator<Problem> {
  for (const { name, state, tenure } of cluster?.members ?? []) {
    const { followsRole, flapping, gaveWay } = tenure ?? {};
    // Nothing is measured while PostgreSQL is down, so the reason for which a member gave up the role stands until it is back.
    const isUnmeasured = state !== 'running' && name !== cluster?.leader?.name;
    const degradation =
      tenure?.degradation ?? (isUnmeasured && gaveWay !== 'takeover' ? gaveWay : undefined);
    if (flapping?.length)
      yield [
        'failover.flapping-link',
        `${name} keeps losing and regaining its link to ${flapping.join(' and ')}`,
        name,
      ];
    if (degradation === undefined) continue;
    if (name !== cluster?.leader?.name) {
      // A standby that lacks processor time is reported once it lags or answers late.
      if (degradation !== 'starved' || gaveWay === degradation)
        yield ['failover.degraded-standby', `${name} ${DEGRADATION_TEXTS[degradation]}`, name];
      continue;
    }
    const text = `the leader ${name} ${DEGRADATION_TEXTS[degradation]}`;
    const earlier = cluster.members.filter((one) => one.tenure?.gaveWay === degradation);
    const names = earlier.map((one) => one.name).join(' and ');
    yield followsRole
      ? [
          'failover.fault-follows-role',
          `${text}; the fault follows the role, because ${names} had it as the primary too`,
          name,
        ]
      : ['failover.degraded-primary', text, name];
  }
}

function* clusterProblems(collected: Collected, status: Built): Generator<Problem> {
  const { snapshot } = collected;
  const { etcd, leader, members, source } = status;
  if (etcd.lastReadAt === null)
    yield [
      'etcd.unreachable',
      `${source} has not read etcd yet; the leader and the members are unknown`,
      source,
    ];
  else if (!etcd.reachable)
    yield [
      'etcd.unreachable',
      `${source} cannot read etcd; the leader and the member list date from ${etcd.lastReadAt}`,
      source,
    ];
  else if (leader === null) yield ['failover.no-leader', 'no member holds the leader key'];
  if (snapshot.cluster?.full)
    yield ['etcd.alarm', 'etcd is over its quota; no failover is possible'];
  if (status.paused) yield ['note', 'the cluster is paused; automatic failover is off'];
  const primaries = members.filter(({ server }) => server?.inRecovery === false);
  if (primaries.length > 1)
    yield [
      'failover.several-primaries',
      `several members run as primary: ${primaries.map(({ name }) => name).join(', ')}`,
    ];
  if (leader === null) return;
  const holder = members.find(({ name }) => name === leader.name);
  if (holder === undefined)
    yield ['failover.no-primary', `the leader ${leader.name} has no member key`];
  else if (awaitsPromotion(holder))
    yield ['failover.no-primary', `the leader ${leader.name} is in recovery`];
  else if (holder.server?.inRecovery === false && status.commitCopies === 1)
    yield* unconfirmedCommits(collected, status, holder.name);
}

/** No standby confirms the commits, so they either wait or have one copy. */
function* unconfirmedCommits(
  collected: Collected,
  { members, synchronousMode, synchronousModeStrict }: Built,
  primary: string,
): Generator<Problem> {
  if (synchronousModeStrict || commitsWait(collected))
    return yield [
      'failover.no-synchronous-standby',
      `commits on ${primary} wait, because no standby is synchronous`,
    ];
  const hasStandbys = members.some(
    ({ name, tags }) => name !== primary && !parseTags(tags).nostream,
  );
  // Asynchronous replication is a choice, as long as the commits reach a standby at all.
  const isAsChosen =
    synchronousMode === 'off' && members.some((one) => one.replication?.upstream === primary);
  if (hasStandbys && !isAsChosen)
    yield ['failover.single-copy', `commits exist only on ${primary}`];
}

function* logicalSlotProblems(
  { snapshot }: Collected,
  { name, server }: MemberStatus,
): Generator<Problem> {
  const { logicalSlots = [], useSlots } = snapshot.settings;
  if (!useSlots || !server?.slots || server.inRecovery) return;
  for (const wanted of logicalSlots) {
    const slot = server.slots.find((one) => one.name === wanted.name && one.type === 'logical');
    if (slot === undefined || slot.lost)
      yield [
        'slots.logical-unusable',
        `${name}: ${UNUSABLE_LOGICAL_SLOT} ${wanted.name} is ${slot ? 'invalidated' : 'missing'}`,
      ];
  }
  for (const lost of snapshot.cluster?.status.logical?.lost ?? [])
    if (!server.slots.some((one) => one.name === lost))
      yield ['slots.logical-unusable', `${name}: logical slot ${lost} ${SLOT_WAS_LOST}`];
}

function* memberProblems(collected: Collected, member: MemberStatus): Generator<Problem> {
  const { name, job, state, server, stale, replication } = member;
  const {
    key,
    report,
    goneSince = null,
  } = collected.members.find((one) => one.name === name) ?? {};
  if (isDamaged(key)) yield ['data.damaged', `${name} ${HAS_DAMAGED_DATA}`];
  // The cluster does not rely on a drained standby, and its machine is expected to go down.
  if (member.drained) yield ['note', `${name} is drained`];
  if (member.drained && name !== collected.snapshot.cluster?.leader?.name) return;
  if (report?.diskHangs) yield ['failover.disk-hangs', `the data disk of the leader ${name} hangs`];
  const wait = whyCommitsWait(collected, member);
  if (wait !== null) yield ['failover.commits-wait', `${name}: ${wait}`];
  const obstacle = key?.tenure?.promotionObstacle;
  if (obstacle)
    yield ['failover.not-promotable', `${name}: ${describePromotionObstacle(obstacle)}`];
  if (job !== null && RECOVERY_JOBS.includes(job.kind))
    return yield ['recovery', `${name}: ${job.kind} in progress`];
  if (RECOVERY_STATES.includes(state)) return yield ['recovery', `${name}: ${state}`];
  if (member.runs) return yield ['failover.api-unreachable', `${name} runs, but ${stale}`];
  if (server === null) return yield ['failover.member-down', `${name}: ${stale}`];
  if (stale !== null) yield ['note', `${name}: ${stale}`];
  if (goneSince !== null)
    yield ['failover.no-member-key', `${name}: its member key is missing from etcd`];
  if (server.archive?.state === 'failing')
    yield ['archive.failing', `${name}: WAL archiving is failing`];
  for (const problem of report?.statistics?.archiveProblems ?? [])
    yield ['note', `${name}: ${ARCHIVE_COMMAND}: ${problem}`];
  yield* logicalSlotProblems(collected, member);
  if (replication === null) return;
  const streams = report?.server?.streaming || replication.upstream !== null;
  // Without a primary, that is the problem to report.
  if (!streams && !key?.tags.nostream && primaryOf(collected) !== undefined)
    yield key && waitsForDelay(key)
      ? ['note', `${name} streams again once it has replayed its delayed WAL`]
      : ['failover.not-streaming', `${name}: the standby is not streaming`];
  // That is the cause of its lag.
  if (replication.replayPaused)
    return yield ['failover.replay-paused', `${name}: WAL replay is paused`];
  const seconds = Math.round(replication.lagSeconds ?? 0);
  const farBehind = (replication.lagBytes ?? 0) > collected.snapshot.settings.maximumLagOnFailover;
  // A standby that is delayed on purpose has the nofailover tag.
  if (farBehind && seconds > TOLERATED_LAG_SECONDS)
    yield [
      key?.tags.nofailover ? 'note' : 'failover.lagging',
      `${name}: replay is ${seconds} s behind the primary`,
    ];
}
