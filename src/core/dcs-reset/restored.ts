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
import { formerStore } from './peer-reports.ts';

const SOON_MS = 200;

/** Its time was over before it could renew; also since the last look, as the daemon may stand still anywhere. */
export function hasLapsed({ memory, lease }: Pick<Observation, 'memory' | 'lease'>): boolean {
  return memory.lapsed || lease.revivals > memory.revivals;
}

/**
 * The key of a backup carries our name. A primary that is within its time goes on; who is none has lost that key
 * before, or may have: it gives it back, and takes part in the race.
 */
export function returnBackupKey(s: Situation): Decision | null {
  const { observation, cluster, ours } = s;
  const { leader } = cluster;
  const { since, leaderKey } = observation.memory.store;
  if (leader === null || leader.name !== observation.name || (ours && !hasLapsed(observation)))
    return null;
  const restored = since !== null && leader.modRevision === leaderKey && !ours;
  const ahead = aheadOf(s);
  if (!restored && ahead === null) return null;
  const { deadline } = observation.lease;
  const proven = deadline !== null && observation.now < deadline;
  const { leaseId, modRevision } = leader;
  if (runsAsPrimary(s) && proven && ahead === null)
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
    down || runsAsStandby(s)
      ? [...first, { do: 'dropLeaderKey', leaseId: leaseId ?? '0', modRevision }]
      : primaryWithoutLease(observation),
    SOON_MS,
  );
}

/**
 * A backup has brought a leader key back whose holder others took the place of: this daemon has seen that, or its
 * primary was elected since. That one goes on for as long as it may, and takes the free key.
 */
export function dropBackupKey(s: Situation): Decision | null {
  const { observation, cluster, otherLeader } = s;
  const { leader } = cluster;
  if (leader === null || otherLeader === null) return null;
  if (!isAmong(observation.memory.store.past, leader) && !electedSince(s)) return null;
  const { deadline } = observation.lease;
  if (runsAsPrimary(s) && !(deadline !== null && observation.now < deadline)) return null;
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
 * The store began with that key, and the newest claim of all is what this primary runs on. A Patroni claims nothing:
 * it may have been elected in the new store.
 */
function electedSince(s: Situation): boolean {
  const { observation, cluster, sql, otherLeader } = s;
  const { since, leaderKey } = observation.memory.store;
  if (since === null || cluster.leader?.modRevision !== leaderKey || !otherLeader?.tenure)
    return false;
  const [timeline, winner] = cluster.timelines?.claims.at(-1) ?? [0, ''];
  return runsAsPrimary(s) && winner === observation.name && timeline === sql?.timeline;
}

const NOTHING = { timeline: 0, minRecoveryEndTimeline: 0, state: 'unrecognized' } as const;

/** Somebody has been elected since this node led: nothing but a backup brings its key back. */
function aheadOf({ observation, cluster, sql }: Situation): string | null {
  const { control } = observation.postgres;
  const { timeline, minRecoveryEndTimeline, state } = control.known ? control.value : NOTHING;
  const present = sql?.timeline ?? Math.max(timeline, minRecoveryEndTimeline);
  if (present === 0) return null;
  const recorded = recordedTimeline(cluster) ?? present;
  if (AS_STANDBY.includes(state) && present > recorded)
    return `this member has followed another leader to timeline ${present}, and the latest timeline in etcd is ${recorded}`;
  // Whose claim is the newest may only not have been promoted yet: who was elected before it has lost to it.
  const [newest, winner] = cluster.timelines?.claims.at(-1) ?? [0, ''];
  const own = winner === observation.name ? Math.max(present, newest) : present;
  const claim = cluster.timelines?.claims.findLast(
    ([timeline, member]) => timeline > own && member !== observation.name,
  );
  if (claim !== undefined) return `${claim[1]} was elected for timeline ${claim[0]}`;
  // Also of one whose PostgreSQL is stopped (simulator, r5-244).
  const known = Math.max(own, cluster.timelines?.claims.at(-1)?.[0] ?? 0);
  const forgotten = observation.peers.find(({ told }) => (told?.claimed ?? 0) > known);
  if (forgotten !== undefined)
    return `${forgotten.name} has seen timeline ${forgotten.told?.claimed} reserved, which etcd has no record of`;
  // A standby was led there, though its daemon may have begun later, and know of no election (simulator, fc2-1436).
  const led = observation.peers.find(
    ({ answer }) => answer.known && answer.value.inRecovery && (answer.value.timeline ?? 0) > known,
  );
  if (led !== undefined)
    return `${led.name} has followed another leader to a timeline that etcd has no record of`;
  // By that one a member may be told to lead which lacks what was acknowledged since (simulator, n6-0-3518).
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

/** Nobody is elected before whoever led in the store before has surely ended, or says that it has. */
export function awaitFormerLeader({ observation }: Situation): Decision | null {
  const former = formerStore(observation);
  if (former === null) return null;
  const { until, leader } = former;
  const { peers, name, now } = observation;
  const quiet =
    peers.length > 0 && peers.every(({ answer }) => answer.known) && livePrimary(peers) === null;
  if (quiet && (leader === null || leader === name || peers.some((peer) => peer.name === leader)))
    return null;
  if (mayBeOvertaken(observation))
    return {
      ...decision(observation, 'campaign.new-store', READING_AGAIN, [], SOON_MS),
      level: 'info',
    };
  return decision(
    observation,
    'campaign.new-store',
    `etcd was restored or replaced, and ${leader ?? 'another member'} may still be accepting writes; waiting ${Math.round(until - now)} ms, or until all members report that they are standbys`,
    [],
    SOON_MS,
  );
}

/** Whether the answers of all members matter before anybody is elected. */
export function isNewStore({ store }: Pick<Memory, 'store'>, now: number, ttlMs: number): boolean {
  return store.since !== null && now < store.since + ttlMs;
}
