/** The fixed seeds of `npm test`. TENURE_SIM_SCHEDULES sets how many. */
import { it } from 'vitest';
import { expectNoViolation, PATIENCE_MS, QUICK } from './fixed-seeds.ts';

const count = Number(process.env.TENURE_SIM_SCHEDULES ?? QUICK.count);

it(`the daemon passes every check in ${count} schedules`, { timeout: PATIENCE_MS }, () =>
  expectNoViolation({ ...QUICK, count }),
);
