/** Work that several callers share, such as a probe of PostgreSQL on behalf of peers. */
import { expect, it } from 'vitest';
import { SingleFlight } from '../../src/base/single-flight.ts';

/** The test decides when each probe ends. */
function looking() {
  const ends: (() => void)[] = [];
  const fresh = new SingleFlight(() => new Promise<void>((resolve) => ends.push(resolve)));
  const turns = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  return { ends, fresh, turns };
}

it('never shares a probe that began before the request', async () => {
  const { ends, fresh, turns } = looking();
  const heard: string[] = [];
  const first = fresh.run().then(() => heard.push('first'));
  await turns();
  const others = [fresh.run(), fresh.run()].map((look) => look.then(() => heard.push('other')));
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
  const fresh = new SingleFlight(async () => {
    looks += 1;
    if (looks === 1) throw new Error('no answer');
  });
  const failing = fresh.run();
  await expect(failing).rejects.toThrow('no answer');
  await fresh.run();
  expect(looks).toBe(2);
});
