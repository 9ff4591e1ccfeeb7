/** Rules for the daemon's shutdown: switch over, stop PostgreSQL, exit (contract 5.13; F4, S8). */

import {
  failoverPossible,
  handoverCandidates,
  othersMayLead,
  successors,
} from '../election/successors.ts';
import { endAndResign, mayStillPromote } from '../leader/pending-promotion.ts';
import { hungAfterMs } from '../memory/unresponsive.ts';
import type { Decision, Observation, Step } from '../model/model.ts';
import { standbyLsn } from '../model/wal-position.ts';
import { AS_STANDBY } from '../replica/identity.ts';
import {
  decision,
  type Rule,
  runningJob,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
} from '../situation.ts';
import { hasReplacement, isNamed, withdraw } from '../sync/leave-sync.ts';

const SOON_MS = 200;
/** For a promotion to come to its end when the agent is told to stop, ms: there may be hours of WAL to replay. */
const PROMOTION_MS = 60_000;
const CANCELLABLE: readonly string[] = ['clone', 'bootstrap', 'start', 'restart', 'reinitialize'];

export const leaving: readonly Rule[] = [
  (s) => (s.observation.stopping ? (endPromotion(s) ?? finishJob(s.observation)) : null),
  (s) => (s.observation.stopping ? leaveSyncPaused(s) : null),
  stopped,
  handOver,
  (s) =>
    s.observation.stopping && runsAsStandby(s)
      ? withdraw(s, 'leave.sync', 'stopping PostgreSQL', 'stops')
      : null,
  replaced,
  ({ observation }) => (observation.stopping ? stopServer(observation) : null),
];

/**
 * The same without a view of the store: PostgreSQL is stopped, the lease runs out by itself. Not in pause:
 * the store is away for maintenance then as likely as not (contract 5.13).
 */
export function leaveBlind(observation: Observation): Decision {
  return (
    finishJob(observation) ??
    leavePaused(observation) ??
    (observation.postgres.postmaster.kind === 'none' && observation.postgres.orphans === 0
      ? decision(
          observation,
          'leave.stopped-blind',
          'PostgreSQL is stopped; exiting without updating etcd, which is unreachable',
          [
            ...markOnce(observation),
            { do: 'exit', code: 0, message: 'stopped; the lease is left to expire' },
          ],
        )
      : stopServer(observation))
  );
}

/**
 * A synchronous standby without a daemon cannot be promoted, so it gives its place to another. With no other
 * it stays: its PostgreSQL keeps confirming commits, and a restart of the daemon must not end that.
 */
function leaveSyncPaused(s: Situation): Decision | null {
  const exit = leavePaused(s.observation);
  if (exit === null || !runsAsStandby(s)) return exit;
  const asking = hasReplacement(s) ? withdraw(s, 'leave.paused', 'exiting', 'stops') : null;
  if (asking !== null) return asking;
  // The member key outlives the daemon, and without nosync a higher sync_priority would bring it back.
  const replaced = s.observation.memory.withdrawingSince !== null && !isNamed(s);
  return replaced ? { ...exit, steps: [{ do: 'withdraw' }, ...exit.steps] } : exit;
}

function leavePaused(observation: Observation): Decision | null {
  if (!observation.settings.paused || mayStillPromote(observation)) return null;
  return decision(
    observation,
    'leave.paused',
    'paused: PostgreSQL and the leader key stay as they are',
    [{ do: 'exit', code: 0, message: 'stopped while paused' }],
  );
}

function finishJob(observation: Observation): Decision | null {
  const job = runningJob(observation);
  if (job === null) return null;
  // A primary that was being restarted has to run again before it can hand over without loss. In pause PostgreSQL is
  // left as it is, and nothing would start it before the end of that.
  const restart = job.kind === 'restart';
  const needed =
    (restart && job.role === 'primary') ||
    (observation.settings.paused && (restart || job.kind === 'start'));
  // tenure.script_timeout may allow pre_promote much longer.
  const inScript = job.kind === 'promote' && job.stage === 'beginning';
  const overdue = inScript && observation.now - job.startedAt >= PROMOTION_MS;
  const cancel = overdue || (CANCELLABLE.includes(job.kind) && !needed);
  return decision(
    observation,
    'leave.finish-job',
    cancel
      ? `cancelling ${job.kind} before stopping`
      : `shutting down: waiting for the ${job.kind} job to finish`,
    cancel ? [{ do: 'cancelJob' }] : [],
    SOON_MS,
  );
}

/** Whoever has all that was received here may lead at once; else this node is given the time to come back first (F4). */
function endPromotion({ observation, cluster, ours, sql }: Situation): Decision | null {
  const job = runningJob(observation);
  if (job?.kind !== 'promote' || !mayStillPromote(observation) || sql === null) return null;
  if (observation.now - job.startedAt < PROMOTION_MS) return null;
  const end = standbyLsn(sql);
  const candidates = handoverCandidates(cluster, observation.name, observation.settings);
  const heir = cluster.members.some(
    ({ name, position }) => candidates.includes(name) && (position ?? 0) >= end,
  );
  const released =
    ours && heir && failoverPossible(cluster, observation.name, observation.settings);
  return decision(
    observation,
    'leave.finish-job',
    `the promotion has not finished in time for the shutdown; killing PostgreSQL${released ? ' and releasing the leader key' : ''}`,
    released ? endAndResign() : [{ do: 'killEverything' }, { do: 'markStandby' }],
    SOON_MS,
  );
}

