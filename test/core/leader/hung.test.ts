/** A server that runs but does not respond (rule F2; field D67). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { CycleObservation } from '../../../src/core/memory/cycle.ts';
import { newMemory, remember } from '../../../src/core/memory/memory.ts';
import {
  SERVER_RESPONSIVE,
  type ServerUnresponsiveness,
} from '../../../src/core/memory/unresponsive.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { Observation, PostgresFacts } from '../../../src/core/model/model.ts';
import { type Case, itDecides } from '../decisions.ts';
import * as given from '../observations.ts';

const HOW = 'PostgreSQL: no answer in 2300 ms';
const answers = given.running(given.primarySql());
const deaf: PostgresFacts = { ...answers, silent: 'it takes no connections' };
const unresponsive = given.running(given.primarySql(), {
  sql: given.unknown(HOW),
  ready: 'no answer',
  silent: HOW,
});
const full = given.running(given.primarySql(), { sql: given.unknown('too many clients') });
const other = (facts: PostgresFacts): PostgresFacts => ({
  ...facts,
  postmaster: { kind: 'alive', pid: 101, startTicks: 2, adopted: false },
});

const silence = (change: Partial<ServerUnresponsiveness> = {}): ServerUnresponsiveness => ({
  answeredBy: { pid: 100, startTicks: 1 },
  since: given.NOW - 31_000,
  lastAt: given.NOW,
  looks: 8,
  ...change,
});
const hung = (
  change: Partial<Observation> = {},
  remembered: Partial<ServerUnresponsiveness> = {},
  memory: Partial<Memory> = {},
): Observation =>
  given.leader({
    postgres: unresponsive,
    memory: given.memory({ lastRole: 'primary', silence: silence(remembered), ...memory }),
    ...change,
  });
const alone = given.known(given.cluster({ members: [given.member('n1')] }));

it.each([
  ['long before the timeout', 2300, 500],
  ['so that the next probe ends with the timeout', 6000, 1750],
])('the next probe of a hung primary begins %s', (_when, silentMs, atMostMs) => {
  const settings = given.settings({ hangTimeoutMs: 10_000 });
  const { wakeInMs } = decide(hung({ settings }, { since: given.NOW - silentMs, probeMs: 2300 }));
  expect(wakeInMs).toBeLessThanOrEqual(atMostMs);
  expect(wakeInMs).toBeGreaterThan(atMostMs - 500);
});

const cases: readonly Case[] = [
  {
    given: 'a primary that has been silent for hang_timeout, which is less than ttl',
    observation: hung(
      { settings: given.settings({ hangTimeoutMs: 10_000 }) },
      { since: given.NOW - 10_000 },
    ),
    rule: 'lead.hung',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'it is killed before the key is released, so safety does not rest on the lease',
  },
  {
    given: 'a primary that has not responded for longer than ttl',
    observation: hung(),
    rule: 'lead.hung',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'it serves nobody, and may come back to life: killed first, released then (S1)',
  },
  {
    given: 'one whose postmaster takes no connections, while a session goes on answering',
    observation: hung({ postgres: deaf }),
    rule: 'lead.hung',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'clients cannot reach it',
  },
  {
    given: 'one with no other member to lead',
    observation: hung({ cluster: alone }),
    rule: 'lead.hung',
    steps: ['killEverything'],
    because: 'it is started again in place, under the same key',
  },
  {
    given: 'no response for less than ttl',
    observation: hung({}, { since: given.NOW - 29_000 }),
    rule: 'lead.wait-for-server',
    steps: [],
    because: 'ttl is what may pass before a failure is acted on',
  },
  {
    given: 'no response for longer than a very short ttl',
    observation: hung(
      { settings: given.settings({ ttlMs: 3000 }), lease: given.leaderLease() },
      { since: given.NOW - 9000 },
    ),
    rule: 'lead.wait-for-server',
    steps: [],
    because: 'a busy machine is silent for seconds, and comes back',
  },
  {
    given: 'two failed probes, however far apart',
    observation: hung({}, { looks: 2 }),
    rule: 'lead.wait-for-server',
    steps: [],
    because: 'one failed probe proves nothing',
  },
  {
    given: 'a hung primary in pause',
    observation: hung({ settings: given.settings({ paused: true }) }),
    rule: 'paused.wait',
    steps: [],
    because: 'nothing is stopped in pause',
  },
];

const cycle = (
  now: number,
  postgres: PostgresFacts,
  change: Partial<CycleObservation> = {},
): CycleObservation => ({
  now,
  name: 'n1',
  cluster: given.known(given.cluster()),
  postgres,
  lease: given.leaderLease({ deadline: now + 20_000 }),
  job: null,
  ended: null,
  ...change,
});
const after = (...looks: readonly CycleObservation[]): ServerUnresponsiveness =>
  looks.reduce(remember, newMemory(0, { promotedHere: [], leaseId: null })).silence;

describe('a hung server', () => {
  itDecides(cases);

  it('is looked at again soon, whatever else is decided', () => {
    expect(decide(given.leader({ postgres: deaf })).wakeInMs).toBe(10_000);
    const memory = given.memory({ silence: silence({ since: given.NOW, looks: 1 }) });
    expect(decide(given.leader({ postgres: deaf, memory })).wakeInMs).toBe(500);
  });
});

describe('the time that a server is unresponsive', () => {
  const since = (looks: readonly CycleObservation[]): readonly [number | null, number] => {
    const remembered = after(...looks);
    return [remembered.since, remembered.looks];
  };

  it.each<[string, readonly CycleObservation[], readonly [number | null, number]]>([
    ['begins with the first unanswered probe', [cycle(1, answers), cycle(2, unresponsive)], [2, 1]],
    [
      'goes on',
      [cycle(1, answers), cycle(2, unresponsive), cycle(4000, unresponsive), cycle(8000, deaf)],
      [2, 3],
    ],
    [
      'ends with an answer',
      [cycle(1, answers), cycle(2, unresponsive), cycle(3, answers)],
      [null, 0],
    ],
    ['ends with a refusal', [cycle(1, answers), cycle(2, unresponsive), cycle(3, full)], [null, 0]],
    [
      'is not that of a job in progress',
      [
        cycle(1, answers),
        cycle(2, unresponsive, { job: { ...given.ended('stop', true), outcome: null } }),
      ],
      [null, 0],
    ],
    [
      'begins anew after the daemon or the machine was frozen',
      [
        cycle(1, answers),
        cycle(2, unresponsive),
        cycle(3000, unresponsive),
        cycle(60_000, unresponsive),
      ],
      [60_000, 1],
    ],
    [
      'says nothing about a server that never answered',
      [cycle(1, unresponsive), cycle(2, unresponsive)],
      [null, 0],
    ],
    [
      'says nothing about another postmaster',
      [cycle(1, answers), cycle(2, other(unresponsive)), cycle(3, other(unresponsive))],
      [null, 0],
    ],
    [
      'is over with the process',
      [cycle(1, answers), cycle(2, unresponsive), cycle(3, given.stopped('in production'))],
      [null, 0],
    ],
  ])('%s', (_what, looks, expected) => {
    expect(since(looks)).toEqual(expected);
  });

  it('is none at first', () => {
    expect(after()).toEqual(SERVER_RESPONSIVE);
  });
});

it('an unanswered probe after a switchover that was abandoned before its stop is no hang', () => {
  const failed = given.ended('handover', false, '', 'the checkpoint before it takes too long');
  const outcome = { ok: false, why: '', endedAt: given.NOW - 50, notBegun: true } as const;
  const seen = given.leader({
    postgres: given.running(given.primarySql(), { sql: given.unknown('no answer in 2300 ms') }),
    job: { ...failed, outcome },
  });
  expect(decide(seen)).toMatchObject({ rule: 'lead.wait-for-server', steps: [] });
});
