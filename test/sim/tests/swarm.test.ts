import { expect, it } from 'vitest';
import { firstNumbers, runBatch } from '../batch.ts';
import { swarm } from '../swarm.ts';

const schedules = Array.from({ length: 200 }, (_, number) => swarm(`s-${number}`, [3, 5]));

it('draws five faults and more of six kinds at the most, and other kinds for each seed', () => {
  const kinds = schedules.map(({ faults }) => new Set(faults.map(({ kind }) => kind)));
  expect(Math.min(...schedules.map(({ faults }) => faults.length))).toBeGreaterThanOrEqual(5);
  expect(Math.max(...kinds.map(({ size }) => size))).toBeLessThanOrEqual(6);
  expect(new Set(kinds.flatMap((some) => [...some])).size).toBeGreaterThan(50);
});

it('is what a batch plays that asks for it', async () => {
  const batch = { seed: 's', nodes: [3, 5], kinds: [], swarm: true, mostViolations: 1 } as const;
  const { faults } = await runBatch(batch, firstNumbers(3));
  const drawn = schedules.slice(0, 3).flatMap((one) => one.faults.map(({ kind }) => kind));
  expect(drawn).toEqual(expect.arrayContaining(Object.keys(faults)));
});
