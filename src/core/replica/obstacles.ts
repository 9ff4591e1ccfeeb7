/** What keeps a standby from streaming, and what its daemon does about it. */
import { CONNECT_SOON_MS } from '../memory/detached.ts';
import { hasMoreToReplay } from '../memory/replay.ts';
import type { Decision, Observation, SqlFacts, Step } from '../model/model.ts';
import { replayObstacle } from '../model/replay-obstacle.ts';
import { describeStreamObstacle, type StreamObstacle } from '../model/stream-obstacle.ts';
import type { Situation } from '../situation.ts';
import { includesName } from '../sync/quorum.ts';

/** This many consecutive exits, each within seconds of a start, are a crash loop. */
const CRASH_LOOP_EXITS = 2;
/** A standby with little free space can still stream into recycled segments, so it has this long to try. */
const DISK_FULL_MS = 1000;
/** With a full disk, the standby connects for a moment once in this period. */
const DISK_RETRY = { everyMs: 60_000, forMs: 2000 };
/** How long queries may block replay; the same as during a promotion. */
const CONFLICT_MS = 1000;
const WATCH_MS = 100;
/** The leader decides within this time whether to wait, so the standby reports its progress promptly. */
const WATCH_FOR_MS = 5000;

type Standby = Pick<Observation, 'postgres' | 'memory' | 'now'>;

/** Null: the standby streams, or may do so soon. A query that blocks replay is no obstacle, since it can be ended. */
export function streamObstacle({ postgres, memory, now }: Standby): StreamObstacle | null {
  const sql = postgres.sql.known ? postgres.sql.value : null;
  if (sql?.inRecovery === false) return null;
  if (postgres.walDiskFull && now - (memory.notStreamingSince ?? now) >= DISK_FULL_MS)
    return 'disk-full';
  if ((memory.earlyEnds?.brief ?? 0) >= CRASH_LOOP_EXITS) return 'crash-loop';
  if (sql === null || memory.detached === undefined) return null;
  const heldBack = sql.replayPaused || (sql.applyDelayMs ?? 0) > CONNECT_SOON_MS;
  const waits = heldBack && hasMoreToReplay(memory.replay, now, sql);
  return waits || memory.detached.slow ? 'replay' : null;
}

/**
 * PostgreSQL starts a walreceiver only after it has replayed the local WAL. If the leader's commits wait for this
 * standby, the queries that block replay are terminated.
 * @param steady the decision of a standby that follows the leader
 */
export function whileReplaying(
  situation: Situation,
  sql: SqlFacts,
  steady: Decision,
): Decision | null {
  const { memory, now, settings } = situation.observation;
  const { detached } = memory;
  if (detached === undefined || situation.otherLeader === null || settings.tags.nostream)
    return null;
  if (!hasMoreToReplay(memory.replay, now, sql)) return null;
  const detachedMs = now - detached.since;
  const { name: leader, tenure } = situation.otherLeader;
  const awaited = includesName(tenure?.awaited ?? [], situation.observation.name);
  const urgent = detachedMs < WATCH_FOR_MS || (awaited && sql.replayBlocked);
  const wakeInMs = Math.min(steady.wakeInMs, urgent ? WATCH_MS : 1000);
  if (detachedMs < CONFLICT_MS && streamObstacle(situation.observation) === null)
    return { ...steady, wakeInMs };
  const cause = describeStreamObstacle('replay', replayObstacle(sql));
  const why = `not streaming from ${leader}: ${cause}, and PostgreSQL connects only after it has replayed the WAL that it has`;
  const replaying: Decision = { ...steady, rule: 'follow.replaying', why, wakeInMs };
  if (!awaited || !sql.replayBlocked) return replaying;
  const step: Step = {
    do: 'endConflicts',
    when: `while commits on ${leader} wait for this standby`,
  };
  return { ...replaying, steps: [...steady.steps, step] };
}

/** Each attempt to stream fails and is logged, several times a second, so the standby makes few of them. */
export function whileDiskFull({ observation, sql }: Situation, steady: Decision): Decision | null {
  if (sql === null || streamObstacle(observation) !== 'disk-full') return null;
  const sinceMs = observation.now - (observation.memory.notStreamingSince ?? observation.now);
  const tries = sinceMs % DISK_RETRY.everyMs < DISK_RETRY.forMs;
  const others = steady.steps.filter((step) => step.do !== 'follow');
  const disconnect: readonly Step[] = sql.follows ? [{ do: 'follow', upstream: null }] : [];
  return {
    rule: 'follow.disk-full',
    why: 'not streaming: the WAL disk is full; this standby fails its replica health checks until space is freed',
    steps: tries ? steady.steps : [...others, ...disconnect],
    wakeInMs: Math.min(steady.wakeInMs, 1000),
  };
}
