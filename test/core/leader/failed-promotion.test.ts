/** A winner that does not become the primary releases the leader key. */
import { describe, expect, it } from 'vitest';
import { archiveWaitMs } from '../../../src/core/leader/archive-wait.ts';
import { failedPromotion, failures } from '../../../src/core/memory/job-results.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { ClusterView, Observation } from '../../../src/core/model/model.ts';
import { look } from '../../support/cycles.ts';
import { type Case, itDecides } from '../decisions.ts';
import * as given from '../observations.ts';

const STANDBY = given.running(given.standbySql());
const FAILURE = { kind: 'promote', at: given.NOW - 10, why: 'step writeSync failed' } as const;
const FINAL = [{ ...FAILURE, final: true }] as const;
const QUORUM = given.settings({ synchronousMode: 'quorum' });

/** After a takeover from n3, which is gone. */
const afterTakeover = (...running: string[]): ClusterView =>
  given.cluster({
    members: ['n1', ...running].map((name) => given.member(name)),
    sync: { leader: 'n1', standbys: ['n2', 'n3'], quorum: 1, modRevision: 9 },
  });
const winner = (failed: Memory['failures'], change: Partial<Observation> = {}): Observation =>
  given.leader({
    postgres: STANDBY,
    settings: QUORUM,
    cluster: given.known(afterTakeover('n2')),
    memory: given.memory({ lastRole: 'replica', failures: failed }),
    ...change,
  });
const promoting = (stage: 'beginning' | 'other', idleMs: number): Partial<Observation> => ({
  settings: { ...QUORUM, hangTimeoutMs: 10_000 },
  job: {
    kind: 'promote',
    detail: '',
    stage,
    phase: '',
    startedAt: 0,
    heardAt: given.NOW - idleMs,
    outcome: null,
  },
});

const cases: readonly Case[] = [
  {
    given: 'a final failure, and one other voter',
    observation: winner(FINAL),
    rule: 'lead.promote-failed',
    steps: ['resign'],
    because: "that voter wins with this member's vote",
  },
  {
    given: 'a final failure, and a server that does not answer',
    observation: winner(FINAL, { postgres: { ...STANDBY, sql: given.unknown('no answer') } }),
    rule: 'lead.promote-failed',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'it may still be promoted',
  },
  {
    given: 'a final failure, and no other voter',
    observation: winner(FINAL, { cluster: given.known(afterTakeover()) }),
    rule: 'lead.promote-failed',
    steps: [],
    because: 'no other member could win',
  },
  {
    given: 'a promotion without progress for hang_timeout',
    observation: winner([], promoting('other', 10_000)),
    rule: 'lead.promote-hangs',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'another member can take writes',
  },
  {
    given: 'a long promotion that advances',
    observation: winner([], promoting('other', 9000)),
    rule: 'busy.wait',
    steps: [],
    because: 'slow is not dead',
  },
  {
    given: 'a slow pre_promote script',
    observation: winner([], promoting('beginning', 20_000)),
    rule: 'busy.wait',
    steps: [],
    because: 'script_timeout limits it',
  },
];

describe('the winner of an election', () => itDecides(cases));

it.each([
  ['at once', 100, STANDBY, false],
  ['after 2 s', 2000, STANDBY, true],
  ['with PostgreSQL down', 100, given.stopped('in archive recovery'), true],
  ['after PostgreSQL was promoted all the same', 2000, given.running(given.primarySql()), false],
])('one failure, seen %s', (_what, waitedMs, postgres, givesUp) => {
  const before = given.memory({ failures: [FAILURE], primaryDownSince: given.NOW - waitedMs });
  const seen = look(given.NOW, postgres, { lease: given.leader().lease });
  expect(failedPromotion({ failures: failures(before, seen, false) }) !== null).toBe(givesUp);
});

it.each<[string, Observation['settings'], Partial<ClusterView>, number]>([
  ['a synchronous standby', QUORUM, {}, 0],
  ['an asynchronous standby', given.settings(), {}, 30_000],
  [
    'a member that an operator forces',
    QUORUM,
    { failover: { leader: null, candidate: 'n1', scheduledAt: null, modRevision: 9 } },
    30_000,
  ],
])('%s waits for the archive accordingly', (_what, settings, change, waitMs) => {
  const cluster = { ...afterTakeover('n2'), ...change };
  expect(archiveWaitMs(winner([], { settings }), cluster)).toBe(waitMs);
});
