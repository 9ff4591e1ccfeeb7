/**
 * Brings back the primary of a member that still holds the leader key (rule S14).
 *
 * Only a server whose WAL is known to be whole starts again as a primary, on its timeline. Any other starts as a
 * standby, which writes no WAL, and is compared with the other members. It then gives way to one that has more, or is
 * promoted. The new timeline matters if some member did not answer: should that one have more WAL, its history shows the
 * fork, so it is rewound and its extra commits are kept as discarded commits.
 */
import {
  compareWal,
  hasReplacedData,
  otherCopies,
  votersOf,
  walReports,
} from '../election/wal-comparison.ts';
import { isWalUnverified, unverifiedMs, walEndObstacle } from '../memory/verified-wal.ts';
import type { Position } from '../model/history.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Decision, Job, Observation } from '../model/model.ts';
import { namesOf } from '../model/names.ts';
import { standbyLsn } from '../model/wal-position.ts';
import { decision, type Rule, runningJob, runsAsStandby, type Situation } from '../situation.ts';
import { absentSlots } from '../slots/slots.ts';
import { clientGateFor } from '../sync/client-gate.ts';
import { includesName, union, without } from '../sync/quorum.ts';
import { resignAsStandby, wonButNeverPromoted } from './pending-promotion.ts';

const SOON_MS = 200;
/** Clients are waiting, and no event tells when another member's PostgreSQL is up. */
const COMPARE_MS = 50;

const PRIMARY_STATES = [
  'in production',
  'shutting down',
  'shut down',
  'in crash recovery',
  'starting up',
];

/** Processes that survive SIGKILL for this long are left to the start, whose failures are counted. */
const ORPHANS_MS = 5000;

/** Backends that outlived a crashed postmaster still write WAL, so its end can be compared only after they have ended. */
export function killOrphansBeforeComparison(situation: Situation): Decision | null {
  const { observation, ours } = situation;
  const { postgres, memory, now } = observation;
  if (!ours || postgres.postmaster.kind !== 'none' || postgres.orphans === 0) return null;
  if (!mayLackWal(situation) || (unverifiedMs(memory, now) ?? 0) >= ORPHANS_MS) return null;
  const why = `killing ${postgres.orphans} processes that outlived their postmaster and may still write WAL`;
  return decision(observation, 'lead.end-orphans', why, [{ do: 'killOrphans' }], 0);
}

/** The data directory was last a primary's and this member never lost the key, so no other member can have written. */
export function restartInPlace(situation: Situation): Decision | null {
  const { observation, ours } = situation;
  const { postmaster, control, interrupted, standbySignal } = observation.postgres;
  if (!ours || postmaster.kind !== 'none' || interrupted !== null || !control.known) return null;
  if (!PRIMARY_STATES.includes(control.value.state) || observation.memory.lastRole === 'replica')
    return null;
  // The other site may have continued from the shutdown checkpoint, so this timeline has ended.
  if (observation.memory.standbyCluster !== undefined) return null;
  // A fresh clone is "in production" too. standby.signal is ignored only if this daemon saw the server as a primary.
  if (standbySignal && observation.memory.lastRole !== 'primary') return null;
  if (mayLackWal(situation) && !isAheadOfAll(situation)) return null;
  return startInPlace(situation, `PostgreSQL is down (pg_control: ${control.value.state})`);
}

function startInPlace({ observation, cluster }: Situation, why: string): Decision {
  const door = clientGateFor(cluster);
  return decision(
    observation,
    'lead.restart-in-place',
    `${why}; starting it again in place${door.door ? ', rejecting clients until the synchronous standbys catch up' : ''}`,
    [{ do: 'startJob', job: { kind: 'start', as: 'primary', ...door } }],
    SOON_MS,
  );
}

/** The local WAL is unverified, and another member, present or not, may have more. */
function mayLackWal(situation: Situation): boolean {
  const { observation, cluster } = situation;
  if (!isWalUnverified(observation.memory) || hasReplacedData(observation.name, cluster))
    return false;
  return otherMembers(situation).length + absentSlots(cluster, [observation.name]).length > 0;
}

function otherMembers({ observation: { name, settings }, cluster }: Situation): readonly string[] {
  const { voters } = votersOf({ name, cluster, settings });
  return without(union(voters, otherCopies({ name, cluster })), [name]);
}

/** After a crash under this daemon, all other members usually answer, and none has more than the stopped server. */
function isAheadOfAll(situation: Situation): boolean {
  const { observation, cluster } = situation;
  const { peers, postgres, memory } = observation;
  if (memory.lastRole !== 'primary' || !postgres.walEnd.known) return false;
  const reports = walReports({ peers, cluster, position: postgres.walEnd.value });
  const covered = reports.filter((one) => one.isEnd && one.ahead === null).map(({ name }) => name);
  return otherMembers(situation).every((name) => includesName(covered, name));
}

/** The start of a standby without an upstream. A former primary that may lack WAL admits no client. */
export function startWithoutUpstream(situation: Situation): Job {
  const { control, dataDirectory } = situation.observation.postgres;
  // A backup that has just been restored has the pg_control of the primary that it was taken from.
  const isCopy = dataDirectory.kind === 'cluster' && dataDirectory.unused === true;
  const wasPrimary = !isCopy && control.known && PRIMARY_STATES.includes(control.value.state);
  const door = wasPrimary && mayLackWal(situation) && { door: true as const };
  return { kind: 'start', as: 'standby', upstream: null, ...door };
}

