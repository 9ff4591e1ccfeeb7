/** A server whose open sessions work, while every new login fails with an internal or I/O error. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { promotionObstacle } from '../../../src/core/election/own-obstacle.ts';
import { remember, rememberAnswer } from '../../../src/core/memory/memory.ts';
import type { BrokenPart } from '../../../src/core/model/broken-logins.ts';
import type { Observation, PeerFacts, SqlFacts } from '../../../src/core/model/model.ts';
import { itDecides, stops } from '../decisions.ts';
import * as given from '../observations.ts';

const settings = given.settings({ hangTimeoutMs: 10_000 });
const broken = (sql: SqlFacts, part: BrokenPart, forMs: number) => ({
  settings,
  postgres: given.running(sql, {
    brokenLogins: { part, forMs, error: 'could not open', triedAt: given.NOW },
  }),
});
const primary = (part: BrokenPart, forMs: number, change: Partial<Observation> = {}) =>
  given.leader({ ...broken(given.primarySql(), part, forMs), ...change });
const standby = (part: BrokenPart, sql: Partial<SqlFacts> = {}) =>
  given.replica(broken(given.standbySql('n1', sql), part, 60_000));
const alone = { cluster: given.known(given.cluster({ members: [given.member('n1')] })) };

itDecides([
  {
    given: 'a primary without its shared memory files, whose standbys report no login',
    observation: primary('shared-memory', 20_000),
    rule: 'lead.hung',
    steps: ['killEverything'],
    because: 'a restart repairs it, and they may have lost theirs too',
  },
  {
    given: 'the same without another member',
    observation: primary('shared-memory', 10_000, alone),
    rule: 'lead.hung',
    steps: ['killEverything'],
    because: 'a restart repairs it',
  },
  {
    given: 'a standby without its shared memory files',
    observation: standby('shared-memory'),
    rule: 'follow.logins-fail',
    steps: [stops('fast')],
    because: 'a restart repairs it',
  },
]);

it.each<[string, Observation, string]>([
  ['a primary before hang_timeout', primary('shared-memory', 9000), 'lead.steady'],
  ['a primary whose standbys have not tried yet', primary('shared-memory', 19_000), 'lead.steady'],
  ['a primary whose standbys report no login', primary('files', 600_000), 'lead.steady'],
  [
    'the same without a session, after primary_start_timeout',
    primary('files', 600_000, {
      postgres: {
        ...primary('files', 600_000).postgres,
        sql: given.unknown('58P01'),
        ready: 'no answer',
      },
      memory: given.memory({ primaryDownSince: given.NOW - 600_000 }),
    }),
    'lead.wait-for-server',
  ],
  ['the only member, which might not start again', primary('files', 60_000, alone), 'lead.steady'],
  [
    'a primary in a pause',
    primary('shared-memory', 60_000, { settings: { ...settings, paused: true } }),
    'paused.keep',
  ],
  ['a standby that lacks a file', standby('files'), 'follow.steady'],
  [
    'a standby with paused replay',
    standby('shared-memory', { replayPaused: true }),
    'follow.steady',
  ],
])('leaves running: %s', (_name, observation, rule) => {
  expect(decide(observation).rule).toBe(rule);
});

it('keeps such a standby out of the leader race', () => {
  const { postgres } = standby('files');
  const takesKey = (observation: Observation): boolean =>
    decide(observation).steps.some((step) => step.do === 'campaign');
  const sound = given.contender();
  const damaged = {
    ...sound,
    postgres: { ...sound.postgres, brokenLogins: postgres.brokenLogins },
  } as Observation;
  expect(promotionObstacle(damaged)).toBe('logins-fail');
  expect([takesKey(sound), takesKey(damaged)]).toEqual([true, false]);
});

describe('a leader gives way', () => {
  const LSN = given.primarySql().currentLsn ?? 0;
  /** One HA cycle: its second, the second of the leader's latest failed login, and the answer of n2. */
  type Cycle = readonly [at: number, triedAt: number, n2: PeerFacts, change?: Partial<Observation>];
  const worked = (secondsAgo: number, bytes = 0): PeerFacts =>
    given.peer('n2', LSN, { loginWorkedMs: secondsAgo * 1000, replay: { bytes, obstacle: null } });
  const failed = given.peer('n2', LSN);
  const members = [given.member('n1'), given.member('n2', { state: 'starting' })];
  const noCandidate = { cluster: given.known(given.cluster({ members })) };

  /** The second in which the leader releases its key; null if it never does. */
  function givesWayAt(part: BrokenPart, cycles: readonly Cycle[]): number | null {
    let { memory } = given.leader();
    for (const [at, triedAt, n2, change] of cycles) {
      const brokenLogins = { part, error: '', forMs: triedAt * 1000, triedAt: triedAt * 1000 };
      const postgres = given.running(given.primarySql(), { brokenLogins });
      const seen = given.leader({ settings, postgres, peers: [n2], now: at * 1000, ...change });
      const observation = { ...seen, memory: remember(memory, { ...seen, ended: null }) };
      if (decide(observation).steps.some((step) => step.do === 'resign')) return at;
      memory = rememberAnswer(observation.memory, observation);
    }
    return null;
  }

  /** From second 16 on, n2 is known to admit logins. */
  const known: readonly Cycle[] = [
    [0, 0, worked(5)],
    [6, 6, worked(1)],
    [16, 15, worked(1)],
  ];

  it.each<[string, readonly Cycle[], number | null]>([
    ['after a further failure of its own', [...known, [17, 17, worked(2)]], 17],
    ['not on a failure from before', [...known, [17, 15, worked(2)], [20, 15, worked(5)]], null],
    ['not if the candidate fails again', [...known, [26, 26, failed], [28, 28, worked(1)]], null],
    ['not while the candidate is silent', [...known, [17, 17, given.silent('n2')]], null],
    ["not while the candidate's next trial hangs", [...known, [40, 40, worked(25)]], null],
    [
      'not after one login of the candidate',
      [
        [0, 0, failed],
        [6, 6, worked(1)],
        [12, 12, worked(7)],
        [14, 14, worked(9)],
      ],
      null,
    ],
    [
      'not to a standby that has yet to replay the cause',
      [0, 10, 20, 30, 40].map((at) => [at, at, worked(1, 100)]),
      null,
    ],
    [
      'only on a failure after the standby has become a candidate',
      [
        ...known.map(([at, triedAt, n2]): Cycle => [at, triedAt, n2, noCandidate]),
        [20, 18, worked(5)],
        [21, 18, worked(6)],
        [23, 23, worked(8)],
      ],
      23,
    ],
  ])('for a missing file %s', (_when, cycles, at) => {
    expect(givesWayAt('files', cycles)).toBe(at);
  });

  it('for lost shared memory after one login of the candidate', () => {
    const cycles: readonly Cycle[] = [
      [0, 0, worked(5)],
      [6, 6, worked(1)],
      [10, 10, worked(5)],
    ];
    expect(givesWayAt('shared-memory', cycles)).toBe(10);
  });
});
