/** Decides when another member should take over from a primary whose postmaster or backends keep crashing. */
import { failoverPossible, rankedFailoverCandidates } from '../election/successors.ts';
import type { Memory } from '../model/memory.ts';
import type { Decision, Observation, PostgresFacts } from '../model/model.ts';
import { nameKey } from '../model/names.ts';
import { decision, type Rule, runsAsPrimary, type Situation } from '../situation.ts';

/** This many crashes within the window are a crash loop. */
const CRASHES = 3;
export const CRASH_WINDOW_MS = 300_000;
/** How long a crash loop is published: long enough for the next leader to go through one of its own. */
const PUBLISHED_MS = 2 * CRASH_WINDOW_MS;
const SOON_MS = 200;

export const crashLoopRules: readonly Rule[] = [switchOver];

/**
 * With restart_after_crash the postmaster survives the crash of a child and replaces all its
 * children. pg_control shows that during the recovery of a primary, and a new checkpointer after any.
 * @param checkpointer as last seen under this same postmaster
 */
export function childCrashed(checkpointer: number, { sql, control }: PostgresFacts): boolean {
  if (sql.known) return (sql.value.checkpointerPid ?? checkpointer) !== checkpointer;
  return control.known && control.value.state === 'in crash recovery';
}

export function recentCrashes({ crashes }: Pick<Memory, 'crashes'>, now: number): number {
  return crashes.filter((at) => now - at < CRASH_WINDOW_MS).length;
}

/** Whether the member key should tell the next leader about a crash loop here. */
export function hadCrashLoop(memory: Pick<Memory, 'crashes'>, now: number): boolean {
  const last = memory.crashes.at(-1);
  return last !== undefined && now - last < PUBLISHED_MS && recentCrashes(memory, last) >= CRASHES;
}

/** Another member that was in a crash loop as the primary just before; null: none. */
export function alsoCrashed({ cluster, name }: Observation): string | null {
  const members = cluster.known ? cluster.value.members : [];
  return members.find((one) => one.name !== name && one.tenure?.crashLoop)?.name ?? null;
}

/**
 * Each crash allows one attempt, so that a failed switchover ends in a restart in place. If the previous leader was in
 * a crash loop too, the cause would probably move to the next leader as well, so this one stays (rule S11).
 */
export function leavesAfterCrashes({ observation, ours, cluster }: Situation): boolean {
  const { memory, now, job, name, settings } = observation;
  if (!ours || settings.paused || recentCrashes(memory, now) < CRASHES) return false;
  if (job !== null && memory.crashes.every((at) => at <= job.startedAt)) return false;
  return alsoCrashed(observation) === null && failoverPossible(cluster, name, settings);
}

/** The primary has recovered, so it serves until a standby can take over without losing a commit. */
function switchOver(situation: Situation): Decision | null {
  const { observation, cluster, sql } = situation;
  if (
    sql === null ||
    !situation.mayWrite ||
    !runsAsPrimary(situation) ||
    !leavesAfterCrashes(situation)
  )
    return null;
  const leastLsn = (sql.currentLsn ?? 0) - observation.settings.maximumLagOnFailover;
  const caughtUp = sql.walSenders
    .filter(({ state, flushLsn }) => state === 'streaming' && (flushLsn ?? 0) >= leastLsn)
    .map(({ applicationName }) => nameKey(applicationName));
  const candidates = rankedFailoverCandidates(
    cluster,
    observation.name,
    observation.settings,
  ).filter((name) => caughtUp.includes(nameKey(name)));
  if (candidates.length === 0) return null;
  return decision(
    observation,
    'lead.crash-loop-switchover',
    `switching over to ${candidates.join(' or ')}: PostgreSQL crashed ${recentCrashes(observation.memory, observation.now)} times in ${CRASH_WINDOW_MS / 60_000} minutes`,
    [
      {
        do: 'startJob',
        job: { kind: 'handover', candidates, named: null, thenStandby: true, request: null },
      },
    ],
    SOON_MS,
  );
}
