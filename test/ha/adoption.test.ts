/** How long a daemon that finds PostgreSQL running has to prove its leadership (rule S8). */
import { describe, expect, it } from 'vitest';
import type { PostgresFacts } from '../../src/core/model/model.ts';
import { type Guard, noGuard } from '../../src/fence/guard.ts';
import { Runtime, type RuntimeOptions } from '../../src/ha/runtime.ts';
import * as given from '../core/observations.ts';
import { ManualClock } from '../store/manual-clock.ts';

const RETRY_MS = given.settings().retryTimeoutMs;
const GUARD_MS = 1234;

/**
 * Returns the guard's deadline after the first observation, in ms from then (none if it was disarmed), and
 * whether PostgreSQL was stopped.
 */
async function armed(
  facts: PostgresFacts | 'hangs',
  found: number | null,
  paused = false,
  promotionAsked: RuntimeOptions['nodeState']['node']['promotionAsked'] = null,
  leaseId: string | null = null,
  standsBy = false,
): Promise<(number | 'stop')[]> {
  const clock = new ManualClock();
  const startedAt = clock.now();
  const told: (number | 'stop')[] = [];
  const guard: Guard = {
    ...noGuard,
    open: async () => (found === null ? null : startedAt + found),
    arm: (deadline) => told.push(deadline - startedAt),
    disarm: () => told.splice(0),
  };
  const options = {
    identity: { scope: 'demo', name: 'n1', connUrl: '', apiUrl: '' },
    clock,
    guard,
    store: { grantLease: () => new Promise(() => undefined) },
    postgres: {
      isStandbyOnDisk: async () => standsBy,
      observe: async () => {
        clock.advance(1);
        return facts === 'hangs' ? await new Promise(() => undefined) : facts;
      },
      stop: async () => told.push('stop'),
    },
    nodeState: {
      boot: '',
      node: { promise: null, promotionAsked, leaseId },
      recordFailsafePromise: async () => undefined,
    },
    policy: { settings: given.settings({ paused }) },
    log: () => undefined,
  };
  const looked = new Runtime(options as unknown as RuntimeOptions).observeAtStartup();
  await (facts === 'hangs' ? new Promise((resolve) => setImmediate(resolve)) : looked);
  return told;
}

const primary = given.running(given.primarySql());
const standby = given.running(given.standbySql());

describe('a daemon that finds PostgreSQL running', () => {
  it.each([
    [
      'a primary whose guard is armed keeps the deadline of the guard',
      primary,
      GUARD_MS,
      [GUARD_MS],
    ],
    ['a primary whose guard has fired gets no time at all', primary, -5, [-5]],
    ['a primary without a guard is guarded from now on', primary, null, [RETRY_MS]],
    ['orphans may write as well', given.stopped('in production', { orphans: 2 }), null, [RETRY_MS]],
    ['a standby has nothing to prove', standby, null, []],
    ['nor has one whose guard is still armed', standby, GUARD_MS, []],
  ] as const)('%s', async (_because, facts, found, told) => {
    expect(await armed(facts, found)).toEqual(told);
  });

  it.each([
    ['keeps the deadline of the guard', GUARD_MS, 1, [GUARD_MS]],
    ['is guarded from now on', null, 1, [RETRY_MS]],
    ['has nothing to prove when another server was told to', GUARD_MS, 2, []],
  ] as const)('a standby that was told to promote %s', async (_what, found, startTicks, told) => {
    expect(await armed(standby, found, false, { pid: 100, startTicks })).toEqual(told);
  });

  it.each([
    ['is guarded from the start', '4711', false, false, [RETRY_MS]],
    ['is not when its files say that it stands by', '4711', true, false, []],
    ['nor when this daemon never had a lease', null, false, false, []],
    ['nor in pause', '4711', false, true, []],
  ] as const)('which says nothing: it %s', async (_what, leaseId, standsBy, paused, told) => {
    expect(await armed('hangs', null, paused, null, leaseId, standsBy)).toEqual(told);
  });

  it('a standby that still replays before it takes connections has nothing to prove either', async () => {
    const starting = { ...standby, ready: 'rejecting', sql: given.unknown('starting up') } as const;
    // Every member records its lease, so a recorded lease does not show that it led.
    expect(await armed(starting, null, false, null, '4711')).toEqual([]);
    expect(await armed(standby, null, false, null, '4711')).toEqual([]);
  });

  it.each([
    [
      'a standby that replays is not stopped for a lease it once had',
      'in archive recovery',
      null,
      [],
    ],
    ['a primary that hangs at its stop is', 'in production', null, [RETRY_MS]],
    ['whatever is guarded still stays so', 'in archive recovery', GUARD_MS, [GUARD_MS]],
  ] as const)(
    'with standby.signal, and without an answer: %s',
    async (_what, state, found, told) => {
      const sql = { known: false, why: 'the database system is starting up' } as const;
      const control = { known: true, value: given.control({ state }) } as const;
      const facts = { ...standby, standbySignal: true, sql, control };
      expect(await armed(facts, found, false, null, '4711')).toEqual(told);
    },
  );

  it('does not stop a server that the guard has killed, which would make it a standby', async () => {
    const ended = given.stopped('in production');
    expect(await armed(ended, -5, false, null, '4711')).toEqual([]);
  });

  it('leaves it alone in pause', async () => {
    expect(await armed(primary, null, true)).toEqual([]);
  });
});
