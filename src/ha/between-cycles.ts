/** The wait of a steady synchronous primary for its next HA cycle. It polls PostgreSQL, and sends nothing to etcd. */
import { type Clock, untilTick, within } from '../base/clock.ts';
import { isAtRest, needsCycle, rememberActivity } from '../core/leader/between-cycles.ts';
import { withActivity } from '../core/model/activity.ts';
import type { Decision, LeaseFacts, Observation } from '../core/model/model.ts';
import type { Postgres } from '../postgres/postgres.ts';

/** A slower answer is left to an HA cycle, which can tell a busy server from a hung one. */
const ANSWER_MS = 100;
/** Trying the rules costs more than the query, so a primary at rest does it only this often. */
const AT_REST_MS = 1000;

export interface BetweenCyclesOptions {
  readonly clock: Clock;
  readonly postgres: Pick<Postgres, 'activity'>;
  readonly lease: () => LeaseFacts;
  /** @param since when PostgreSQL was queried */
  readonly onActivity: (observation: Observation, since: number) => void;
}

/** Returns when an HA cycle is needed, when `wake` aborts, or after `loop_wait`. */
export async function watchPrimary(
  { clock, postgres, lease, onActivity }: BetweenCyclesOptions,
  last: Observation,
  decision: Decision,
  wake: AbortSignal,
): Promise<void> {
  const dueAt = clock.now() + last.settings.loopWaitMs;
  let observation = last;
  let triedAt = Number.NEGATIVE_INFINITY;
  for (;;) {
    await clock.wait(Math.min(untilTick(clock, decision.wakeInMs), dueAt - clock.now()), wake);
    const since = clock.now();
    if (wake.aborted || since + ANSWER_MS >= dueAt) return;
    const activity = await within(clock, ANSWER_MS, 'PostgreSQL', postgres.activity()).catch(
      () => null,
    );
    const facts = activity && withActivity(observation.postgres, activity);
    if (facts === null || wake.aborted) return;
    const times = { now: clock.now(), wallNow: clock.wall().getTime() };
    const before = observation;
    observation = { ...observation, ...times, postgres: facts, lease: lease() };
    observation = { ...observation, memory: rememberActivity(observation, since) };
    onActivity(observation, since);
    const atRest = decision.awaited === undefined && isAtRest(before, observation);
    if (atRest && since - triedAt < AT_REST_MS) continue;
    if (needsCycle(last, decision, observation)) return;
    triedAt = since;
  }
}
