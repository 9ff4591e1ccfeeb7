/** No other member may lead while a requested promotion can still complete (rules S1, S8). */
import { describe, expect, it } from 'vitest';
import { mayTakeWrites, promotionPending } from '../../../src/core/leader/pending-promotion.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { Observation } from '../../../src/core/model/model.ts';
import { type Case, itDecides, stops } from '../decisions.ts';
import * as given from '../observations.ts';

const ASKED = { pid: 100, startTicks: 1 };
const STANDBY = given.running(given.standbySql());
const silent = given.running(given.standbySql(), { sql: given.unknown('no answer in 2000 ms') });
const FAILED: Memory['failures'] = [1, 2, 3].map((ago) => ({
  kind: 'promote',
  at: given.NOW - ago,
  why: 'not promoted after 60000 ms',
}));
const END = ['killEverything', 'markStandby', 'resign'];

const memory = (change: Partial<Memory> = {}): Memory =>
  given.memory({ lastRole: 'replica', promotionAsked: ASKED, ...change });
const winner = (change: Partial<Observation>): Observation =>
  given.leader({ postgres: STANDBY, ...change });
const loser = (change: Partial<Observation> = {}): Observation =>
  given.replica({ memory: memory(), ...change });
const PAUSED = given.settings({ paused: true });
const running = given.ended('promote', true);

const cases: readonly Case[] = [
  {
    given: 'three promotions that were asked for and failed',
    observation: winner({ memory: memory({ failures: FAILED }) }),
    rule: 'lead.promote-failed',
    steps: END,
    because: 'a postmaster that was frozen may still carry one out, beside the next leader',
  },
  {
    given: 'three promotions that failed before PostgreSQL was told to',
    observation: winner({ memory: memory({ failures: FAILED, promotionAsked: null }) }),
    rule: 'lead.promote-failed',
    steps: ['resign'],
    because: 'nothing can come of them: the standby is left as it is',
  },
  {
    given: 'the same where no other member can lead',
    observation: winner({
      memory: memory({ failures: FAILED }),
      cluster: given.known(given.cluster({ members: [given.member('n1')] })),
    }),
    rule: 'lead.promote-failed',
    steps: [],
    because: 'if killed it would replay again, and the cluster has no other candidate',
  },
  {
    given: 'a promotion that was asked for of the server before this one',
    observation: winner({
      memory: memory({ failures: FAILED, promotionAsked: { pid: 100, startTicks: 0 } }),
    }),
    rule: 'lead.promote-failed',
    steps: ['resign'],
    because: 'it ended with that server',
  },
  {
    given: 'pre_promote refusing the second attempt',
    observation: winner({ memory: memory({ promotionRefused: given.NOW - 100 }) }),
    rule: 'lead.pre-promote',
    steps: END,
    because: 'the first may still be carried out',
  },
  {
    given: 'a watchdog that is required and fails',
    observation: winner({ memory: memory(), watchdogFailure: 'EIO' }),
    rule: 'lead.watchdog',
    steps: [stops('immediate')],
    because: 'a standby that may be promoted yet is stopped first, as a primary is',
  },
  {
    given: 'a failed promotion in pause',
    observation: winner({ memory: memory(), settings: PAUSED }),
    rule: 'paused.release',
    steps: END,
    because: 'the key is not given away beside it, in pause neither',
  },
  {
    given: 'a daemon that is told to stop in pause',
    observation: winner({ memory: memory(), settings: PAUSED, stopping: true }),
    rule: 'leave.stop',
    steps: [stops('immediate')],
    because: 'the key would run out beside a promotion that is pending',
  },
  {
    given: 'a daemon that is told to stop',
    observation: winner({ memory: memory(), stopping: true }),
    rule: 'leave.stop',
    steps: [stops('immediate')],
    because: 'PostgreSQL is stopped before the key goes',
  },
  {
    given: 'another leader while the promotion is under way',
    observation: loser({ job: { ...running, outcome: null } }),
    rule: 'busy.lost-leadership',
    steps: ['killEverything', 'markStandby'],
    because: 'it must not finish',
  },
  {
    given: 'another leader after the promotion has failed, or a restart of the daemon',
    observation: loser(),
    rule: 'promotion.over',
    steps: ['killEverything', stops('immediate')],
    because: 'in recovery is no proof that it stays there',
  },
  {
    given: 'the same in pause',
    observation: loser({ settings: PAUSED }),
    rule: 'promotion.over',
    steps: ['killEverything', stops('immediate')],
    because: 'a pause does not permit two primaries',
  },
  {
    given: 'the same while the daemon is being stopped',
    observation: loser({ stopping: true }),
    rule: 'promotion.over',
    steps: ['killEverything', stops('immediate')],
    because: 'a fast stop waits for a postmaster that is frozen',
  },
  {
    given: 'a key that has run out',
    observation: given.contender({
      memory: memory({ leaderlessSince: given.NOW - 100 }),
    }),
    rule: 'promotion.over',
    steps: ['killEverything', stops('immediate')],
    because: 'any other member may win it',
  },
  {
    given: 'a key that has run out in pause',
    observation: given.contender({
      memory: memory({ leaderlessSince: given.NOW - 100 }),
      settings: PAUSED,
    }),
    rule: 'paused.wait',
    steps: [],
    because: 'no other member leads',
  },
  {
    given: 'a server that does not answer, beside another leader',
    observation: loser({ postgres: silent }),
    rule: 'promotion.over',
    steps: ['killEverything', stops('immediate')],
    because: 'it is frozen, or has been promoted: neither may go on',
  },
  {
    given: 'one in pause',
    observation: loser({ postgres: silent, settings: PAUSED }),
    rule: 'paused.wait',
    steps: [],
    because: 'it may have been the primary for long, and only be busy',
  },
  {
    given: 'one in pause, and a daemon that is told to stop',
    observation: winner({ postgres: silent, memory: memory(), settings: PAUSED, stopping: true }),
    rule: 'leave.paused',
    steps: [{ do: 'exit', code: 0 }],
    because: 'it may have been the primary for long, and only be busy',
  },
  {
    given: 'one while no member leads',
    observation: given.contender({
      postgres: silent,
      memory: memory({ leaderlessSince: given.NOW - 100 }),
    }),
    rule: 'campaign.wait-for-server',
    steps: [],
    because: 'the fence stops it at the deadline',
  },
  {
    given: "a key of this member's previous run",
    observation: given.leader({
      postgres: STANDBY,
      lease: given.ownLease('n1', { leaseId: 'new' }),
      memory: memory({ formerLeaseIds: ['lease-n1'] }),
    }),
    rule: 'lead.take-over',
    steps: ['takeOver'],
    because: 'the promotion goes on under it',
  },
  {
    given: 'our name in the key under a lease that was never ours',
    observation: given.leader({
      postgres: STANDBY,
      lease: given.ownLease('n1', { leaseId: 'new' }),
      memory: memory(),
    }),
    rule: 'promotion.over',
    steps: ['killEverything', stops('immediate')],
    because: 'another daemon of this name leads',
  },
];

