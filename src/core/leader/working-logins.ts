/**
 * A leader whose logins fail gives way only if that would help (rule S11). It needs three facts, in this order: a
 * candidate has replayed the WAL in which a shared cause may lie, new logins to that candidate have worked, and a login
 * to the leader has failed again. Otherwise the repair of a shared cause would kill the primary whenever a standby
 * noticed it first.
 */
import {
  candidatesOutsideSync,
  failoverPossible,
  rankedFailoverCandidates,
} from '../election/successors.ts';
import type { CycleObservation } from '../memory/cycle.ts';
import {
  type BrokenPart,
  LOGIN_PROBE_MS,
  type PeerLogins,
  type WorkingLogins,
} from '../model/broken-logins.ts';
import type { Observation, PeerFacts } from '../model/model.ts';

/**
 * A missing file may reach the members one after the other, or return after a failed repair, so a candidate has to pass
 * two trials. Lost shared memory stays lost until a restart.
 */
const TRIALS: Readonly<Record<BrokenPart, number>> = { files: 2, 'shared-memory': 1 };
/** An older success means that the peer's next trial hangs. */
const RECENT_MS = 2 * LOGIN_PROBE_MS;

/** Starts the record when this leader's logins begin to fail, and drops it when one works. */
export function rememberFailingLogins(
  before: WorkingLogins | undefined,
  { postgres: { brokenLogins, sql }, lease, cluster, paused, now }: CycleObservation,
): WorkingLogins | undefined {
  if (brokenLogins === undefined || !lease.holdsLeaderKey || paused) return undefined;
  if (before !== undefined) return { ...before, askedAt: now };
  const published = cluster.known ? (cluster.value.status.optime ?? 0) : null;
  const lsn = sql.known ? (sql.value.currentLsn ?? sql.value.replayLsn) : published;
  return lsn === null ? undefined : { lsn, askedAt: now, peers: {}, candidateSince: null };
}

/** Updates the record with the peers' answers. */
export function rememberWorkingLogins(observation: Observation): WorkingLogins | undefined {
  const { memory, now } = observation;
  const before = memory.workingLogins;
  if (before === undefined) return undefined;
  const answered = observation.peers.flatMap((peer) => {
    const logins = peerLogins(before, peer, now);
    return logins === undefined ? [] : [[peer.name, logins] as const];
  });
  const counted = { ...before, peers: Object.fromEntries(answered) };
  const isKnown = hasWorkingCandidate(observation, counted);
  return { ...counted, candidateSince: isKnown ? (before.candidateSince ?? now) : null };
}

/** Whether the latest login failed although a candidate was already known to admit logins, and still does. */
export function failsBesideWorkingCandidate(observation: Observation): boolean {
  const { workingLogins } = observation.memory;
  const { brokenLogins } = observation.postgres;
  if (brokenLogins === undefined || workingLogins?.candidateSince == null) return false;
  return (
    brokenLogins.triedAt > workingLogins.candidateSince &&
    hasWorkingCandidate(observation, workingLogins)
  );
}

/** Undefined: the peer is not known to have replayed the leader's WAL. */
function peerLogins(
  { lsn, askedAt, peers }: WorkingLogins,
  { name, answer }: PeerFacts,
  now: number,
): PeerLogins | undefined {
  const last = Object.hasOwn(peers, name) ? peers[name] : undefined;
  if (!answer.known) return last;
  const { position, replay, loginWorkedMs } = answer.value;
  if (position - (replay?.bytes ?? 0) < lsn) return undefined;
  if (last === undefined || loginWorkedMs === undefined) return { worked: 0, countedAt: now };
  const isNew = askedAt - loginWorkedMs > last.countedAt;
  return isNew ? { worked: last.worked + 1, countedAt: now } : last;
}

/** Patroni reports no login, so its logins are never known to work (rule S4). */
function hasWorkingCandidate(observation: Observation, { peers: counted }: WorkingLogins): boolean {
  const { cluster, name: own, settings, peers } = observation;
  const { brokenLogins } = observation.postgres;
  if (!cluster.known || brokenLogins === undefined) return false;
  if (!failoverPossible(cluster.value, own, settings)) return false;
  const candidates = [
    ...rankedFailoverCandidates(cluster.value, own, settings),
    ...candidatesOutsideSync(cluster.value, own),
  ];
  return peers.some(({ name, answer }) => {
    if (!answer.known || !candidates.includes(name)) return false;
    const { loginWorkedMs = RECENT_MS } = answer.value;
    return loginWorkedMs < RECENT_MS && (counted[name]?.worked ?? 0) >= TRIALS[brokenLogins.part];
  });
}
