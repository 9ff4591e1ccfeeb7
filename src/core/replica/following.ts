/** Rules that make and keep this member a standby while another is the leader (rules S6–S8). */

import { dropBackupKey } from '../dcs-reset/restored.ts';
import { backoffAfterEarlyExits } from '../memory/crash-loop.ts';
import { answeredFor } from '../memory/leader-answers.ts';
import { hasMoreToReplay } from '../memory/replay.ts';
import type { Position } from '../model/history.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Decision, Known, Member, Observation, Step, Upstream } from '../model/model.ts';
import type { RuleId } from '../model/rules.ts';
import { standbyLsn } from '../model/wal-position.ts';
import {
  decision,
  endOrphans,
  type Rule,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
  stopHangs,
  upstreamOf,
} from '../situation.ts';
import { wantedSlots } from '../slots/slots.ts';
import { withdraw } from '../sync/leave-sync.ts';
import { whyVoteIsHeldBack } from '../takeover/damping.ts';
import { whyNoVote } from '../takeover/rules.ts';
import { cloneJob, cloneSource, pauseAfterFailure, sourceText } from './bootstrap.ts';
import { followTarget, followUpstream } from './cascading.ts';
import { compareWithLeader, isStranded, lacksWal, rememberDivergence } from './compare-wal.ts';
import { startAsCandidate } from './former-primary.ts';
import { whileDiskFull, whileReplaying } from './obstacles.ts';
import { describeStandby, WAL_REMOVED, whyNotStreaming } from './standby-state.ts';

const SOON_MS = 250;
/** A leader change interrupts streaming briefly. After this long, the standby is checked for divergence. */
const NOT_STREAMING_MS = 1000;

export const followerRules: readonly Rule[] = [
  dropBackupKey,
  demote,
  killOrphans,
  delayAfterCrashLoop,
  restartStandby,
  pauseBetweenTries,
  rejoinStopped,
  stopKnownDiverged,
  divergedWhileRunning,
  restartOnWrongTimeline,
  walGone,
  awaitLease,
  diskFull,
  replaying,
  cannotStream,
  steady,
  waitForServer,
];

/** Stops a primary that lacks the leader key. The stop is immediate, as the new leader already accepts writes (S1). */
function demote(situation: Situation): Decision | null {
  const { observation, otherLeader } = situation;
  if (otherLeader === null || observation.postgres.postmaster.kind === 'none') return null;
  const primary = runsAsPrimary(situation);
  // Without the signal file a server that does not answer is, or is about to be, a primary (S4).
  const mayBePrimary = situation.sql === null && !observation.postgres.standbySignal;
  if (!primary && !mayBePrimary) return null;
  return decision(
    observation,
    'follow.demote',
    `${otherLeader.name} holds the leader key; stopping the local ${primary ? 'primary' : 'server, which may be a primary'}`,
    [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }],
    SOON_MS,
  );
}

function killOrphans({ observation, otherLeader }: Situation): Decision | null {
  return otherLeader === null ? null : endOrphans(observation, 'follow.end-orphans');
}

function delayAfterCrashLoop({ observation, otherLeader }: Situation): Decision | null {
  if (otherLeader === null || observation.postgres.postmaster.kind !== 'none') return null;
  const pause = backoffAfterEarlyExits(observation);
  if (pause === null) return null;
  return decision(observation, 'follow.ends-early', pause.why, [], Math.min(pause.ms, 1000));
}

