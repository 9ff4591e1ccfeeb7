/** Starts, rewinds or clones any member of a standby cluster. All are rewound from the remote primary. */

import { ownCandidacy } from '../election/race.ts';
import { backoffAfterEarlyExits } from '../memory/crash-loop.ts';
import { hasMoreToReplay } from '../memory/replay.ts';
import { isInconclusive } from '../model/known.ts';
import type { Decision, Job, Known, Observation, Upstream } from '../model/model.ts';
import { walPosition } from '../model/wal-position.ts';
import { cloneJob, cloneSource, pauseAfterFailure } from '../replica/bootstrap.ts';
import { followUpstream } from '../replica/cascading.ts';
import {
  ineffectiveRewind,
  restartOnWrongTimeline,
  WRONG_TIMELINE_MS,
} from '../replica/following.ts';
import type { Rejoin } from '../replica/rewind-or-clone.ts';
import {
  decision,
  leaderlessMs,
  type Rule,
  runningJob,
  runsAsStandby,
  type Situation,
  unknownMember,
} from '../situation.ts';
import {
  compareWithUpstream,
  isFreshCopy,
  remoteSource,
  remoteUpstream,
  streamsFrom,
} from './remote.ts';

const SOON_MS = 250;
/** A standby is briefly without a stream whenever its upstream changes, ms. */
export const NOT_STREAMING_MS = 1000;
/** A start or a leader race that takes longer may be waiting for WAL, ms. */
export const WAITING_MS = 5000;
/** How long a replica waits for WAL from a standby leader that is ahead, ms. */
const BYPASS_MS = 30_000;

export const standbyRejoin: readonly Rule[] = [stopped, diverged, bypassLeader];

/** This member's upstream once it runs. */
export function standbyUpstream(situation: Situation): Known<Upstream | null> {
  if (situation.otherLeader !== null) return followUpstream(situation, situation.otherLeader);
  return { known: true, value: remoteUpstream(situation.observation) };
}

function starting({ observation }: Situation, why: string, job?: Job): Decision {
  return job === undefined
    ? {
        ...decision(observation, 'standby.start', `not starting PostgreSQL yet: ${why}`, [], 1000),
        level: 'warning',
      }
    : decision(observation, 'standby.start', why, [{ do: 'startJob', job }], SOON_MS);
}

function stopped(situation: Situation): Decision | null {
  const { observation, otherLeader } = situation;
  const { postgres, settings } = observation;
  if (settings.paused || postgres.postmaster.kind !== 'none') return null;
  if (postgres.orphans > 0)
    return decision(
      observation,
      'standby.start',
      'killing processes that outlived their postmaster',
      [{ do: 'killOrphans' }],
      0,
    );
  const delay = whyDelayed(situation);
  if (delay !== null) return starting(situation, delay);
  if (isFreshCopy(observation) && observation.memory.failures.at(-1)?.kind !== 'start')
    return start(situation);
  const verdict = compareWithUpstream(observation);
  if (verdict.how === 'rewind' || verdict.how === 'clone') return repair(situation, verdict);
  // A diverged standby leader serves reads without a stream. A replica would mix its leader's WAL into its own.
  const unsafe =
    otherLeader !== null && (verdict.how === 'refuse' || observation.memory.parted !== null);
  const awaited = observation.job?.cause === 'diverged' && isInconclusive(observation.upstream);
  const held = verdict.how !== 'follow' && (unsafe || awaited || postgres.interrupted !== null);
  return held ? starting(situation, verdict.why) : start(situation);
}

function whyDelayed({ observation }: Situation): string | null {
  const { upstream, memory } = observation;
  const last = memory.failures.at(-1);
  if (pauseAfterFailure(observation) > 0)
    return `backing off after a failed ${last?.kind} (${last?.why})`;
  const idle = upstream.known
    ? ineffectiveRewind(observation, { ...upstream.value, role: 'primary' })
    : null;
  return idle ?? backoffAfterEarlyExits(observation)?.why ?? null;
}

function start(situation: Situation): Decision {
  const target = standbyUpstream(situation);
  if (!target.known) return starting(situation, target.why);
  const upstream = target.value;
  const why = `starting as ${situation.ours ? 'the standby leader' : 'a standby'}, following ${upstream?.name ?? 'no upstream'}`;
  return starting(situation, why, { kind: 'start', as: 'standby', upstream });
}

function repair(situation: Situation, { how, why }: Rejoin): Decision {
  const { observation, otherLeader } = situation;
  // A standby leader that has not reached the remote timeline may have diverged too.
  const caughtUp =
    observation.upstream.known &&
    otherLeader?.timeline === observation.upstream.value.timeline &&
    otherLeader.replicationState !== null;
  const local =
    how === 'clone' && otherLeader !== null && (caughtUp || observation.remote === undefined);
  const from = local ? cloneSource(situation, otherLeader) : (observation.remote ?? null);
  if (from === null) return starting(situation, `${why}, and there is no server to ${how} from`);
  const job: Job = how === 'clone' ? cloneJob(situation, from, why) : { kind: 'rewind', from, why };
  const text = `${how === 'clone' ? 'cloning' : 'rewinding'} from ${from.name}: ${why}; if this succeeds, any writes that ${from.name} lacks are discarded`;
  return { ...starting(situation, text, job), level: 'warning' };
}

