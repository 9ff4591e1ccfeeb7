/** Rules for an etcd that has no record of the cluster, because it was emptied or is the wrong one (field D20; rule S4). */

import { requestedFailover } from '../election/requested-candidate.ts';
import { COMING_BACK_MS } from '../memory/former-members.ts';
import type { Decision, Observation } from '../model/model.ts';
import { followsStranger, STRANGE_STORE, successorOf } from '../replica/identity.ts';
import {
  decision,
  leaderlessMs,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
} from '../situation.ts';
import { isEmptied } from '../timeline/reservations.ts';

const SOON_MS = 250;
/** A primary with no more time than this to prove its lease waits for nothing, ms. */
const PROOF_MS = 1000;

/** For the primary to come back to an emptied store, ms. */
function patienceMs({ settings }: Observation): number {
  return settings.ttlMs + 2 * settings.loopWaitMs;
}

/**
 * A daemon that begins beside a running primary and an emptied store cannot tell whether another member has led since its
 * earlier life. The others have a moment to write their keys again, which show their timelines (simulator, ug-128). That ends well
 * before the fence may begin to stop the server, which is after half of the time to prove the lease.
 */
export function awaitMembers(s: Situation): Decision | null {
  const { observation, cluster } = s;
  if (!runsAsPrimary(s) || !isEmptied(cluster)) return null;
  const left = observation.settings.paused ? leftInPause(s) : leftAtStart(observation);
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
 * Nothing stops a primary in a pause, though the others may have heard of its end: also not one whose daemon was cut off
 * beyond its lease. The moment begins when the store is first seen (simulator, test-429803).
 */
function leftInPause(s: Situation): number {
  const { memory, name, lease, now } = s.observation;
  const wasAway =
    memory.lastLeader?.name === name
      ? now >= (lease.deadline ?? now)
      : memory.formerLeaseIds.length > 0;
  return wasAway ? COMING_BACK_MS - leaderlessMs(s) : 0;
}

/** Only a primary restores an emptied store; a replica gives it one lease's time to do so (field D20). */
export function wipedStore(s: Situation): Decision | null {
  const { observation, cluster } = s;
  if (
    cluster.initialize.kind === 'initialized' ||
    runsAsPrimary(s) ||
    observation.postgres.dataDirectory.kind !== 'cluster'
  )
    return null;
  if (followsStranger(observation, cluster, observation.memory)) {
    const successor = successorOf(observation.postgres, observation.memory.succeeded);
    const why = successor === null ? '' : `${successor} replaced this member as the leader; `;
    return decision(observation, 'campaign.wiped-store', `${why}${STRANGE_STORE}`, [], 1000);
  }
  if (leaderlessMs(s) >= patienceMs(observation)) return null;
  return decision(
    observation,
    'campaign.wiped-store',
    'etcd has no record of this cluster; waiting for its primary to restore /initialize',
    [],
    1000,
  );
}

/**
 * The primary has not come, and this member takes part in the race. A standby whose daemon was started since the store
 * was emptied does not before the store knows the cluster, and the others would wait for it (simulator, dec18a-5990).
 */
export function restoreInitialize(s: Situation): Decision | null {
  const { observation, cluster } = s;
  const { control } = observation.postgres;
  if (cluster.initialize.kind !== 'absent' || !runsAsStandby(s) || !control.known) return null;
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
 * Nodes that were all started again with an emptied store: nothing says any more how far anybody was. A member that is
 * there, and whose PostgreSQL is not up yet, may have led last: from when the store knows the cluster again it has one ttl
 * to say where it stands.
 */
export function awaitUnheard(s: Situation): Decision | null {
  const { observation, cluster } = s;
  const { status, history, members } = cluster;
  if (status.optime !== null || history !== null || !runsAsStandby(s)) return null;
  if (requestedFailover(cluster) !== null) return null;
  if (leaderlessMs(s) >= observation.settings.ttlMs) return null;
  const heard = observation.peers.filter(({ answer }) => answer.known).map(({ name }) => name);
  const unheard = members.find(
    ({ name, leaseId, role }) =>
      ![observation.name, ...heard].includes(name) && leaseId !== null && role !== 'uninitialized',
  );
  if (unheard === undefined) return null;
  return decision(
    observation,
    'campaign.unheard',
    `delaying the leader race: etcd lost the cluster's keys, and ${unheard.name} may be ahead but has not reported its LSN yet`,
    [],
    SOON_MS,
  );
}
