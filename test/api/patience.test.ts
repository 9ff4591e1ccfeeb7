/** How long a caller waits for what its node does first (rule S5). */
import { expect, test } from 'vitest';
import type { Operator } from '../../src/api/operator.ts';
import { reinitialize } from '../../src/api/write/restart.ts';
import { settings } from './snapshots.ts';

test('a reinitialization waits until the leader has had its time to name another synchronous standby', async () => {
  const loopWaitMs = 60_000;
  let patienceMs = 0;
  const operator = {
    clock: {
      after: (ms: number) => {
        patienceMs = ms;
        return () => undefined;
      },
    },
    snapshot: () => ({ settings: settings({ loopWaitMs }) }),
    requests: { submit: async () => ({ status: 200, text: 'reinitialize started', why: null }) },
  } as unknown as Operator;
  await reinitialize(operator, {});
  expect(patienceMs).toBeGreaterThan(2 * loopWaitMs);
});