/** A directory that was a standby's when it stopped can be started at once; it is compared later. */
function restartStandby(situation: Situation): Decision | null {
  const { observation, otherLeader } = situation;
  const { control, interrupted, standbySignal, postmaster } = observation.postgres;
  const idle = otherLeader && ineffectiveRewind(observation, otherLeader);
  if (idle !== null)
    return refusal(observation, 'follow.restart-standby', `not starting PostgreSQL: ${idle}`);
  if (otherLeader === null || postmaster.kind !== 'none' || interrupted !== null) return null;
  if (!control.known || !standbySignal || observation.memory.failures.length > 0) return null;
  // The standby was stopped to be rewound, cloned or compared. Starting it again would loop.
  const cause = observation.job?.cause;
  if (cause === 'diverged' || cause === 'lost its way') return null;
  // PostgreSQL would take the leader's WAL for the continuation of its own, and replay it on top of other data.
  const parted = rememberDivergence(observation);
  if (parted && parted.stray !== true) return null;
  const made =
    ['clone', 'reinitialize', 'rewind'].includes(observation.job?.kind ?? '') &&
    observation.job?.outcome?.ok === true;
  if (
    !made &&
    control.value.state !== 'shut down in recovery' &&
    control.value.state !== 'in archive recovery'
  )
    return null;
  const target = followUpstream(situation, otherLeader);
  if (!target.known) return null;
  return startStandby(
    situation,
    target.value,
    made ? `after the ${observation.job?.kind}` : 'it was a standby when it stopped',
  );
}

function startStandby({ observation }: Situation, target: Upstream | null, why: string): Decision {
  return decision(
    observation,
    'follow.restart-standby',
    `starting as a standby of ${nameOf(target)}: ${why}`,
    [startUnder(target)],
    SOON_MS,
  );
}

function startUnder(upstream: Upstream | null): Step {
  return { do: 'startJob', job: { kind: 'start', as: 'standby', upstream } };
}

function nameOf(target: Pick<Member, 'name'> | null): string {
  return target === null ? 'no upstream' : target.name;
}

function pauseBetweenTries({ observation, otherLeader }: Situation): Decision | null {
  const pause = pauseAfterFailure(observation);
  if (otherLeader === null || observation.postgres.postmaster.kind !== 'none' || pause === 0)
    return null;
  const last = observation.memory.failures.at(-1);
  const stuck = last?.kind === 'rewind' && !observation.settings.removeDataDirectoryOnRewindFailure;
  const help =
    '; if it keeps failing, enable remove_data_directory_on_rewind_failure or run tenurectl reinit';
  return decision(
    observation,
    'follow.pause',
    `${last?.kind ?? 'work'} failed (${last?.why ?? ''}); trying again in ${Math.round(pause / 1000)} s${stuck ? help : ''}`,
    [],
    Math.min(pause, 1000),
  );
}

function rejoinStopped(situation: Situation): Decision | null {
  const { observation, otherLeader } = situation;
  if (otherLeader === null || observation.postgres.postmaster.kind !== 'none') return null;
  const verdict = compareWithLeader(situation, otherLeader, observation.postgres.walEnd);
  const target = followUpstream(situation, otherLeader);
  const from = upstreamOf(otherLeader);
  const decide = (why: string, steps: readonly Step[]): Decision =>
    decision(observation, 'follow.rejoin', why, steps, SOON_MS);
  // The first attempt has warned of the loss, and a rewind that keeps being refused discards nothing.
  const retried = verdict.how === 'rewind' && observation.memory.failures.at(-1)?.kind === 'rewind';
  const note = retried
    ? 'the previous attempt failed'
    : 'if this succeeds, any writes that only this member holds are discarded';
  const discard = (why: string, steps: readonly Step[]): Decision => ({
    ...decide(`${why}; ${note}`, steps),
    level: 'warning',
  });
  switch (verdict.how) {
    case 'follow':
      if (!target.known) return decide(target.why, []);
      return warnOfSenders(
        observation,
        decide(`following ${nameOf(target.value)}: ${verdict.why}`, [startUnder(target.value)]),
      );
    case 'rewind':
      if (from === null)
        return decide(`${otherLeader.name} has not published a usable conn_url`, []);
      return (
        withdraw(situation, 'follow.rejoin', 'rewinding') ??
        discard(`rewinding to ${from.name}: ${verdict.why}`, [
          { do: 'startJob', job: { kind: 'rewind', from, why: verdict.why } },
        ])
      );
    case 'clone': {
      const source = cloneSource(situation, otherLeader);
      if (source === null)
        return decide(`${otherLeader.name} has not published a usable conn_url`, []);
      return (
        withdraw(situation, 'follow.rejoin', 'cloning') ??
        discard(`cloning from ${sourceText(situation, source)}: ${verdict.why}`, [
          { do: 'startJob', job: cloneJob(situation, source, verdict.why) },
        ])
      );
    }
    case 'wait':
      return startAsCandidate(situation, otherLeader) ?? decide(verdict.why, []);
    case 'refuse':
      return refusal(observation, 'follow.rejoin', `not starting PostgreSQL: ${verdict.why}`);
  }
}

