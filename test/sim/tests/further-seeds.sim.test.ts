/** The fixed seeds that `npm test` leaves to `npm run test:all`. */
import { it } from 'vitest';
import { expectNoViolation, PATIENCE_MS, REST } from './fixed-seeds.ts';

it(`the daemon passes every check in ${REST.count} more schedules`, { timeout: PATIENCE_MS }, () =>
  expectNoViolation(REST),
);
