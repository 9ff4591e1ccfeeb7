import { expect, it } from 'vitest';
import { awaitAnswer } from '../../../src/machines/routes/await-answer.ts';

it('counts a stall of its own process as one step, which is longer only once the answer is overdue', async () => {
  const steps: number[] = [];
  const stall = (): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 700);
  const answer = await awaitAnswer(new Promise(() => undefined), 1000, (ms) => {
    steps.push(ms);
    // The stall begins after the next step has.
    if (steps.length === 1 || steps.length === 5) queueMicrotask(stall);
  });
  expect([answer.kind, steps]).toEqual(['silent', [100, 100, 100, 100, 100, 500]]);
});