/** A standby's data directory has to be promoted, so that it gets a new timeline. */
export function startThenPromote(situation: Situation): Decision | null {
  const { observation, ours } = situation;
  const { postmaster, control, interrupted } = observation.postgres;
  if (!ours || postmaster.kind !== 'none' || interrupted !== null || !control.known) return null;
  const then = mayLackWal(situation)
    ? "to compare its WAL with the other members' before it is promoted"
    : 'then promoting it';
  return decision(
    observation,
    'lead.start-then-promote',
    `PostgreSQL is down (pg_control: ${control.value.state}); starting it as a standby, ${then}`,
    [{ do: 'startJob', job: startWithoutUpstream(situation) }],
    SOON_MS,
  );
}

/** @param promote the rule that promotes the local standby */
export function compareBeforePromotion(situation: Situation, promote: Rule): Decision | null {
  const { observation, ours, sql } = situation;
  if (!ours || sql === null || !runsAsStandby(situation)) return null;
  // The winner of a leader race was compared before it took the key.
  if (!isWalUnverified(observation.memory) || wonButNeverPromoted(observation)) return null;
  const lsn = standbyLsn(sql);
  return afterComparison(situation, { timeline: sql.timeline ?? 0, lsn }, promote(situation));
}

/** A recovery that has not advanced for this long is at the end of the WAL. */
const NEVER_OPENS_MS = 10_000;

/**
 * A standby admits no connection while it cannot tell which transactions are running, as after a crash during a
 * transaction with more than 64 subtransactions. Only WAL from a primary ends that, so this member would wait for itself.
 */
export function neverOpened({ job, now }: Pick<Observation, 'job' | 'now'>): boolean {
  if (job?.role !== 'standby' || job.door !== true || job.outcome?.ok === true) return false;
  return (job.outcome?.endedAt ?? now) - (job.heardAt ?? job.startedAt) >= NEVER_OPENS_MS;
}

export function cancelUnopenedStandby({ observation, ours }: Situation): Decision | null {
  if (!ours || runningJob(observation) === null || !neverOpened(observation)) return null;
  const why =
    'cancelling the start as a standby: its recovery has ended, and it admits no connection';
  return decision(observation, 'lead.unopened-standby', why, [{ do: 'cancelJob' }], SOON_MS);
}

/** A promotion needs a connection, so such a server is compared while it is stopped, and keeps its timeline. */
export function restartUnopenedStandby(situation: Situation): Decision | null {
  const { observation, ours } = situation;
  const { walEnd } = observation.postgres;
  if (!ours || !walEnd.known || !neverOpened(observation)) return null;
  const why = 'PostgreSQL admits no connection as a standby';
  return afterComparison(situation, walEnd.value, startInPlace(situation, why));
}

/** @param leading the decision that makes the local server the primary */
function afterComparison(
  situation: Situation,
  position: Position,
  leading: Decision | null,
): Decision | null {
  const { observation, cluster } = situation;
  const { name, settings, peers, memory, now } = observation;
  const verdict = compareWal({
    name,
    position,
    unverifiedMs: unverifiedMs(memory, now),
    recovering: walEndObstacle(observation) === 'recovering',
    peers,
    cluster,
    settings,
    leaderlessMs: 0,
    memberMs: now - (memory.memberSince ?? now),
  });
  switch (verdict.is) {
    case 'sufficient':
      return leading;
    case 'undecided': {
      const yields = verdict.isEndless && releaseForStoppedMembers(observation);
      if (yields) return yields;
      const waiting = observation.postgres.doorShut
        ? `rejecting client connections: commits after ${formatLsn(position.lsn)} may be missing here`
        : 'not promoting yet';
      const why = `${waiting}; ${verdict.why}`;
      const soon = peers.some(({ told }) => told?.walEnd === 'recovering');
      return decision(observation, 'lead.compare-wal', why, [], soon ? COMPARE_MS : SOON_MS);
    }
    case 'behind':
      return decision(
        observation,
        'lead.older-data',
        `releasing the leader key, because the data directory has lost WAL or is an older copy: ${verdict.why}`,
        resignAsStandby(observation),
        SOON_MS,
      );
    case 'unconfirmed': {
      const why = `${leading?.why}; not waiting any longer, although ${verdict.why}`;
      return leading && { ...leading, why, level: 'warning' };
    }
  }
}

/**
 * A former primary stays stopped until the leader is promoted, and so never says where its WAL ends. Without a leader
 * it starts, and the leader race makes the same comparison.
 */
function releaseForStoppedMembers(observation: Observation): Decision | null {
  const stopped = observation.peers.filter(
    ({ answer, told, toldAt }) => !answer.known && told !== undefined && toldAt === undefined,
  );
  if (stopped.length === 0) return null;
  const why = `releasing the leader key, so that PostgreSQL starts on ${namesOf(stopped).join(', ')} and the members can compare their WAL`;
  return decision(observation, 'lead.compare-wal', why, resignAsStandby(observation), SOON_MS);
}
