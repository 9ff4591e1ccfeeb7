import { expect, it } from 'vitest';
import type { SqlFacts } from '../../src/core/model/model.ts';
import {
  type Contact,
  knowsLeaderPosition,
  NO_READ_LAG,
  readVerdict,
  rememberReadLag,
} from '../../src/status/read-lag.ts';

type Sample = readonly [second: number, leaderLsn: number | null, replayLsn: number];

/** The verdict after each sample, with a limit of 30 s. */
function verdicts(samples: readonly Sample[]): boolean[] {
  let lag = NO_READ_LAG;
  return samples.map(([second, leaderLsn, replayLsn]) => {
    const sql = { inRecovery: true, replayLsn, walReceiver: null } as SqlFacts;
    lag = rememberReadLag(lag, second * 1000, 30_000, leaderLsn, sql);
    expect(lag.positions.length).toBeLessThanOrEqual(12);
    return lag.exceededSince !== null;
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

const standby = (replayLsn: number, latestEndLsn: number) =>
  ({ inRecovery: true, replayLsn, walReceiver: { latestEndLsn } }) as SqlFacts;

it('ends the sessions of a standby ten seconds after it has passed the limit', () => {
  const lag = rememberReadLag(NO_READ_LAG, 0, 30_000, 9, standby(5, 9));
  expect([0, 9999, 10_000].map((now) => readVerdict(lag, now, 30_000, now))).toEqual([
    'lagging',
    'lagging',
    'overdue',
  ]);
});

it('does not take a standby for fresh that hears neither etcd nor its upstream', () => {
  const first = rememberReadLag(NO_READ_LAG, 0, 30_000, 5, standby(5, 5));
  const silent = rememberReadLag(first, 10_000, 30_000, 5, standby(5, 5));
  expect([29_000, 30_000, 40_000].map((now) => readVerdict(silent, now, 30_000, 0))).toEqual([
    'fresh',
    'lagging',
    'overdue',
  ]);
  const streaming = rememberReadLag(silent, 39_000, 30_000, 5, standby(8, 8));
  expect(readVerdict(streaming, 40_000, 30_000, 0)).toBe('fresh');
});

const etcd = (leader: object | null, optime: number | null = 5) =>
  ({ leader, status: { optime }, members: [] }) as unknown as Contact['cluster'];

/** The keys of a second site, whose leader is in this state. */
const secondSite = (replicationState: string | null) =>
  ({
    ...etcd({ name: 'west1' }),
    members: [{ name: 'west1', role: 'standby_leader', replicationState }],
    otherSite: { scope: 'shop' },
  }) as unknown as Contact['cluster'];

it.each<[string, Partial<Contact>, boolean]>([
  ['reads etcd', { cluster: etcd({}) }, true],
  ['finds no leader', { cluster: etcd(null) }, true],
  ['finds no leader in a pause', { cluster: etcd(null), paused: true }, false],
  ['streams in such a pause', { cluster: etcd(null), paused: true, isStreaming: true }, true],
  ['is at a second site', { cluster: secondSite('streaming'), isStreaming: true }, true],
  ['is at a site that is cut off', { cluster: secondSite(null), isStreaming: true }, false],
  ['finds no position', { cluster: etcd({}, null) }, false],
  ['seems to stream, without etcd', { isStreaming: true }, false],
  ['streams in failsafe mode', { isStreaming: true, failsafe: true }, true],
  ['does not stream in failsafe mode', { failsafe: true }, false],
])("decides whether a standby that %s knows the leader's position", (_case, contact, knows) => {
  const none = { isStreaming: false, cluster: null, paused: false, failsafe: false };
  expect(knowsLeaderPosition({ ...none, ...contact })).toBe(knows);
});