function warnOfSenders({ upstream }: Observation, start: Decision): Decision {
  if (!upstream.known || !upstream.value.noFreeSender) return start;
  const why = `${start.why}; ${upstream.value.name} has no free WAL sender: stop a consumer, or raise max_wal_senders`;
  return { ...start, why, level: 'warning' };
}

/**
 * Stops a standby that is or may be diverged (see `rememberDivergence`), before it replays the leader's WAL. It may
 * have been started manually or for a leader race.
 */
function stopKnownDiverged(situation: Situation): Decision | null {
  const { observation, otherLeader, sql } = situation;
  const { parted } = observation.memory;
  if (otherLeader === null || !runsAsStandby(situation)) return null;
  const known = [null, parted?.timeline].includes(sql?.timeline ?? null) ? parted : null;
  const why = known?.why ?? whyCompareWithPatroni(situation, otherLeader);
  if (why === null) return null;
  const stop = decision(
    observation,
    'follow.parted',
    `stopping the standby: ${why}`,
    [{ do: 'startJob', job: { kind: 'stop', mode: 'fast', becomeStandby: true, why: 'diverged' } }],
    SOON_MS,
  );
  // A mere comparison is part of every switchover to Patroni.
  return known === null ? { ...stop, level: 'info' } : stop;
}

/**
 * Patroni ignores timeline reservations and may reuse the timeline of a promotion here. Only a comparison with this
 * server stopped can detect that. Returns null if the comparison is done or unnecessary.
 */
function whyCompareWithPatroni({ observation, sql }: Situation, leader: Member): string | null {
  const timeline = sql?.timeline ?? null;
  if (leader.tenure !== null || timeline === null || observation.settings.standbyCluster)
    return null;
  if (!observation.memory.promotedHere.includes(timeline) || (leader.timeline ?? 0) > timeline)
    return null;
  if (observation.job?.upstream === leader.name) return null;
  return `its WAL must be compared with that of ${leader.name}, which runs Patroni and may also use timeline ${timeline}`;
}

/** A running standby that does not stream may have diverged from the leader (S6, field D44). */
function divergedWhileRunning(situation: Situation): Decision | null {
  const { observation, otherLeader, sql } = situation;
  if (
    otherLeader === null ||
    sql === null ||
    !runsAsStandby(situation) ||
    !notStreaming(observation) ||
    !observation.upstream.known
  )
    return null;
  const lsn = standbyLsn(sql);
  const position: Known<Position> =
    sql.timeline === null
      ? { known: false, why: 'no timeline yet' }
      : { known: true, value: { timeline: sql.timeline, lsn } };
  const verdict = compareWithLeader(situation, otherLeader, position);
  if (verdict.how === 'follow' || verdict.how === 'wait') return null;
  if (verdict.how === 'refuse') {
    return refusal(
      observation,
      'follow.diverged',
      `standby at ${formatLsn(lsn)} cannot follow ${otherLeader.name}: ${verdict.why}`,
    );
  }
  // A restart would resume replay, and with it whatever the operator paused it for.
  if (sql.replayPaused) {
    const why = `not stopping the standby to ${verdict.how} it while WAL replay is paused: ${verdict.why}`;
    return decision(observation, 'follow.diverged', why, [], 1000);
  }
  return decision(
    observation,
    'follow.diverged',
    `stopping the standby to ${verdict.how} it: ${verdict.why}`,
    [{ do: 'startJob', job: { kind: 'stop', mode: 'fast', becomeStandby: true, why: 'diverged' } }],
    SOON_MS,
  );
}

