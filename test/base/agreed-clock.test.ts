import { expect, it, vi } from 'vitest';
import { AgreedClock } from '../../src/base/agreed-clock.ts';
import { ManualClock } from '../store/manual-clock.ts';

const START = Date.UTC(2030, 0, 1);
const HOUR_MS = 3_600_000;

/** The clock of db1, which has read the others. Each value is by how many hours a clock is ahead. */
function cluster(others: Readonly<Record<string, number>>) {
  const own = new ManualClock();
  const ahead = { hours: 0 };
  const time = (hours: number): Date => new Date(START + own.now() + hours * HOUR_MS);
  vi.spyOn(own, 'wall').mockImplementation(() => time(ahead.hours));
  const clock = new AgreedClock(own);
  const read = (name: string, hours: number, tookMs = 0): void =>
    clock.note(name, time(hours).toUTCString(), own.now() - tookMs);
  for (const [name, hours] of Object.entries(others)) read(name, hours);
  const hoursAhead = (): number => Math.round((+clock.wall() - +time(0)) / HOUR_MS) + 0;
  const wrong = (): string[] =>
    clock.wrongClocks('db1').map(({ name, outvoted }) => `${name}${outvoted ? '' : '?'}`);
  return { own, ahead, read, hoursAhead, wrong };
}

it.each<[string, number, Record<string, number>, number, string[]]>([
  ['all agree', 0, { db2: 0, db3: 0 }, 0, []],
  ['its own steps ahead', 500, { db2: 0, db3: 0 }, 0, ['db1']],
  ['its own steps back', -500, { db2: 0, db3: 0 }, 0, ['db1']],
  ['another is wrong', 0, { db2: 500, db3: 0 }, 0, ['db2']],
  ['its own steps, of two', 500, { db2: 0 }, 0, ['db1?', 'db2?']],
  ['the other is wrong, of two', 0, { db2: 500 }, 0, ['db1?', 'db2?']],
  ['it is alone', 500, {}, 500, []],
  ['all step', 500, { db2: 500, db3: 500 }, 500, []],
])('when %s', (_, step, others, hours, names) => {
  const { ahead, hoursAhead, wrong } = cluster(others);
  ahead.hours = step;
  expect([hoursAhead(), wrong()]).toEqual([hours, names]);
});

it('ignores slow answers and old readings', () => {
  const { own, read, wrong } = cluster({ db2: 0, db3: 0 });
  read('db2', 1, 30_000);
  expect(wrong()).toEqual([]);
  read('db2', 1);
  expect(wrong()).toEqual(['db2']);
  own.advance(4 * HOUR_MS);
  expect(wrong()).toEqual([]);
});
