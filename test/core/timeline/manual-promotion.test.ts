/** A standby that was promoted manually while another member leads. */
import { describe, expect, test } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { remember } from '../../../src/core/memory/memory.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { ClusterView, Member, Observation } from '../../../src/core/model/model.ts';
import { rememberDivergence } from '../../../src/core/replica/compare-wal.ts';
import * as given from '../observations.ts';

/** n2 runs as a primary on timeline 2, and n1 leads. */
function finds(
  leader: Partial<Member> = {},
  known: Partial<Memory> = {},
  claim = 1,
): Memory['parted'] {
  const members = [given.member('n1', { role: 'primary', timeline: 1, ...leader })];
  const timelines = { claims: [[claim, 'n3']], modRevision: 9 } as const;
  return rememberDivergence(
    given.replica({
      postgres: given.running(given.primarySql({ timeline: 2 })),
      cluster: given.known(given.cluster({ members, timelines })),
      memory: given.memory(known),
    }),
  );
}

const STRAY = finds();

test('a manual promotion is remembered', () => {
  const why = 'this server was promoted to timeline 2 without an election, while n1 was the leader';
  expect(STRAY).toEqual({ timeline: 2, why, stray: true });
});

test('a primary that may have been elected does not count as promoted manually', () => {
  const store = { ...given.memory().store, leaderKey: given.cluster().leader?.modRevision ?? 0 };
  const elected = { timeline: 2, leader: 'n2' };
  for (const known of [{ promotedHere: [2] }, { claim: elected }, { store }])
    expect(finds({}, known)).toBeNull();
  for (const leader of [{ tenure: null }, { timeline: 3 }]) expect(finds(leader)).toBeNull();
  expect(finds({}, {}, 2)).toBeNull();
});

describe('stopped, and compared with a leader', () => {
  const compared = (upstream: Parameters<typeof given.upstream>[0]): Memory['parted'] =>
    rememberDivergence(
      given.replica({
        postgres: {
          ...given.stopped('in production'),
          walEnd: given.known({ timeline: 2, lsn: 5000 }),
        },
        upstream: given.known(given.upstream(upstream)),
        memory: given.memory({ parted: STRAY }),
      }),
    );

  test('it counts as promoted manually until it is rewound', () => {
    expect(compared({ timeline: 1 })).toEqual(STRAY);
  });

  test('it has diverged permanently if the leader has the same timeline number', () => {
    expect(compared({ timeline: 2 })).toEqual({ timeline: 2, why: STRAY?.why });
  });
});

test('a manual rewind clears the record', () => {
  const streams = (timeline: number): Memory['parted'] => {
    const postgres = given.running(given.standbySql('n1', { timeline }));
    const look = { ...given.replica({ postgres }), ended: null };
    return remember(given.memory({ parted: STRAY }), look).parted;
  };
  expect([streams(1), streams(2)]).toEqual([null, STRAY]);
});

describe('without a leader', () => {
  function starts(
    n3: Partial<Member>,
    view: Partial<ClusterView> = {},
    { leaderlessMs = 100, settings = given.settings(), parted = STRAY } = {},
  ): boolean {
    const members = [given.member('n2', { timeline: null }), given.member('n3', n3)];
    const seen: Observation = given.replica({
      settings,
      postgres: given.stopped('shut down'),
      cluster: given.known(given.leaderless({ members, ...view })),
      memory: given.memory({ parted, leaderlessSince: given.NOW - leaderlessMs }),
    });
    const { rule, steps } = decide(seen);
    expect(rule).toBe('campaign.start-standby');
    return steps.length > 0;
  }

  test('it leaves the race to others for two ttl', () => {
    const leaderlessMs = 2 * given.settings().ttlMs;
    expect(starts({ timeline: 1 }, {}, { leaderlessMs })).toBe(false);
    expect(starts({ timeline: 1 }, {}, { leaderlessMs: leaderlessMs + 1 })).toBe(true);
  });

  test('it does not defer to a member that is stopped, may not lead, or has followed it', () => {
    const tags = { ...given.member('n3').tags, nofailover: true };
    for (const n3 of [{ timeline: null }, { timeline: 1, tags }, { timeline: 2 }])
      expect(starts(n3)).toBe(true);
  });

  test("it does not defer to a member on an older timeline than the cluster's", () => {
    const parted = { timeline: 6, why: '', stray: true } as const;
    const history = [{ timeline: 4, switchLsn: 4000, reason: '' }];
    const started = [4, 5].map((timeline) => starts({ timeline }, { history }, { parted }));
    expect(started).toEqual([true, false]);
  });

  test('it stays out permanently once another member has been elected', () => {
    const timelines = { claims: [[2, 'n4']], modRevision: 9 } as const;
    const leaderlessMs = 3 * given.settings().ttlMs;
    expect(starts({ timeline: null }, { timelines }, { leaderlessMs })).toBe(false);
  });

  test.each([
    ['on', ['n2'], 0, true],
    ['on', ['n3'], 0, false],
    ['quorum', ['n2', 'n3'], 1, false],
  ] as const)('in mode %s with %j and quorum %i: %s', (mode, standbys, quorum, expected) => {
    const sync = { leader: 'n1', standbys, quorum, modRevision: 4 };
    const settings = given.settings({ synchronousMode: mode });
    const leaderlessMs = 3 * settings.ttlMs;
    expect(starts({ timeline: 1 }, { sync }, { settings, leaderlessMs })).toBe(expected);
  });
});