/** How long a standby may take to reach the timeline of a leader that accepts connections. */
export const WRONG_TIMELINE_MS = 20_000;

/**
 * Restarts a standby that has not diverged, but whose recovery targets the timeline of an abandoned promotion. The
 * start uses the leader's history instead (field D51).
 *
 * On the leader's own timeline, only an unfinished local promotion or a position beyond the leader's justifies this. A
 * standby that is replaying or has no upstream is left alone, since each restart would repeat its replay. So is one
 * whose next WAL is gone, which would be restarted for ever.
 */
export function restartOnWrongTimeline(situation: Situation): Decision | null {
  const { observation, otherLeader, sql } = situation;
  if (otherLeader === null || sql === null || sql.timeline === null || !runsAsStandby(situation))
    return null;
  const { replay, leaderAnswers: answers, notStreamingSince } = observation.memory;
  if (notStreamingSince === null || !observation.upstream.known) return null;
  // After a long time without a leader the standby has not tried yet, and a restart would only disconnect clients.
  if (answeredFor(answers, otherLeader.name, observation.now) < WRONG_TIMELINE_MS) return null;
  const moves = replay !== null && observation.now - replay.movedAt < WRONG_TIMELINE_MS;
  if (!sql.follows || moves || hasMoreToReplay(replay, observation.now, sql)) return null;
  if (lacksWal(observation.upstream.value)) return null;
  const { timeline, inRecovery, lsn: end } = observation.upstream.value;
  const torn = Math.max(0, ...observation.memory.promotedHere);
  const lsn = standbyLsn(sql);
  // The standby asks for the rest of a record that a crash cut off, at an LSN that the leader has not reached.
  const beyond = timeline === sql.timeline && lsn > end;
  if (inRecovery || (timeline === sql.timeline && torn <= timeline && !beyond)) return null;
  const position: Known<Position> = { known: true, value: { timeline: sql.timeline, lsn } };
  if (compareWithLeader(situation, otherLeader, position).how !== 'follow') return null;
  const lost = beyond
    ? `it asks for WAL from ${formatLsn(lsn)} on, and ${otherLeader.name} is at ${formatLsn(end)}`
    : timeline === sql.timeline
      ? `its recovery targets timeline ${torn} of an unfinished promotion, and ${otherLeader.name} is on ${timeline}`
      : `it has not switched from timeline ${sql.timeline} to timeline ${timeline} of ${otherLeader.name}`;
  return decision(
    observation,
    'follow.lost-way',
    `restarting the standby: ${lost}`,
    [
      {
        do: 'startJob',
        job: { kind: 'stop', mode: 'fast', becomeStandby: true, why: 'lost its way' },
      },
    ],
    SOON_MS,
  );
}

/** Reports a standby whose next WAL the leader has removed. It serves no reads and provides no redundancy. */
function walGone(situation: Situation): Decision | null {
  const { observation, otherLeader } = situation;
  const { stranded } = observation.memory;
  if (
    stranded === null ||
    !isStranded(observation) ||
    !observation.upstream.known ||
    !lacksWal(observation.upstream.value)
  )
    return null;
  const decided = steady(situation);
  if (decided === null) return null;
  return {
    ...decided,
    rule: 'follow.wal-gone',
    why: `this standby is stuck at ${formatLsn(stranded.lsn)}: ${otherLeader?.name} ${WAL_REMOVED} it needs next; reinitialize it, or enable remove_data_directory_on_diverged_timelines`,
  };
}

function awaitLease(situation: Situation): Decision | null {
  const why = whyNoVote(situation);
  if (why === null) return null;
  const decided = steady(situation);
  // No event marks the end of the wait of a vote that is held back.
  const soon = whyVoteIsHeldBack(situation) !== null && { wakeInMs: SOON_MS };
  return decided && { ...decided, rule: 'takeover.unavailable', why, ...soon };
}

function diskFull(situation: Situation): Decision | null {
  const decided = situation.observation.postgres.walDiskFull ? steady(situation) : null;
  return decided && whileDiskFull(situation, decided);
}

