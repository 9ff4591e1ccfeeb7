/** Decides the next step of a site switchover from the state of both clusters alone. Pure. */

import { isPaused } from '../../core/model/cluster.ts';
import { clusterTimeline, formatPosition, type Position } from '../../core/model/history.ts';
import { releaseRefusals } from '../../core/model/release.ts';
import type { LiveMember } from '../../procedures/members.ts';
import {
  isReplicating,
  isStandby,
  leaderStatus,
  possibleLeaders,
  runningLeader,
  type Site,
  type Sites,
} from './site.ts';

export interface SiteStep {
  readonly kind: 'demote' | 'promote' | 'wait' | 'stop' | 'done';
  readonly why: string;
}

const wait = (why: string): SiteStep => ({ kind: 'wait', why });
const stop = (why: string): SiteStep => ({ kind: 'stop', why });

export function nextStep(sites: Sites, maxLagBytes: number): SiteStep {
  const { source, target } = sites;
  const [mismatch] = mismatches(sites);
  if (mismatch !== undefined) return stop(mismatch);
  if (!isStandby(target.view))
    return isStandby(source.view)
      ? afterPromotion(sites)
      : stop('neither cluster is a standby cluster, so both may be accepting writes');
  const problems = [...obstacles(source), ...obstacles(target)];
  if (problems.length > 0) return stop(problems.join('; '));
  return isStandby(source.view) ? beforePromotion(sites) : beforeDemotion(sites, maxLagBytes);
}

/** Whether these are two distinct clusters with the same data. */
export function areRelated(sites: Sites): boolean {
  return [...mismatches(sites)].length === 0;
}

function* mismatches({ source, target }: Sites): Generator<string> {
  const identifiers = new Set<string>();
  for (const { label, scope, view } of [source, target]) {
    if (view.initialize.kind === 'initialized') identifiers.add(view.initialize.systemIdentifier);
    else
      yield `${label} is not initialized in etcd; check the cluster name (${scope}) and namespace`;
    if (view.config.kind !== 'valid') yield `${label} has no valid dynamic configuration`;
  }
  if (identifiers.size > 1)
    yield `the clusters have different system identifiers: ${[...identifiers].join(' and ')}`;
  const urls = source.members.map(({ apiUrl }) => apiUrl);
  if (target.members.some(({ apiUrl }) => apiUrl !== null && urls.includes(apiUrl)))
    yield 'the source and the target are the same cluster';
}

function* obstacles({ label, view, members }: Site): Generator<string> {
  if (isPaused(view)) yield `${label} is paused`;
  if (view.full) yield `the etcd of ${label} is out of space`;
  for (const { name, tenure } of members)
    if (tenure === null) yield `${name} of ${label} runs Patroni, and must be changed to Tenure`;
  for (const why of releaseRefusals(view.members)) yield `in ${label}, ${why}`;
}

function beforeDemotion({ source, target }: Sites, maxLagBytes: number): SiteStep {
  const primary = runningLeader(source, 'primary');
  const { timeline, xlog } = primary?.live ?? {};
  if (timeline == null || xlog?.location === undefined)
    return stop(`the source has no running primary: ${leaderStatus(source)}`);
  if (runningLeader(target, 'standby_leader') === undefined)
    return stop(`the target has no running standby leader: ${leaderStatus(target)}`);
  const busy = [source, target].find(
    ({ view }) => view.failover?.leader || view.failover?.candidate,
  );
  if (busy !== undefined) return stop(`${busy.label} has a pending switchover or failover`);
  const position = { timeline, lsn: xlog.location };
  const problems = possibleLeaders(target).flatMap((member) => {
    const problem = replicationProblem(member, position, maxLagBytes);
    return problem === null ? [] : `${member.name} of the target ${problem}`;
  });
  if (problems.length > 0) return stop(problems.join('; '));
  return { kind: 'demote', why: `the target follows the source's primary ${primary?.name}` };
}

function replicationProblem(
  member: LiveMember,
  primary: Position,
  maxLagBytes: number,
): string | null {
  const { timeline, xlog } = member.live;
  if (member.error !== null) return `does not answer: ${member.error}`;
  if (!isReplicating(member) || xlog?.replayed_location === undefined) return 'is not replicating';
  if (timeline !== primary.timeline)
    return `is on timeline ${timeline}, but the primary is on timeline ${primary.timeline}`;
  if (xlog.paused) return 'has paused WAL replay';
  const lag = primary.lsn - xlog.replayed_location;
  return lag > maxLagBytes ? `is ${Math.ceil(lag / 1024 ** 2)} MB behind, above --max-lag` : null;
}