/** Stops a diverged standby for its repair. A standby leader that cannot be repaired is reported by `lead` instead. */
function diverged(situation: Situation): Decision | null {
  const { observation, ours, cluster } = situation;
  const { now, memory, settings, remote } = observation;
  if (settings.paused || !runsAsStandby(situation) || cluster.leader === null) return null;
  if (now - (memory.notStreamingSince ?? now) < NOT_STREAMING_MS) return null;
  const { how, why } = compareWithUpstream(observation);
  if (how === 'rewind' || how === 'clone')
    return decision(
      observation,
      'standby.diverged',
      `stopping the standby to ${how} it: ${why}`,
      [
        {
          do: 'startJob',
          job: { kind: 'stop', mode: 'fast', becomeStandby: true, why: 'diverged' },
        },
      ],
      SOON_MS,
    );
  if (how === 'refuse' && !ours) {
    const text = `this standby cannot follow the remote cluster: ${why}`;
    return {
      ...decision(observation, 'standby.diverged', text, [{ do: 'follow', upstream: null }], 1000),
      level: 'error',
    };
  }
  // A restart begins the wait for the bypass anew, and brings no WAL that the leader lacks. So the bypass is tried first.
  if (bypassSource(situation) !== null && idleMs(observation) < BYPASS_MS + WRONG_TIMELINE_MS)
    return null;
  const behindLeader = (situation.otherLeader?.timeline ?? 0) > (situation.sql?.timeline ?? 0);
  const lost =
    remote && (ours || behindLeader)
      ? restartOnWrongTimeline({ ...situation, otherLeader: unknownMember(remote.name) })
      : null;
  return lost && { ...lost, rule: 'standby.diverged' };
}

/** How long this standby has neither streamed nor replayed. */
function idleMs({ now, memory }: Observation): number {
  return now - Math.max(memory.notStreamingSince ?? now, memory.replay?.movedAt ?? 0);
}

/** The remote server from which a replica that is behind its leader could catch up. */
function bypassSource({ observation, otherLeader, sql }: Situation): Upstream | null {
  if (sql === null || (walPosition(sql) ?? 0) >= (otherLeader?.position ?? 0)) return null;
  return remoteSource(observation);
}

/** A standby leader that was cloned or rewound lacks older WAL, which the remote primary may still have. */
function bypassLeader(situation: Situation): Decision | null {
  const { observation, otherLeader, sql } = situation;
  const { now, memory, upstream, postgres, settings } = observation;
  if (otherLeader === null || sql === null || !runsAsStandby(situation) || settings.paused)
    return null;
  const source = bypassSource(situation);
  if (source === null) return null;
  const stuck = idleMs(observation) >= BYPASS_MS && !hasMoreToReplay(memory.replay, now, sql);
  const available =
    observation.remote !== undefined && upstream.known && upstream.value.hasWal !== false;
  if (!streamsFrom(postgres, source) && !(stuck && available)) return null;
  return decision(
    observation,
    'standby.bypass',
    `streaming from ${source.name} until this standby has caught up with ${otherLeader.name}`,
    [{ do: 'follow', upstream: remoteUpstream(observation, source) }],
    1000,
  );
}

/** Without a leader to stream from, a member gets the WAL to finish its start, or to be eligible, from the remote cluster. */
export function catchUp(situation: Situation): Decision | null {
  const { observation, otherLeader } = situation;
  const { remote, settings, postgres } = observation;
  if (otherLeader !== null || remote === undefined || postgres.postmaster.kind !== 'alive')
    return null;
  if (
    settings.paused ||
    settings.tags.nostream ||
    !(startsSlowly(situation) || lacksWalToLead(situation))
  )
    return null;
  return decision(
    observation,
    'standby.catch-up',
    `fetching missing WAL from ${remote.name}`,
    [{ do: 'follow', upstream: remoteUpstream(observation, remote) }],
    1000,
  );
}

/** The WAL of a starting server cannot be compared, so this is not for a timeline that began in this cluster. */
function startsSlowly({ observation, cluster }: Situation): boolean {
  const job = runningJob(observation);
  const { control } = observation.postgres;
  if (job?.kind !== 'start' || observation.now - job.startedAt < WAITING_MS || !control.known)
    return false;
  const timeline = Math.max(control.value.timeline, control.value.minRecoveryEndTimeline);
  return !cluster.timelines?.claims.some(([reserved]) => reserved === timeline);
}

function lacksWalToLead(situation: Situation): boolean {
  const { observation, cluster } = situation;
  if (
    cluster.leader !== null ||
    leaderlessMs(situation) < WAITING_MS ||
    runningJob(observation) !== null
  )
    return false;
  if (observation.settings.synchronousMode !== 'off' || remoteSource(observation) === null)
    return false;
  const chances = ownCandidacy(situation);
  return chances?.eligible === false && chances.behind === undefined;
}