function replaying(situation: Situation): Decision | null {
  const decided = situation.observation.memory.detached === undefined ? null : steady(situation);
  return decided && situation.sql && whileReplaying(situation, situation.sql, decided);
}

function cannotStream(situation: Situation): Decision | null {
  const decided = whyNotStreaming(situation.observation) === null ? null : steady(situation);
  return decided && { ...decided, rule: 'follow.not-streaming' };
}

/** This member stays out of the cluster until an operator acts. */
function refusal(observation: Observation, rule: RuleId, why: string): Decision {
  return { ...decision(observation, rule, why, [], 1000), level: 'error' };
}

function notStreaming(observation: Observation): boolean {
  const since = observation.memory.notStreamingSince;
  return since !== null && observation.now - since >= NOT_STREAMING_MS;
}

function steady(situation: Situation): Decision | null {
  const { observation, otherLeader, sql } = situation;
  if (otherLeader === null || sql === null || !runsAsStandby(situation)) return null;
  const target = followTarget(situation, otherLeader);
  const upstream = target === null ? null : upstreamOf(target);
  // If standby.signal was removed manually, the next start would create a second primary (S8).
  const steps: Step[] = observation.postgres.standbySignal ? [] : [{ do: 'markStandby' }];
  const slots = wantedSlots(situation);
  if (slots !== null) steps.push(slots);
  if (target !== null && upstream === null) {
    return decision(
      observation,
      'follow.steady',
      `${target.name} has not published a usable conn_url`,
      steps,
      SOON_MS,
    );
  }
  const receiver = sql.walReceiver;
  const connected =
    receiver !== null &&
    upstream !== null &&
    receiver.host === upstream.host &&
    receiver.port === upstream.port;
  if (!connected) steps.push({ do: 'follow', upstream });
  // Time without streaming counts only while it is observed, and a cascading standby may have to change upstream soon.
  const settled = connected && !notStreaming(observation);
  return decision(
    observation,
    'follow.steady',
    describeStandby(
      observation,
      target?.name === otherLeader.name
        ? `a ${leaderTitle(observation)} (${target.name})`
        : nameOf(target),
    ),
    steps,
    settled ? observation.settings.loopWaitMs : 1000,
  );
}

function leaderTitle({ settings }: Observation): string {
  return settings.standbyCluster ? 'standby leader' : 'leader';
}

function waitForServer({ observation, otherLeader }: Situation): Decision | null {
  if (otherLeader === null) return null;
  const why =
    observation.postgres.ready === 'rejecting'
      ? 'still starting up as a standby'
      : `PostgreSQL's state is unknown: ${observation.postgres.sql.known ? 'it is starting or stopping' : observation.postgres.sql.why}`;
  const steps: readonly Step[] = stopHangs(observation)
    ? [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }]
    : [];
  return decision(observation, 'follow.wait-for-server', why, steps, SOON_MS);
}

/**
 * Explains a rewind that changed nothing; null otherwise. Before version 16, pg_rewind compares the last checkpoints,
 * so it misses a standby that is on a later timeline than its leader but has no checkpoint there. Starting that standby
 * would loop, and a clone could destroy the last copy of acknowledged commits (rule S7).
 */
export function ineffectiveRewind(
  { job, postgres: { control } }: Observation,
  leader: Pick<Member, 'name' | 'role' | 'timeline'>,
): string | null {
  if (job?.kind !== 'rewind' || job.outcome?.ok !== true || !control.known) return null;
  const { state, timeline, minRecoveryEndTimeline: reached } = control.value;
  // Data that were rewound are "in archive recovery".
  if (state !== 'shut down in recovery' || reached <= timeline) return null;
  if (leader.role !== 'primary' || leader.timeline !== timeline) return null;
  return `pg_rewind found nothing to do, although the local data is on timeline ${reached} and ${leader.name} is on ${timeline}; this member may have writes that the leader lacks: pause the cluster before the leader changes, save those writes, then reinitialize this member`;
}
