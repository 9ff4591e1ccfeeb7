/** Rules for the daemon's shutdown: switch over, stop PostgreSQL, exit (rules F4, S8). */

import {
  failoverPossible,
  othersMayLead,
  rankedFailoverCandidates,
  successors,
} from '../election/successors.ts';
import { killAndResign, mayStillPromote } from '../leader/pending-promotion.ts';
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
import { hasReplacement, isListedInSync, withdraw } from '../sync/leave-sync.ts';

const SOON_MS = 200;
/** How long a shutdown waits for a promotion, which may have hours of WAL to replay. */
const PROMOTION_MS = 60_000;
const CANCELLABLE: readonly string[] = ['clone', 'bootstrap', 'start', 'restart', 'reinitialize'];

export const shutdownRules: readonly Rule[] = [
  (situation) =>
    situation.observation.stopping
      ? (killOverduePromotion(situation) ?? finishJob(situation.observation))
      : null,
  (situation) => (situation.observation.stopping ? leaveSyncPaused(situation) : null),
  stopped,
  switchOver,
  (situation) =>
    situation.observation.stopping && runsAsStandby(situation)
      ? withdraw(situation, 'leave.sync', 'stopping PostgreSQL', 'stops')
      : null,
  replaced,
  ({ observation }) => (observation.stopping ? stopServer(observation) : null),
];

/**
 * The shutdown while etcd is unreachable: PostgreSQL is stopped and the lease is left to expire. During a pause
 * PostgreSQL keeps running, because etcd may well be down for maintenance.
 */
export function shutDownWithoutEtcd(observation: Observation): Decision {
  return (
    finishJob(observation) ??
    leavePaused(observation) ??
    (observation.postgres.postmaster.kind === 'none' && observation.postgres.orphans === 0
      ? decision(
          observation,
          'leave.stopped-blind',
          'PostgreSQL is stopped; exiting without updating etcd, which is unreachable',
          [
            ...markStandbyIfNeeded(observation),
            { do: 'exit', code: 0, message: 'stopped; the lease is left to expire' },
          ],
        )
      : stopServer(observation))
  );
}

/**
 * A synchronous standby without a daemon cannot be promoted, so it gives its place to another standby. If there is
 * none, it stays in `/sync`: its PostgreSQL keeps confirming commits, and a restart of the daemon must not stop that.
 */
function leaveSyncPaused(situation: Situation): Decision | null {
  const exit = leavePaused(situation.observation);
  if (exit === null || !runsAsStandby(situation)) return exit;
  const asking = hasReplacement(situation)
    ? withdraw(situation, 'leave.paused', 'exiting', 'stops')
    : null;
  if (asking !== null) return asking;
  // The member key outlives the daemon, and without nosync a higher sync_priority would bring it back.
  const replaced =
    situation.observation.memory.withdrawingSince !== null && !isListedInSync(situation);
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
  // A primary that is being restarted has to run again before it can switch over without loss. During a pause, a
  // cancelled start would leave PostgreSQL stopped until the cluster is resumed.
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

/**
 * Kills an overdue promotion. The key is released only if a candidate has all of this member's WAL. Otherwise it is
 * left to expire, so that this member can return first (rule F4).
 */
function killOverduePromotion({ observation, cluster, ours, sql }: Situation): Decision | null {
  const job = runningJob(observation);
  if (job?.kind !== 'promote' || !mayStillPromote(observation) || sql === null) return null;
  if (observation.now - job.startedAt < PROMOTION_MS) return null;
  const end = standbyLsn(sql);
  const candidates = rankedFailoverCandidates(cluster, observation.name, observation.settings);
  const candidateHasAllWal = cluster.members.some(
    ({ name, position }) => candidates.includes(name) && (position ?? 0) >= end,
  );
  const released =
    ours && candidateHasAllWal && failoverPossible(cluster, observation.name, observation.settings);
  return decision(
    observation,
    'leave.finish-job',
    `the promotion has not finished in time for the shutdown; killing PostgreSQL${released ? ' and releasing the leader key' : ''}`,
    released ? killAndResign() : [{ do: 'killEverything' }, { do: 'markStandby' }],
    SOON_MS,
  );
}

function stopped(situation: Situation): Decision | null {
  const { observation, ours } = situation;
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
  // A primary that was shut down cleanly, or a member that was elected but not promoted, may have commits that no other
  // member has. Its lease is left to expire, so that it can return first (rule F4).
  const { control } = observation.postgres;
  // Only pg_control is used, because this daemon may have just started or been frozen since the promotion
  // (test/sim/found/stop-after-an-unseen-promotion.json). A standby's state is "shut down in recovery".
  const clean = control.known && control.value.state === 'shut down';
  const elected = observation.job?.kind === 'promote' && observation.job.outcome?.ok === false;
  // A primary's data directory may have been started as a standby to be promoted, which overwrites its shutdown state.
  const unpromoted =
    control.known &&
    AS_STANDBY.includes(control.value.state) &&
    !observation.settings.standbyCluster;
  const mayHoldMore = clean || elected || unpromoted;
  const others = othersMayLead(situation.cluster, observation.name, observation.settings);
  if (ours && mayHoldMore && others) {
    return decision(
      observation,
      'leave.stopped',
      'PostgreSQL is stopped, and no other member is known to have all its WAL; leaving the leader key to expire',
      [
        ...markStandbyIfNeeded(observation),
        { do: 'exit', code: 0, message: 'stopped; the lease is left to expire' },
      ],
    );
  }
  const resign = { do: 'resign', floorLsn: null, timeline: null, candidate: null } as const;
  return decision(observation, 'leave.stopped', 'PostgreSQL is stopped', [
    ...markStandbyIfNeeded(observation),
    ...(ours ? [mayHoldMore ? ({ ...resign, ifAlone: true } as const) : resign] : []),
    { do: 'exit', code: 0, message: 'stopped' },
  ]);
}

/**
 * Writes standby.signal if it is missing, so that the next start gives a standby (rule S8). This also covers a server
 * that exited by itself, or while it was starting as a primary.
 */
function markStandbyIfNeeded({
  postgres: { dataDirectory, standbySignal },
}: Observation): readonly Step[] {
  return dataDirectory.kind === 'cluster' && !standbySignal ? [{ do: 'markStandby' }] : [];
}

/**
 * If standby.signal cannot be written, as on a read-only file system, the switchover and the stop fail in turn. They
 * are retried for a while, because a busy disk recovers and an immediate stop may lose WAL that no standby has.
 */
function cannotStop({ memory, settings, job, now }: Observation): boolean {
  const patienceMs = hungAfterMs(settings);
  const since = memory.stopRefusedSince ?? now;
  // Only a recent refusal counts.
  const last = job?.outcome?.notBegun ? job.outcome.endedAt : -Infinity;
  return now - last < patienceMs && now - since >= patienceMs;
}

function switchOver(situation: Situation): Decision | null {
  const { observation, ours, cluster } = situation;
  if (!observation.stopping || !ours || !runsAsPrimary(situation)) return null;
  // The shutdown's own switchover is not repeated after a failure. An operator's earlier one does not count.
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

/** A primary that has been replaced must accept no more writes, not even during a fast shutdown (rule S1). */
function replaced(situation: Situation): Decision | null {
  const { observation, otherLeader } = situation;
  if (!observation.stopping || otherLeader === null || !runsAsPrimary(situation)) return null;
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
