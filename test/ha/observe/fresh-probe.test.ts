/** Probes of PostgreSQL on behalf of peers. */
import { expect, it } from 'vitest';
import { FreshProbe } from '../../../src/ha/observe/fresh-probe.ts';

/** The test decides when each probe ends. */
function looking() {
  const ends: (() => void)[] = [];
  const fresh = new FreshProbe(() => new Promise((resolve) => ends.push(resolve)));
  const turns = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  return { ends, fresh, turns };
}

it('never shares a probe that began before the request', async () => {
  const { ends, fresh, turns } = looking();
  const heard: string[] = [];
  const first = fresh.take().then(() => heard.push('first'));
  const others = [fresh.take(), fresh.take()].map((look) => look.then(() => heard.push('other')));
  ends[0]?.();
  await first;
  await turns();
  expect([heard, ends.length]).toEqual([['first'], 2]);
  ends[1]?.();
  await Promise.all(others);
  expect(heard).toEqual(['first', 'other', 'other']);
});

it('goes on after one that failed', async () => {
  let looks = 0;
  const fresh = new FreshProbe(async () => {
    looks += 1;
    if (looks === 1) throw new Error('no answer');
  });
  const failing = fresh.take();
  const next = fresh.take();
  await expect(failing).rejects.toThrow('no answer');
  await next;
  expect(looks).toBe(2);
});
