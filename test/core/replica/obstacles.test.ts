/** A standby that replay, a full disk or a crash loop keeps from streaming. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { type Detached, rememberDetached } from '../../../src/core/memory/detached.ts';
import { hasMoreToReplay } from '../../../src/core/memory/replay.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { Observation, SqlFacts } from '../../../src/core/model/model.ts';
import { streamObstacle } from '../../../src/core/replica/obstacles.ts';
import { itDecides } from '../decisions.ts';
import * as given from '../observations.ts';

const { NOW } = given;
const MB = 1024 * 1024;

function detached(
  ms: number,
  sql: Partial<SqlFacts>,
  awaited: readonly string[] = [],
  memory: Partial<Memory> = {},
): Observation {
  const tenure = { version: '0.1.0', incarnation: null, awaited };
  const members = [
    given.member('n1', { role: 'primary', tenure }),
    given.member('n2'),
    given.member('n3'),
  ];
  return given.replica({
    cluster: given.known(given.cluster({ members })),
    postgres: given.running(given.standbySql('n1', { walReceiver: null, replayLsn: 4900, ...sql })),
    memory: given.memory({
      notStreamingSince: NOW - ms,
      replay: { lsn: 4900, movedAt: NOW - ms },
      detached: { leader: 'n1', since: NOW - ms, sample: { lsn: 4900, at: NOW }, slow: false },
      ...memory,
    }),
  });
}

function full(ms: number, sql: Partial<SqlFacts> = {}): Observation {
  const seen = detached(ms, sql);
  return { ...seen, postgres: { ...seen.postgres, walDiskFull: true } };
}

const blocked = { replayBlocked: true } as const;
const follows = { do: 'follow', upstream: { name: 'n1' } } as const;

itDecides(
  (
    [
      [
        'commits wait for it',
        detached(1000, blocked, ['n2']),
        'follow.replaying',
        [follows, 'endConflicts'],
      ],
      ['a query gets a second', detached(999, blocked, ['n2']), 'follow.steady', [follows]],
      [
        'commits wait for another',
        detached(60_000, blocked, ['n3']),
        'follow.replaying',
        [follows],
      ],
      [
        'an operator paused it',
        detached(0, { replayPaused: true }, ['n2']),
        'follow.replaying',
        [follows],
      ],
      ['its disk is full', full(5000), 'follow.disk-full', [{ do: 'follow', upstream: null }]],
      ['it has disconnected', full(5000, { follows: false }), 'follow.disk-full', []],
      ['it tries once a minute', full(60_500, { follows: false }), 'follow.disk-full', [follows]],
      ['there is space again', detached(5000, { follows: false }), 'follow.steady', [follows]],
    ] as const
  ).map(([because, observation, rule, steps]) => ({
    given: 'a standby that does not stream',
    observation,
    rule,
    steps,
    because,
  })),
);

it('names replay as the reason', () => {
  expect(decide(detached(30_000, blocked)).why).toContain('WAL replay is blocked by a query');
});

it('counts blocked replay, and a delay after a restart, as WAL left to replay', () => {
  const replay = { lsn: 4900, movedAt: NOW - 30_000 };
  const more = (sql: Partial<SqlFacts>): boolean =>
    hasMoreToReplay(replay, NOW, given.standbySql('n1', { replayLsn: 4900, ...sql }));
  expect([more(blocked), more({ receiveLsn: null, applyDelayMs: 60_000 }), more({})]).toEqual([
    true,
    true,
    false,
  ]);
});

it('does not restart a paused standby that has diverged', () => {
  const history = [{ timeline: 1, switchLsn: 4950, reason: '' }];
  const leader = given.member('n1', { role: 'primary', timeline: 2 });
  const timelines = { claims: [[2, 'n1']] as const, modRevision: 9 };
  const cluster = given.known(given.cluster({ members: [leader, given.member('n2')], timelines }));
  const upstream = given.known(given.upstream({ timeline: 2, lsn: 6000, history }));
  const steps = (replayPaused: boolean) =>
    decide({ ...detached(2000, { replayPaused }), cluster, upstream }).steps;
  expect(steps(false)).toMatchObject([{ job: { kind: 'stop' } }]);
  expect(steps(true)).toEqual([]);
});

it.each([
  ['paused', detached(0, { replayPaused: true }), 'replay'],
  [
    'paused while it streams',
    detached(0, { replayPaused: true }, [], { detached: undefined }),
    null,
  ],
  ['delayed', detached(0, { applyDelayMs: 60_000 }), 'replay'],
  ['delayed with nothing to replay', detached(0, { applyDelayMs: 60_000, replayLsn: 5000 }), null],
  ['blocked', detached(5000, blocked), null],
  ['out of space', full(1000), 'disk-full'],
  ['crashed once', detached(0, {}, [], { earlyEnds: { count: 1, brief: 1, at: NOW } }), null],
  [
    'crashing now and then',
    detached(0, {}, [], { earlyEnds: { count: 5, brief: 0, at: NOW } }),
    null,
  ],
  ['crashing', detached(0, {}, [], { earlyEnds: { count: 2, brief: 2, at: NOW } }), 'crash-loop'],
])('publishes for a standby that is %s', (_what, seen, obstacle) => {
  expect(streamObstacle(seen)).toBe(obstacle);
});

describe('a standby is detached', () => {
  const members = [given.member('n1', { role: 'primary', timeline: 2 }), given.member('n2')];
  const after = (before: Detached | undefined, now: number, sql: Partial<SqlFacts>) =>
    rememberDetached(before, {
      now,
      cluster: given.known(given.cluster({ members })),
      postgres: given.running(given.standbySql('n1', { receiveLsn: 50 * MB, ...sql })),
    });

  it("while its walreceiver is on the old leader's timeline", () => {
    expect(after(undefined, 0, {})).toMatchObject({ since: 0, slow: false });
  });

  it.each([
    [{ replayLsn: 2 * MB }, true],
    [{ replayLsn: 30 * MB }, false],
    [{ replayLsn: MB, ...blocked }, false],
  ])('and too slow to be waited for with %j after 500 ms: %s', (sql, slow) => {
    expect(after(after(undefined, 0, { replayLsn: MB }), 500, sql)?.slow).toBe(slow);
  });
});
