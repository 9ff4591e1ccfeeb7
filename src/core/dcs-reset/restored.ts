/**
 * Rules for a restored or replaced etcd, whose leader key may be outdated while the last leader still accepts writes
 * (rules S1, S7).
 */

import { livePrimary } from '../election/live-primary.ts';
import { primaryWithoutLease } from '../leader/foreign-lease.ts';
import type { Memory } from '../model/memory.ts';
import type { Decision, Observation } from '../model/model.ts';
import { AS_STANDBY } from '../replica/identity.ts';
import { decision, runsAsPrimary, runsAsStandby, type Situation } from '../situation.ts';
import { newestSync } from '../sync/eligibility.ts';
import { recordedTimeline } from '../timeline/reservations.ts';
import { isAmong } from './detection.ts';
import { mayBeOvertaken, READING_AGAIN } from './overtaken-read.ts';
import { leadershipBeforeReset } from './peer-reports.ts';

const SOON_MS = 200;

/** The deadline passed without a renewal, possibly since Memory was updated: the daemon can be frozen at any point. */
export function hasLapsed({ memory, lease }: Pick<Observation, 'memory' | 'lease'>): boolean {
  return memory.lapsed || lease.revivals > memory.revivals;
}

/**
 * Handles a restored leader key that names this member. A primary within its deadline keeps the key. Any other member
 * may have lost it since the backup, so it deletes the key and joins the leader race.
 */
export function resolveOwnRestoredKey(situation: Situation): Decision | null {
  const { observation, cluster, ours } = situation;
  const { leader } = cluster;
  const { since, leaderKey } = observation.memory.store;
  if (leader === null || leader.name !== observation.name || (ours && !hasLapsed(observation)))
    return null;
  const restored = since !== null && leader.modRevision === leaderKey && !ours;
  const ahead = laterElection(situation);
  if (!restored && ahead === null) return null;
  const { deadline } = observation.lease;
  const proven = deadline !== null && observation.now < deadline;
  const { leaseId, modRevision } = leader;
  if (runsAsPrimary(situation) && proven && ahead === null)
    return decision(
      observation,
      'lead.backup-key',
      'moving the leader key to the current lease: the key is from an etcd backup, and this primary is still the leader',
      [{ do: 'takeOver', leaseId, modRevision }],
      0,
    );
  const { postmaster, orphans } = observation.postgres;
  const down = postmaster.kind === 'none';
  const first = down && orphans > 0 ? [{ do: 'killOrphans' } as const] : [];
  return decision(
    observation,
    'lead.backup-key',
    `giving up the leader key: it names this member, but ${ahead ?? 'it is from an etcd backup'}`,
    down || runsAsStandby(situation)
      ? [...first, { do: 'dropLeaderKey', leaseId: leaseId ?? '0', modRevision }]
      : primaryWithoutLease(observation),
    SOON_MS,
  );
}

/**
 * Deletes a restored leader key of another member if this daemon saw it superseded, or this primary was elected later.
 * The primary keeps running until its deadline and acquires the free key.
 */
export function dropBackupKey(situation: Situation): Decision | null {
  const { observation, cluster, otherLeader } = situation;
  const { leader } = cluster;
  if (leader === null || otherLeader === null) return null;
  if (!isAmong(observation.memory.store.past, leader) && !electedSince(situation)) return null;
  const { deadline } = observation.lease;
  if (runsAsPrimary(situation) && !(deadline !== null && observation.now < deadline)) return null;
  const { leaseId, modRevision } = leader;
  return decision(
    observation,
    'follow.backup-key',
    `deleting the leader key of ${leader.name}: it is from an etcd backup and has been superseded`,
    [{ do: 'dropLeaderKey', leaseId: leaseId ?? '0', modRevision }],
    SOON_MS,
  );
}

/**
 * The leader key came with the reset, and this primary runs on the newest reserved timeline. A Patroni holder is
 * excluded, because it reserves no timeline and may have been elected after the reset.
 */
