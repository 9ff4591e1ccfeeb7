import { expect, it } from 'vitest';
import type { SqlFacts } from '../../src/core/model/model.ts';
import { NO_READ_LAG, rememberReadLag } from '../../src/status/read-lag.ts';

type Sample = readonly [second: number, leaderLsn: number | null, replayLsn: number];

/** The verdict after each sample, with a limit of 30 s. */
function verdicts(samples: readonly Sample[]): boolean[] {
  let lag = NO_READ_LAG;
  return samples.map(([second, leaderLsn, replayLsn]) => {
    const sql = { inRecovery: true, replayLsn, walReceiver: null } as SqlFacts;
    lag = rememberReadLag(lag, second * 1000, 30_000, leaderLsn, sql);
    expect(lag.positions.length).toBeLessThanOrEqual(12);
    return lag.exceeded;
  });
}

it.each<[string, Sample[], boolean[]]>([
  [
    'an idle primary',
    [
      [0, 5, 5],
      [100, 5, 5],
      [200, 9, 5],
    ],
    [false, false, false],
  ],
  [
    'one commit that stays unreplayed',
    [
      [0, 5, 5],
      [10, 6, 5],
      [39, 6, 5],
      [40, 6, 5],
      [41, 6, 6],
    ],
    [false, false, false, true, false],
  ],
  [
    'a start far behind',
    [
      [0, 900, 5],
      [10, 950, 900],
    ],
    [true, false],
  ],
  [
    'a leader without a position',
    [
      [0, null, 5],
      [10, 900, 5],
      [20, null, 5],
    ],
    [false, true, true],
  ],
  [
    'a new leader at a lower position',
    [
      [0, 900, 5],
      [10, 700, 700],
    ],
    [true, false],
  ],
])('judges %s', (_case, samples, expected) => {
  expect(verdicts(samples)).toEqual(expected);
});

it.each([
  [25, false],
  [40, true],
])('keeps its verdict on a steady lag of %i s', (seconds, exceeded) => {
  const samples = Array.from(
    { length: 300 },
    (_, at): Sample => [at, 1000 + at, 1000 + at - seconds],
  );
  expect(new Set(verdicts(samples).slice(60))).toEqual(new Set([exceeded]));
});
