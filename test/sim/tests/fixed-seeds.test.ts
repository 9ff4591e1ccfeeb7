/** What the fixed seeds cover, without running them. */
import { expect, it } from 'vitest';
import { scheduleOf } from '../batch.ts';
import { USUAL_KINDS } from '../fault-kinds.ts';
import type { Schedule } from '../schedule.ts';
import { QUICK, REST, SEED } from './fixed-seeds.ts';

const BATCH = {
  seed: SEED,
  nodes: [3, 7],
  kinds: [],
  sampleShare: true,
  mostViolations: 1,
} as const;

function schedules({ first, count }: typeof QUICK): readonly Schedule[] {
  return Array.from({ length: count }, (_, index) => scheduleOf(BATCH, `${SEED}-${first + index}`));
}

it.each([QUICK, REST])('a third of the $count seeds use the mode of the sample', (seeds) => {
  const sample = schedules(seeds).filter(
    ({ modes }) => modes.synchronous === 'quorum' && modes.takeover && modes.timeouts,
  );
  expect(sample.length).toBeGreaterThanOrEqual(Math.floor(seeds.count / 3));
});

it('every kind of fault occurs', () => {
  const faults = [QUICK, REST].flatMap(schedules).flatMap((schedule) => schedule.faults);
  expect(new Set(faults.map(({ kind }) => kind))).toEqual(new Set(USUAL_KINDS));
});
