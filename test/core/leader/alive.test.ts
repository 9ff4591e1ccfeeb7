/** Whether a leader's PostgreSQL may be stopped when it runs but does not answer the daemon's queries. */
import { describe, expect, it } from 'vitest';
import { remember } from '../../../src/core/memory/memory.ts';
import type { PostgresFacts } from '../../../src/core/model/model.ts';
import { itDecides, startsPrimary } from '../decisions.ts';
import * as given from '../observations.ts';

const unasked = (why: string, change: Partial<PostgresFacts>): PostgresFacts =>
  given.running(given.primarySql(), { sql: given.unknown(why), ...change });

const WRONG_PASSWORD = unasked('password authentication failed', { ready: 'accepting' });
const NO_ANSWER = unasked('no answer in 2300 ms', {
  ready: 'no answer',
  silent: 'it answers nothing',
});
/** It has won the key, and has not been promoted. */
const STANDBY = given.running(given.standbySql(), {
  sql: given.unknown('too many clients'),
  ready: 'accepting',
});
const BROKEN = unasked('could not read block 0: Input/output error', { ready: 'no answer' });
const RECOVERING = unasked('the database system is starting up', { ready: 'rejecting' });
const downFor = (ms: number, failed = false) =>
  given.memory({
    lastRole: 'primary',
    primaryDownSince: given.NOW - ms,
    failures: failed ? [{ kind: 'start', at: given.NOW - 10, why: 'not up after 300 s' }] : [],
  });
const atOnce = given.settings({ primaryStartTimeoutMs: 0 });

describe('a primary that holds the lease', () => {
  itDecides([
    {
      given: 'one probe without an answer, and primary_start_timeout 0',
      observation: given.leader({ postgres: NO_ANSWER, settings: atOnce, memory: downFor(3) }),
      rule: 'lead.wait-for-server',
      steps: [],
      because: 'a checkpoint or a busy machine is no crash',
    },
    {
      given: 'no answer for half a minute, and primary_start_timeout 0',
      observation: given.leader({ postgres: NO_ANSWER, settings: atOnce, memory: downFor(30_000) }),
      rule: 'lead.stuck',
      steps: ['killEverything', 'resign'],
      because: 'clients hear nothing either, and another member can serve',
    },
    {
      given: 'a restart that takes longer than that, and primary_start_timeout 0',
      observation: given.leader({
        postgres: RECOVERING,
        settings: atOnce,
        job: { ...given.ended('restart', true, given.asPrimary), startedAt: 0, outcome: null },
        memory: downFor(31_000),
      }),
      rule: 'busy.wait',
      steps: [],
      because: 'it was planned, and has a minute to stop and one to start',
    },
    {
      given: 'a switchover that no member caught up with in that time, and primary_start_timeout 0',
      observation: given.leader({
        postgres: given.stopped('shut down', { standbySignal: true }),
        settings: atOnce,
        job: given.ended('handover', false, 'to n2'),
        memory: downFor(40_000),
      }),
      rule: 'lead.restart-in-place',
      steps: [startsPrimary],
      because: 'it has rows that no other member has (F4)',
    },
    {
      given: 'a crash, and primary_start_timeout 0',
      observation: given.leader({
        postgres: given.stopped('in production'),
        settings: atOnce,
        memory: downFor(3),
      }),
      rule: 'lead.give-up',
      steps: ['killEverything', 'markStandby', 'resign'],
      because: 'that is what it was set for',
    },
    {
      given: 'a crash that this cycle is the first to observe, and primary_start_timeout 0',
      observation: given.leader({
        postgres: given.stopped('in production'),
        settings: atOnce,
        memory: { ...downFor(0), crashes: [given.NOW] },
      }),
      rule: 'lead.give-up',
      steps: ['killEverything', 'markStandby', 'resign'],
      because: 'the failover must not depend on how quickly the postmaster exits',
    },
    {
      given: "the superuser's password was changed in the database",
      observation: given.leader({ postgres: WRONG_PASSWORD, memory: downFor(300_001) }),
      rule: 'lead.wait-for-server',
      steps: [],
      because: 'it serves everybody else, and the next leader would refuse us as well',
    },
    {
      given: 'a start that ended with a wrong password',
      observation: given.leader({ postgres: WRONG_PASSWORD, memory: downFor(100, true) }),
      rule: 'lead.wait-for-server',
      steps: [],
      because: 'the start went well foreverybody else',
    },
    {
      given: 'a server that has answered with nothing but errors of its own for too long',
      observation: given.leader({ postgres: BROKEN, memory: downFor(330_000) }),
      rule: 'lead.stuck',
      steps: ['killEverything', 'resign'],
      because: 'it serves nobody, and another member can',
    },
    {
      given: 'a standby that refuses the login of the daemon, which therefore cannot promote it',
      observation: given.leader({ postgres: STANDBY, memory: downFor(330_000) }),
      rule: 'lead.stuck',
      steps: ['killEverything', 'resign'],
      because: 'no other member may lead while it keeps the key',
    },
  ]);
});

describe('a primary is down', () => {
  const since = (...servers: readonly PostgresFacts[]): number | null =>
    servers.reduce(
      (memory, postgres, index) =>
        remember(memory, {
          now: given.NOW + index,
          name: 'n1',
          cluster: given.known(given.cluster()),
          postgres,
          lease: given.leaderLease(),
          job: null,
          ended: null,
        }),
      given.memory({ lastRole: 'primary' }),
    ).primaryDownSince;
  const crashed = given.stopped('in production');

  it('from its exit, through its recovery, until it accepts connections', () => {
    expect(since(crashed, RECOVERING, NO_ANSWER)).toBe(given.NOW);
    expect(since(crashed, RECOVERING, WRONG_PASSWORD)).toBeNull();
    expect(since(NO_ANSWER, WRONG_PASSWORD, NO_ANSWER)).toBe(given.NOW + 2);
  });

  it('also while it takes them, when it is a standby still', () => {
    expect(since(STANDBY, STANDBY)).toBe(given.NOW);
    expect(since(STANDBY, WRONG_PASSWORD)).toBeNull();
  });

  it('also while it takes them, when its data directory is gone', () => {
    const gone = { ...WRONG_PASSWORD, dataDirectory: { kind: 'absent' } as const };
    expect(since(gone, gone)).toBe(given.NOW);
  });
});
