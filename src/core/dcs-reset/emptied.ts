/** Rules for an etcd that has no record of the cluster, because it was emptied or is the wrong one (field D20; rule S4). */

import { requestedFailover } from '../election/requested-candidate.ts';
import { COMING_BACK_MS } from '../memory/former-members.ts';
import type { Decision, Observation } from '../model/model.ts';
import {
  followsUnknownPrimary,
  successorOf,
  UNKNOWN_PRIMARY_MESSAGE,
} from '../replica/identity.ts';
import {
  decision,
  leaderlessMs,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
} from '../situation.ts';
import { isEmptied } from '../timeline/reservations.ts';

const SOON_MS = 250;
/** A primary with no more than this time to prove its lease does not wait for other members. */
const PROOF_MS = 1000;

/** How long standbys wait for the primary to return to an emptied etcd. */
function primaryWaitMs({ settings }: Observation): number {
  return settings.ttlMs + 2 * settings.loopWaitMs;
}

/**
 * A daemon that starts with a running primary and an emptied etcd cannot tell whether another member has led since its
 * previous run. It waits briefly for the others to publish their timelines again. The wait ends well before the fence
 * may begin to stop the server, which is halfway through the time allowed to prove the lease.
 */
export function awaitMembers(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  if (!runsAsPrimary(situation) || !isEmptied(cluster)) return null;
  const left = observation.settings.paused ? leftInPause(situation) : leftAtStart(observation);
  if (left <= 0) return null;
  return decision(
    observation,
    'campaign.wait-for-members',
    "etcd lost the cluster's keys while this daemon was down or disconnected; waiting briefly for members that may be on a later timeline",
    [],
    left,
  );
}

function leftAtStart({ memory: { startedAt, formerLeaseIds }, lease, now }: Observation): number {
  if (formerLeaseIds.length === 0) return 0;
  const provingMs = (lease.deadline ?? startedAt) - startedAt;
  return startedAt + Math.min(COMING_BACK_MS, (provingMs - PROOF_MS) / 3) - now;
}

/**
 * Nothing stops a paused primary, even if its daemon was cut off beyond its lease and the other members have already
 * seen the pause end. The wait counts from the first read of the emptied etcd.
 */
function leftInPause(situation: Situation): number {
  const { memory, name, lease, now } = situation.observation;
  const wasAway =
    memory.lastLeader?.name === name
      ? now >= (lease.deadline ?? now)
      : memory.formerLeaseIds.length > 0;
  return wasAway ? COMING_BACK_MS - leaderlessMs(situation) : 0;
}

/** Only a primary restores `/initialize` in an emptied etcd at first, so a standby waits for it (field D20). */
export function awaitPrimaryInEmptiedEtcd(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  if (
    cluster.initialize.kind === 'initialized' ||
    runsAsPrimary(situation) ||
    observation.postgres.dataDirectory.kind !== 'cluster'
  )
    return null;
  if (followsUnknownPrimary(observation, cluster, observation.memory)) {
    const successor = successorOf(observation.postgres, observation.memory.succeeded);
    const why = successor === null ? '' : `${successor} replaced this member as the leader; `;
    return decision(
      observation,
      'campaign.wiped-store',
      `${why}${UNKNOWN_PRIMARY_MESSAGE}`,
      [],
      1000,
    );
  }
  if (leaderlessMs(situation) >= primaryWaitMs(observation)) return null;
  return decision(
    observation,
    'campaign.wiped-store',
    'etcd has no record of this cluster; waiting for its primary to restore /initialize',
    [],
    1000,
  );
}

/**
 * No primary has returned, so this standby restores `/initialize`. A standby whose daemon started after etcd was
 * emptied cannot join the leader race without that key, and the others would wait for it.
 */
export function restoreInitialize(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  const { control } = observation.postgres;
  if (cluster.initialize.kind !== 'absent' || !runsAsStandby(situation) || !control.known)
    return null;
  const { systemIdentifier } = control.value;
  return decision(
    observation,
    'campaign.restore-initialize',
    'restoring /initialize so that all members can join the leader race: no primary has restored it',
    [{ do: 'restoreInitialize', systemIdentifier }],
    0,
  );
}

/**
 * If all members restarted with an emptied etcd, no record of their LSNs is left. A live member whose PostgreSQL is not
 * up yet may have been the last leader, so it gets one `ttl` from the return of `/initialize` to report its LSN.
 */
export function awaitUnreportedLsn(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  const { status, history, members } = cluster;
  if (status.optime !== null || history !== null || !runsAsStandby(situation)) return null;
  if (requestedFailover(cluster) !== null) return null;
  if (leaderlessMs(situation) >= observation.settings.ttlMs) return null;
  const answered = observation.peers.filter(({ answer }) => answer.known).map(({ name }) => name);
  const unanswered = members.find(
    ({ name, leaseId, role }) =>
      ![observation.name, ...answered].includes(name) &&
      leaseId !== null &&
      role !== 'uninitialized',
  );
  if (unanswered === undefined) return null;
  return decision(
    observation,
    'campaign.unheard',
    `delaying the leader race: etcd lost the cluster's keys, and ${unanswered.name} may be ahead but has not reported its LSN yet`,
    [],
    SOON_MS,
  );
}
