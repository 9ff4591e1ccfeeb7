import { describe, expect, it } from 'vitest';
import type { Health } from '../../src/client/health.ts';
import { LagMeter } from '../../src/client/lag.ts';
import { type Candidate, choosePrimary } from '../../src/client/primary.ts';
import { mayCommit } from '../../src/client/statements.ts';

function health(changes: Partial<Health>): Health {
  return {
    systemId: '1',
    standby: false,
    timeline: 1,
    lsn: 0n,
    hasWalReceiver: true,
    receivedTimeline: null,
    sentAt: 0,
    answeredAt: 5000,
    ...changes,
  };
}

function server(name: string, changes: Partial<Health>, leader = false): Candidate {
  return {
    member: { name, leader, timeline: null },
    health: health(changes),
    lastHealth: health(changes),
  };
}

describe('the choice of the primary', () => {
  const old = server('a', {});
  const oldLeader = server('a', {}, true);
  const promoted = server('b', { timeline: 2 });

  it('prefers the later timeline, unless only the other server is a leader', () => {
    expect(choosePrimary([old, promoted], old)).toBe(promoted);
    expect(choosePrimary([oldLeader, promoted], oldLeader)).toBe(oldLeader);
  });

  it('does not follow a stale daemon back to a former primary', () => {
    const down = { ...promoted, health: undefined };
    expect(choosePrimary([oldLeader, down], down)).toContain('reached timeline 2');
  });

  it.each([
    [{}, 'a and b are each out of recovery on timeline 1'],
    [{ systemId: '2', timeline: 5 }, 'different clusters'],
    [{ standby: true, timeline: 2 }, 'reached timeline 2'],
  ])('finds none beside a server with %j', (changes, why) => {
    expect(choosePrimary([old, server('b', changes)], old)).toContain(why);
  });
});

describe('the choice of the primary beside a drill', () => {
  const production = server('db1', {});
  const down = { ...production, health: undefined };
  const neverReached = { ...down, lastHealth: undefined };
  const drill = server('dr1', { timeline: 12, drill: 'open', readOnlyByDefault: true });
  const optedIn = server('dr1', { timeline: 12, drill: 'open' });

  it.each([
    ['the drill is open', drill],
    ['the client has turned the read-only default off', optedIn],
    [
      'the drill has ended, and is not rewound yet',
      server('dr1', { timeline: 12, standby: true, drill: 'ended' }),
    ],
  ])('stays with production when %s', (_when, other) => {
    expect(choosePrimary([other, production], production)).toBe(production);
  });

  it("ignores the timeline that the drill's daemon publishes", () => {
    const leader = server('db1', {}, true);
    const published = { ...drill, member: { name: 'dr1', leader: true, timeline: 12 } };
    expect(choosePrimary([published, leader], leader)).toBe(leader);
  });

  it.each([down, neverReached])('waits while production does not answer', (silent) => {
    expect(choosePrimary([drill, silent], undefined)).toContain('dr1 is the primary of a drill');
  });

  it("gives the drill's server to a tester who knows no other site", () => {
    expect(choosePrimary([optedIn], undefined)).toBe(optedIn);
  });

  it('keeps a primary that is read-only for another reason, such as a full disk', () => {
    const readOnly = server('db2', { timeline: 2, readOnlyByDefault: true });
    expect(choosePrimary([production, readOnly], production)).toBe(readOnly);
  });
});

describe('the lag of a replica', () => {
  it.each([
    [{ lsn: 300n }, { bytes: 0, millis: 0 }],
    [{ lsn: 150n }, { bytes: 150, millis: 3000 }],
    [{ lsn: 50n }, { bytes: 250, millis: Infinity }],
    [
      { lsn: 200n, answeredAt: 2500 },
      { bytes: 0, millis: 0 },
    ],
    [{ lsn: 900n, receivedTimeline: 1 }, undefined],
    [{ lsn: 900n, hasWalReceiver: false }, undefined],
    [{ lsn: 900n, systemId: '2' }, undefined],
    [{ lsn: 900n, drill: 'open' as const }, undefined],
    [{ lsn: 900n, drill: 'ended' as const, timeline: 12 }, undefined],
    [
      { lsn: 300n, drill: 'ended' as const },
      { bytes: 0, millis: 0 },
    ],
  ])('with %o is %o', (changes, lag) => {
    const meter = new LagMeter();
    for (const n of [1, 2, 3])
      meter.record(health({ timeline: 2, lsn: BigInt(n * 100), sentAt: n * 1000 }));
    expect(meter.lagOf(health({ standby: true, ...changes }), null, 5000)).toEqual(lag);
  });

  it('grows while neither the client nor the replica reaches the primary', () => {
    const meter = new LagMeter();
    for (const sentAt of [1000, 9000]) meter.record(health({ lsn: 100n, sentAt }));
    const millis = (hasWalReceiver: boolean, now: number): number | undefined =>
      meter.lagOf(health({ standby: true, lsn: 100n, hasWalReceiver }), null, now)?.millis;
    expect([millis(false, 10_000), millis(false, 49_000), millis(true, 49_000)]).toEqual([
      0, 40_000, 0,
    ]);
  });
});

describe('whether a query may commit', () => {
  it.each([
    ['SELECT f()', false, true],
    ['begin isolation level serializable;', false, false],
    ['BEGIN; DELETE FROM t; END', false, true],
    ['SELECT CASE WHEN a THEN b END', true, false],
    ['CALL p()', true, false],
    ['ROLLBACK TO s', true, false],
    ['/* x */ commit', true, true],
    ['ROLLBACK; DELETE FROM t', true, true],
    ["PREPARE TRANSACTION 'x'", true, true],
    [undefined, true, true],
  ])('%s, in a transaction: %s', (text, inTransaction, expected) => {
    expect(mayCommit(text, inTransaction)).toBe(expected);
  });
});
