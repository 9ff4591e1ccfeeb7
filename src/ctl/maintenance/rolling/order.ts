/** Which members need a restart, and whose turn it is. Pure. */

import { isOutdated, outdatedText } from '../../../core/model/binaries.ts';
import { sortsDifferently } from '../../../core/model/collations.ts';
import { isDrained } from '../../../core/model/drain.ts';
import { whyLeftEmpty } from '../../../core/model/in-progress.ts';
import { isHeldBack } from '../../../core/model/replay-obstacle.ts';
import { parseTags, staysOutOfRace } from '../../../core/model/tags.ts';
import { STANDBY_MINIMUM_SETTINGS } from '../../../core/operations/restart-order.ts';
import { isSynchronous } from '../../../core/sync/eligibility.ts';
import {
  type LiveCluster,
  type LiveMember,
  replayedBy,
  whyUnready,
} from '../../../procedures/members.ts';
import type { State } from './model.ts';

interface Reason {
  readonly text: string;
  /** A limit that a standby must not have lower than its primary is being lowered. */
  readonly lowers?: boolean;
}

/** A drained member may be switched off, and is then left out. So is a standby that an upgrade has left empty. */
export function isLeftOut(cluster: LiveCluster, name: string): boolean {
  if (whyLeftEmpty(cluster.view, name) !== null) return true;
  const leads = name === cluster.view.leader?.name;
  return !leads && isDrained(cluster.view, name) && whyUnready(cluster, name) !== null;
}

/** A sentence for each standby that an open upgrade or restore has left empty. */
export function emptyStandbyNotes({ view }: LiveCluster): string[] {
  return [view.upgrade?.keeper ?? '', ...(view.restore?.last?.waiting ?? [])]
    .flatMap((name) => whyLeftEmpty(view, name) ?? [])
    .map((why) => `${why}, so it is left out`);
}

export function participants(cluster: LiveCluster): readonly LiveMember[] {
  return cluster.members.filter(({ name }) => !isLeftOut(cluster, name));
}

export function participatingStandbys(cluster: LiveCluster): readonly LiveMember[] {
  return participants(cluster).filter((member) => member !== cluster.leader);
}

function changesOf({ live }: LiveMember): Reason[] {
  const settings = Object.entries(live.pending_restart_reason ?? {}).map(
    ([name, { old_value: before, new_value: after }]) => ({
      text: `${name}: ${before}->${after}`,
      lowers: STANDBY_MINIMUM_SETTINGS.includes(name) && Number(after) < Number(before),
    }),
  );
  const binaries = live.tenure?.binaries;
  return [
    ...settings,
    // Patroni before 3.3 does not name them.
    ...(live.pending_restart && settings.length === 0 ? [{ text: 'changed settings' }] : []),
    ...(binaries && isOutdated(binaries) ? [{ text: outdatedText(binaries) }] : []),
  ];
}

function untriedChanges({ tried }: State, member: LiveMember): Reason[] {
  return changesOf(member).filter(
    ({ text }) => !tried.some(({ name, reason }) => name === member.name && reason === text),
  );
}

function requestsFor({ postmasters }: State, { name, live }: LiveMember): string[] {
  return postmasters
    .filter((one) => one.name === name && one.startedAt === live.postmaster_start_time)
    .map(({ reason }) => reason);
}

/** Everything that the member still needs a restart for. */
export function pendingOn(state: State, member: LiveMember): string[] {
  return [...changesOf(member).map(({ text }) => text), ...requestsFor(state, member)];
}

/** Such a leader is restarted in place: as a standby it would have to keep the higher value. */
export function leaderLowers({ leader }: LiveCluster, state: State): boolean {
  return leader !== null && untriedChanges(state, leader).some(({ lowers }) => lowers);
}

/** What a restart of the member would achieve now. */
export function dueFor(cluster: LiveCluster, state: State, member: LiveMember): string[] {
  const changes = untriedChanges(state, member);
  const early =
    member !== cluster.leader &&
    (leaderLowers(cluster, state) || replayedBy(cluster, member.name) < state.loweredAt);
  // A raised limit must precede the leader's restart. Other changes do too, so that a standby tries them first.
  if (early) return changes.filter(({ lowers }) => !lowers).map(({ text }) => text);
  return changes.length > 0 ? changes.map(({ text }) => text) : requestsFor(state, member);
}

/** The standbys to restart now. Those that commits or other standbys depend on come last. */
export function dueStandbys(cluster: LiveCluster, state: State): readonly LiveMember[] {
  const weight = ({ name }: LiveMember): number =>
    name === state.turn?.name
      ? -1
      : 2 * Number(cluster.members.some(({ tags }) => tags.replicatefrom === name)) +
        Number(isSynchronous(name, cluster.view));
  return participatingStandbys(cluster)
    .filter((member) => dueFor(cluster, state, member).length > 0)
    .sort((a, b) => weight(a) - weight(b));
}

/** Whether the standby's replay may stay behind for hours by design. */
export function lagsOnPurpose({ tenure, tags }: LiveMember): boolean {
  return isHeldBack(tenure?.replay) || tags.nostream;
}

/** The standbys that can become synchronous. The member key's tags are not used, because they have `nosync` around a restart. */
export function synchronousCapable(cluster: LiveCluster): readonly LiveMember[] {
  return participatingStandbys(cluster).filter(({ live }) => {
    const { nosync, nostream, replicatefrom } = parseTags(live.tags ?? {});
    const cascades = participatingStandbys(cluster).some(({ name }) => name === replicatefrom);
    return !nosync && !nostream && !cascades;
  });
}

/** Why the leader is restarted in place. Null: it switches over, and restarts as a standby. */
export function whyInPlace(cluster: LiveCluster, state: State): string | null {
  if (leaderLowers(cluster, state)) return 'a limit is lowered';
  if (state.candidate === cluster.leader?.name) return 'there has been a switchover already';
  const standbys = cluster.view.sync?.leader
    ? synchronousCapable(cluster)
    : participatingStandbys(cluster);
  const able = standbys.filter((member) => !staysOutOfRace(member.tags) && !lagsOnPurpose(member));
  if (able.length === 0) return 'no standby can take over';
  if (!able.every(sortsDifferently)) return null;
  return `the collation versions differ on ${able.map(({ name }) => name).join(', ')}`;
}
