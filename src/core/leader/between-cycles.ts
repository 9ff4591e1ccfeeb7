/**
 * A synchronous primary has to watch its standbys several times a second (rule F1), but needs no HA cycle for that. The
 * rules are tried on the last observation with fresh activity, and a cycle runs as soon as they would decide otherwise.
 * Nothing is ever carried out on that result, since its view of etcd is old (rule S3).
 */

import { decide } from '../decide.ts';
import { rememberDisk } from '../memory/unresponsive.ts';
import type { Memory } from '../model/memory.ts';
import type { Decision, Observation } from '../model/model.ts';
import { nameKey } from '../model/names.ts';
import type { RuleId } from '../model/rules.ts';
import { sameReason } from '../situation.ts';
import { rememberStreaming } from '../sync/streaming.ts';
import { WATCH_MS } from '../sync/synchronous.ts';
import { rememberSenders } from './stale-walsenders.ts';

const STEADY: readonly RuleId[] = ['lead.steady', 'paused.keep'];

/** The decision asks for the next HA cycle only in order to watch the standbys. */
export function onlyWatches(
  { rule, wakeInMs }: Decision,
  { settings, memory }: Observation,
): boolean {
  const watches = settings.synchronousMode !== 'off' && wakeInMs === WATCH_MS;
  return watches && STEADY.includes(rule) && memory.silence.since === null;
}

/**
 * Updates what is remembered about PostgreSQL, and nothing that is remembered about etcd.
 * @param since when the activity in `observation.postgres` was queried
 */
export function rememberActivity(observation: Observation, since: number): Memory {
  const { name, now, postgres, cluster, memory, settings } = observation;
  const { ttlMs, standbyTimeoutMs } = settings;
  const cycle = { name, now, ttlMs, standbyTimeoutMs, members: memory.members.urls };
  const streaming = rememberStreaming(memory.streaming, since, postgres, cluster, cycle);
  const senders = rememberSenders(memory.senders, since, postgres);
  const diskSilence = rememberDisk(memory.diskSilence, now, postgres, since);
  return { ...memory, streaming, diskSilence, ...(senders && { senders }) };
}

/** No WAL was written since `before`, nothing waits, and no standby is missing or behind: no short timer can be running. */
export function isAtRest(before: Observation, now: Observation): boolean {
  const { sql } = now.postgres;
  if (!sql.known || !before.postgres.sql.known || !now.cluster.known) return false;
  const voters = now.cluster.value.sync?.standbys ?? [];
  const { currentLsn, commitsWait, walSenders } = sql.value;
  const { streaming, diskSilence } = now.memory;
  return (
    currentLsn === before.postgres.sql.value.currentLsn &&
    !commitsWait &&
    diskSilence.since === null &&
    now.unreachableStandbys === undefined &&
    walSenders.every(
      ({ flushLsn, replayLsn = flushLsn }) => flushLsn === currentLsn && replayLsn === currentLsn,
    ) &&
    voters.every((name) => streaming.standbys[nameKey(name)]?.streamingAt === streaming.lookedAt) &&
    streaming.waits.total === null
  );
}

/** An HA cycle on `now` would do, log or publish something that the one on `last` did not. */
export function needsCycle(last: Observation, decided: Decision, now: Observation): boolean {
  const [before, after] = [last, now].map(({ memory }) => memory.streaming.waits.total);
  if (before?.count !== after?.count || before?.lsn !== after?.lsn) return true;
  const next = decide(now);
  if (!onlyWatches(next, now) || !sameReason(decided, next)) return true;
  if (next.level !== decided.level || next.awaited?.join() !== decided.awaited?.join()) return true;
  // The old observation still asks for the steps that were already carried out, so only new steps count.
  return next.steps.some((step) => !decided.steps.some((done) => done.do === step.do));
}