function electedSince(situation: Situation): boolean {
  const { observation, cluster, sql, otherLeader } = situation;
  const { since, leaderKey } = observation.memory.store;
  if (since === null || cluster.leader?.modRevision !== leaderKey || !otherLeader?.tenure)
    return false;
  const [timeline, winner] = cluster.timelines?.claims.at(-1) ?? [0, ''];
  return runsAsPrimary(situation) && winner === observation.name && timeline === sql?.timeline;
}

const UNKNOWN_CONTROL = { timeline: 0, minRecoveryEndTimeline: 0, state: 'unrecognized' } as const;

/** Describes evidence of an election after this member led, which shows that its key is from a backup; null if none. */
function laterElection({ observation, cluster, sql }: Situation): string | null {
  const { control } = observation.postgres;
  const { timeline, minRecoveryEndTimeline, state } = control.known
    ? control.value
    : UNKNOWN_CONTROL;
  const present = sql?.timeline ?? Math.max(timeline, minRecoveryEndTimeline);
  if (present === 0) return null;
  const recorded = recordedTimeline(cluster) ?? present;
  if (AS_STANDBY.includes(state) && present > recorded)
    return `this member has followed another leader to timeline ${present}, and the latest timeline in etcd is ${recorded}`;
  // If this member holds the newest reservation, it supersedes earlier winners even before its promotion.
  const [newest, winner] = cluster.timelines?.claims.at(-1) ?? [0, ''];
  const own = winner === observation.name ? Math.max(present, newest) : present;
  const claim = cluster.timelines?.claims.findLast(
    ([timeline, member]) => timeline > own && member !== observation.name,
  );
  if (claim !== undefined) return `${claim[1]} was elected for timeline ${claim[0]}`;
  // A peer's report counts even if its PostgreSQL is stopped.
  const known = Math.max(own, cluster.timelines?.claims.at(-1)?.[0] ?? 0);
  const forgotten = observation.peers.find(({ told }) => (told?.claimed ?? 0) > known);
  if (forgotten !== undefined)
    return `${forgotten.name} has seen timeline ${forgotten.told?.claimed} reserved, which etcd has no record of`;
  // A standby's timeline shows an election even if its daemon started later and never saw that election.
  const led = observation.peers.find(
    ({ answer }) => answer.known && answer.value.inRecovery && (answer.value.timeline ?? 0) > known,
  );
  if (led !== undefined)
    return `${led.name} has followed another leader to a timeline that etcd has no record of`;
  // An outdated `/sync` could let a member lead that lacks acknowledged commits.
  const { sync } = cluster;
  return observation.settings.synchronousMode !== 'off' &&
    newestSync(
      observation.name,
      { leader: null, sync, timelines: cluster.timelines },
      observation.peers,
    ) !== sync
    ? 'other members have seen a newer /sync than the one in etcd'
    : null;
}

/** Delays the leader race until the leader from before the reset has certainly stopped, or reports that it has. */
export function awaitFormerLeader({ observation }: Situation): Decision | null {
  const former = leadershipBeforeReset(observation);
  if (former === null) return null;
  const { until, leader } = former;
  const { peers, name, now } = observation;
  const quiet =
    peers.length > 0 && peers.every(({ answer }) => answer.known) && livePrimary(peers) === null;
  if (quiet && (leader === null || leader === name || peers.some((peer) => peer.name === leader)))
    return null;
  if (mayBeOvertaken(observation))
    return decision(observation, 'campaign.outdated-read', READING_AGAIN, [], SOON_MS);
  return decision(
    observation,
    'campaign.new-store',
    `etcd was restored or replaced, and ${leader ?? 'another member'} may still be accepting writes; waiting ${Math.round(until - now)} ms, or until all members report that they are standbys`,
    [],
    SOON_MS,
  );
}

/** etcd was reset less than one `ttl` ago, so an election needs the responses of all members. */
export function wasRecentlyReset(
  { store }: Pick<Memory, 'store'>,
  now: number,
  ttlMs: number,
): boolean {
  return store.since !== null && now < store.since + ttlMs;
}