describe('a promotion that is pending', () => {
  itDecides(cases);

  it.each<[string, Parameters<typeof promotionPending>[0], boolean]>([
    ['in recovery', STANDBY, true],
    ['that does not answer', { ...STANDBY, sql: given.unknown('no answer') }, true],
    [
      'whose presence is unknown',
      { ...STANDBY, postmaster: { kind: 'unknown', why: 'EIO' } },
      true,
    ],
    ['that has been promoted', given.running(given.primarySql()), false],
    ['that is gone', given.stopped('in archive recovery'), false],
    [
      'that is another one',
      given.running(given.standbySql(), {
        postmaster: { kind: 'alive', pid: 100, startTicks: 2, adopted: false },
      }),
      false,
    ],
  ])('of a server %s', (_what, facts, pending) => {
    expect(promotionPending(facts, ASKED)).toBe(pending);
    expect(promotionPending(facts, null)).toBe(false);
  });
});

it.each([
  ['promote', 'beginning', 2, false],
  ['promote', 'beginning', 1, true],
  ['promote', 'other', 2, true],
  ['restart', 'before-stop', 2, false],
  ['restart', 'stopping', 2, true],
  ['start', 'beginning', 2, true],
] as const)(
  'D4: %s, %s, begun at 1 and seen stopped at %i, may take writes: %s',
  (kind, stage, seenSince, may) => {
    const job = {
      ...given.ended(kind, true, kind === 'promote' ? '' : given.asPrimary),
      stage,
      startedAt: 1,
      outcome: null,
    };
    const postgres = given.stopped('shut down');
    expect(mayTakeWrites({ postgres, job, seenSince, promotionAsked: null })).toBe(may);
  },
);
