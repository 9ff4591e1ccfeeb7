/** Rules read typed stages and codes. The display texts beside them may say anything. */
import { expect, it } from 'vitest';
import { decide } from '../../src/core/decide.ts';
import { mayTakeWrites } from '../../src/core/leader/pending-promotion.ts';
import { STAGE_TEXT } from '../../src/core/model/job-texts.ts';
import { memberState } from '../../src/core/model/member-state.ts';
import type { JobStage, Observation } from '../../src/core/model/model.ts';
import * as given from './observations.ts';
import { all } from './situations.ts';

const STAGES: readonly JobStage[] = [
  'beginning',
  'before-stop',
  'stopping',
  'key-released',
  'reading-source',
  'other',
];
/** The daemon's real texts, because a rule that matched text would look for one of these. */
const PHASES = [...Object.values(STAGE_TEXT), 'copying', 'pg_rewind'];
const DETAILS = [
  'as primary',
  'as standby',
  'as standby of n1',
  'fast, diverged',
  'fast, lost its way',
  'fast, cluster demotion',
  'n1',
];
const REASONS = ['not asked', 'not waited for: changed', 'n1: login still in progress'];
/** Every so many situations are checked. A prime, so that the sample does not repeat one combination. */
const STRIDE = 13;

function withTexts(observation: Observation, phase = '', detail = '', why = ''): Observation {
  const { job, upstream } = observation;
  return {
    ...observation,
    job: job && { ...job, phase, detail },
    upstream: upstream.known ? upstream : { ...upstream, why },
  };
}

function conclusions(observation: Observation): string {
  const { rule, steps, wakeInMs, level } = decide(observation);
  const { postgres, job, memory, now } = observation;
  return JSON.stringify({
    rule,
    wakeInMs,
    level,
    steps: steps.map((step) => (step.do === 'startJob' ? step.job.kind : step.do)),
    writes: mayTakeWrites({ postgres, job, seenSince: now, promotionAsked: memory.promotionAsked }),
    state: memberState({
      postgres,
      job,
      memory,
      holdsLeaderKey: false,
      gone: false,
      fenced: false,
      paused: false,
    }),
  });
}

it('changing the display texts changes no decision', () => {
  let count = 0;
  let checked = 0;
  // Each list advances at its own pace, so that all combinations occur.
  const pick = <T>(list: readonly T[], every: number): T | undefined =>
    list[Math.floor(checked / every) % list.length];
  for (const situation of all()) {
    if (count++ % STRIDE !== 0) continue;
    checked += 1;
    const job = situation.job && { ...situation.job, stage: pick(STAGES, 1) ?? 'other' };
    const observation = { ...situation, job };
    const reworded = withTexts(observation, pick(PHASES, 5), pick(DETAILS, 1), pick(REASONS, 11));
    const [expected, actual] = [conclusions(withTexts(observation)), conclusions(reworded)];
    if (actual !== expected) expect(actual, JSON.stringify(reworded.job)).toBe(expected);
  }
  expect(checked).toBeGreaterThan(5000);
}, 180_000);

it('only the stage proves that a switchover has stopped writes', () => {
  const { postgres } = given.leader();
  const writes = (stage: JobStage, phase: string): boolean => {
    const job = { ...given.ended('handover', true), outcome: null, stage, phase };
    return mayTakeWrites({ postgres, job, seenSince: given.NOW, promotionAsked: null });
  };
  expect(writes('key-released', 'anything')).toBe(false);
  expect(writes('stopping', STAGE_TEXT['key-released'])).toBe(true);
});
