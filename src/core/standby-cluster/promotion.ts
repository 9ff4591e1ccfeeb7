/** What a standby cluster's past means for the leader race and for a promotion (rules S4, S5, S6). */
import type { CandidateSituation } from '../election/candidacy.ts';
import { patroniSwitchoverCandidate } from '../election/requested-candidate.ts';
import type { SiteTimelines } from '../model/cluster.ts';
import type { Decision, Observation } from '../model/model.ts';
import { decision, runsAsStandby, type Situation } from '../situation.ts';

/** Timeline numbers left to a remote cluster that may still have a primary, for failovers of its own. */
const REMOTE_TIMELINES = 10;

/** Linked sites take turns in blocks of this many timeline numbers. */
const BLOCK = 10;
/** A promotion writes a file for each number that it skips, so one absurd report must not count. */
const MOST_AHEAD = 500;

/**
 * The timeline for a promotion. Two clusters reserve timelines in separate keys, and pg_rewind cannot reunite two that
 * took the same number. With an archive alone, PostgreSQL skips the numbers that it finds there.
 * @param next the lowest number that this cluster's own keys leave free
 */
export function freeTimeline(
  { observation, cluster }: Situation,
  own: number,
  next: number,
): number {
  const lowest = Math.max(next, aboveRemote(observation, own));
  const shared = cluster.otherSite?.timelines;
  return shared === undefined ? lowest : siteTimeline(shared, lowest);
}

function aboveRemote({ memory, remote, upstream }: Observation, own: number): number {
  if (!memory.standbyCluster?.servers.length) return 0;
  const answer = remote !== undefined && upstream.known ? upstream.value : null;
  return Math.max(own, answer?.timeline ?? 0) + 1 + (answer?.inRecovery ? 0 : REMOTE_TIMELINES);
}

/**
 * The first number from `lowest` on that is in a block of this site, so that the other site cannot take it even while
 * they are cut off (rule L4). It also lies above the other site's timelines, because a restore follows the highest one.
 */
export function siteTimeline({ isFirst, usedThere }: SiteTimelines, lowest: number): number {
  const least = usedThere > lowest + MOST_AHEAD ? lowest : Math.max(lowest, usedThere + 1);
  const block = Math.floor((least - 1) / BLOCK);
  const isOwn = block % 2 === (isFirst ? 0 : 1);
  return isOwn ? least : (block + 1) * BLOCK + 1;
}

/** Only a readable `/config` without the section ends a standby cluster. */
export function unknownConfig(situation: Situation): Decision | null {
  const { observation, cluster, otherLeader } = situation;
  if (observation.settings.standbyCluster || observation.memory.standbyCluster === undefined)
    return null;
  if (cluster.config.kind === 'valid' || otherLeader !== null || !runsAsStandby(situation))
    return null;
  return decision(
    observation,
    'standby.unknown-config',
    'not promoting: /config is missing or unreadable, and this was last known to be a standby cluster; restore it with PUT /config',
    [],
    1000,
  );
}

/** The remote cluster's timelines are recorded nowhere in this cluster's keys. */
export function withRemoteTimelines(situation: CandidateSituation): CandidateSituation {
  const { cluster, settings, requested } = situation;
  // A Patroni that has stepped down goes on streaming from the remote cluster, and stays ahead of its successor.
  const named =
    settings.standbyCluster && cluster.failover?.scheduledAt === null
      ? patroniSwitchoverCandidate(cluster)
      : null;
  return {
    ...situation,
    cluster: { ...cluster, history: null, timelines: null },
    requested: requested ?? named,
  };
}

/**
 * A standby leader deletes `/sync` once it is on a remote timeline. Until then that key still says
 * who has every acknowledged commit. Patroni leaves an outdated one behind.
 */
export function withPendingSync(observation: Observation): Observation {
  const { settings, cluster, memory } = observation;
  if (!settings.standbyCluster || !cluster.known || memory.lastLeader?.tenure !== true)
    return observation;
  const { leader, sync } = cluster.value;
  if (leader !== null || sync === null) return observation;
  return {
    ...observation,
    settings: { ...settings, synchronousMode: sync.quorum > 0 ? 'quorum' : 'on' },
  };
}