function stopped(s: Situation): Decision | null {
  const { observation, ours } = s;
  if (!observation.stopping || observation.postgres.postmaster.kind !== 'none') return null;
  if (observation.postgres.orphans > 0) {
    return decision(
      observation,
      'leave.stopped',
      'killing processes that outlived their postmaster',
      [{ do: 'killOrphans' }],
      SOON_MS,
    );
  }
  // A primary that was shut down cleanly, or a member that was elected and not promoted, may hold rows that nobody
  // else has: its lease is left to run out, so that this node can come back first (F4).
  const { control } = observation.postgres;
  // By its data alone: this daemon may have only just begun, or have stood still since the promotion (simulator, b4-3-159
  // and test-751988). A standby says "shut down in recovery".
  const clean = control.known && control.value.state === 'shut down';
  const elected = observation.job?.kind === 'promote' && observation.job.outcome?.ok === false;
  // Also a primary's data that were being started as a standby, to be promoted: pg_control has forgotten their shutdown.
  const unpromoted =
    control.known &&
    AS_STANDBY.includes(control.value.state) &&
    !observation.settings.standbyCluster;
  const mayHoldMore = clean || elected || unpromoted;
  const others = othersMayLead(s.cluster, observation.name, observation.settings);
  if (ours && mayHoldMore && others) {
    return decision(
      observation,
      'leave.stopped',
      'PostgreSQL is stopped, and no other member is known to have all its WAL; leaving the leader key to expire',
      [
        ...markOnce(observation),
        { do: 'exit', code: 0, message: 'stopped; the lease is left to expire' },
      ],
    );
  }
  const resign = { do: 'resign', floorLsn: null, timeline: null, candidate: null } as const;
  return decision(observation, 'leave.stopped', 'PostgreSQL is stopped', [
    ...markOnce(observation),
    ...(ours ? [mayHoldMore ? ({ ...resign, ifAlone: true } as const) : resign] : []),
    { do: 'exit', code: 0, message: 'stopped' },
  ]);
}

/**
 * Whoever starts the directory next gets a standby (S8), also where the server ended by itself, or while it was started as
 * a primary (simulator, c6-1-823).
 */
function markOnce({ postgres: { dataDirectory, standbySignal } }: Observation): readonly Step[] {
  return dataDirectory.kind === 'cluster' && !standbySignal ? [{ do: 'markStandby' }] : [];
}

/**
 * Where standby.signal can never be written, as on a read-only file system, hand-over and stop fail by turns. A disk that
 * is only busy takes it in the end: to stop at once may lose what no standby has.
 */
function cannotStop({ memory, settings, job, now }: Observation): boolean {
  const patienceMs = hungAfterMs(settings);
  const since = memory.stopRefusedSince ?? now;
  // One from long ago says nothing about now.
  const last = job?.outcome?.notBegun ? job.outcome.endedAt : -Infinity;
  return now - last < patienceMs && now - since >= patienceMs;
}

function handOver(s: Situation): Decision | null {
  const { observation, ours, cluster } = s;
  if (!observation.stopping || !ours || !runsAsPrimary(s)) return null;
  // This very one has failed. One that an operator asked for, perhaps long ago, says nothing about it.
  const { job } = observation;
  const failed = job?.outcome?.ok === false;
  if (failed && job.kind === 'handover' && job.request === undefined) return null;
  if (failed && job.kind === 'stop' && cannotStop(observation)) return null;
  const candidates = successors(cluster, observation.name, observation.settings);
  return decision(
    observation,
    'leave.hand-over',
    candidates.length > 0
      ? `shutting down: switching over to one of ${candidates.join(', ')}`
      : 'no other member can take over; stopping and releasing the leader key',
    [
      {
        do: 'startJob',
        job: { kind: 'handover', candidates, named: null, thenStandby: false, request: null },
      },
    ],
    SOON_MS,
  );
}

/** A primary that others have replaced takes no more writes, not even for the time of a fast stop (S1). */
function replaced(s: Situation): Decision | null {
  const { observation, otherLeader } = s;
  if (!observation.stopping || otherLeader === null || !runsAsPrimary(s)) return null;
  return decision(
    observation,
    'leave.replaced',
    `stopping PostgreSQL in immediate mode: ${otherLeader.name} is the leader`,
    [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }],
    SOON_MS,
  );
}

function stopServer(observation: Observation): Decision {
  const failed = observation.job?.kind === 'stop' && observation.job.outcome?.ok === false;
  const mode = failed || mayStillPromote(observation) ? 'immediate' : 'fast';
  return decision(
    observation,
    'leave.stop',
    failed
      ? `fast stop failed: ${observation.job?.outcome?.why ?? ''}; stopping in immediate mode`
      : 'stopping PostgreSQL',
    [{ do: 'startJob', job: { kind: 'stop', mode, becomeStandby: true } }],
    SOON_MS,
  );
}