function beforePromotion(sites: Sites): SiteStep {
  for (const site of [sites.source, sites.target]) {
    const writable = site.members.find(({ live, role }) => (live.role ?? role) === 'primary');
    if (writable !== undefined) return wait(`${writable.name} of ${site.label} is still a primary`);
    if (runningLeader(site, 'standby_leader')?.live.timeline == null)
      return wait(`${site.label} has no running standby leader: ${leaderStatus(site)}`);
  }
  const end = endOfWal(sites);
  if (end === null)
    return stop(
      'the last primary recorded no clean shutdown, so it may have commits that no other member has; ' +
        'start it and make it the leader of its cluster before you promote that cluster',
    );
  // If the leader fails right after the promotion is requested, any of these is promoted instead.
  const behind = possibleLeaders(sites.target).find(
    ({ live }) => live.timeline !== end.timeline || (live.xlog?.replayed_location ?? 0) < end.lsn,
  );
  const checkpoint = `the shutdown checkpoint (${formatPosition(end)})`;
  if (behind === undefined) return { kind: 'promote', why: `it has replayed ${checkpoint}` };
  return wait(`${behind.name} of the target has not confirmed the replay of ${checkpoint}`);
}

function shutdownOf({ view: { demotion } }: Site): Position | null {
  if (demotion?.floorLsn == null || demotion.timeline === null) return null;
  return { timeline: demotion.timeline, lsn: demotion.floorLsn };
}

/**
 * The end of the last primary's shutdown checkpoint. That primary is in the target when a move is
 * being backed out. Records of earlier moves stay in etcd, so any sign of later WAL disqualifies one.
 */
function endOfWal({ source, target }: Sites): Position | null {
  const isLast = (end: Position): boolean =>
    [source, target].every(
      ({ view, members }) =>
        (clusterTimeline(view.history) ?? 0) <= end.timeline &&
        members.every((member) => !isBeyond(member, end)),
    );
  return [source, target].map(shutdownOf).find((end) => end !== null && isLast(end)) ?? null;
}

function isBeyond(member: LiveMember, end: Position): boolean {
  const timeline = member.live.timeline ?? member.timeline ?? 0;
  const replayed = member.live.xlog?.replayed_location ?? 0;
  return timeline === end.timeline ? replayed > end.lsn : timeline > end.timeline;
}

function afterPromotion({ source, target }: Sites): SiteStep {
  const primary = runningLeader(target, 'primary');
  const timeline = primary?.live.timeline;
  if (timeline == null) return wait(`the target has no running primary: ${leaderStatus(target)}`);
  const end = shutdownOf(source);
  const unverified = end && checkSwitchPoint(target, end);
  if (unverified !== null) return unverified;
  const follower = runningLeader(source, 'standby_leader');
  if (follower === undefined)
    return wait(`the source has no running standby leader: ${leaderStatus(source)}`);
  if (!isReplicating(follower) || follower.live.timeline !== timeline)
    return wait(`${follower.name} of the source does not follow timeline ${timeline} yet`);
  return {
    kind: 'done',
    why: `${primary?.name} of the target is the primary, and ${follower.name} of the source follows it`,
  };
}

/** A member that was absent during the verification may have been promoted. Null: no WAL is missing. */
function checkSwitchPoint({ view }: Site, end: Position): SiteStep | null {
  const history = view.history ?? [];
  if (!history.some(({ timeline }) => timeline >= end.timeline))
    return wait(`the history of the target does not include timeline ${end.timeline} yet`);
  // Undefined once max_timelines_history has dropped the entry.
  const fork = history.findLast(({ timeline }) => timeline <= end.timeline);
  if (fork === undefined || (fork.timeline === end.timeline && fork.switchLsn >= end.lsn))
    return null;
  return stop(
    `commits may be lost: the target was promoted at ${formatPosition({ ...fork, lsn: fork.switchLsn })}, ` +
      `but the source wrote up to ${formatPosition(end)}; pause the source and copy its data before it is rewound`,
  );
}
