/** Whether a member agrees to a leader's failsafe request. */
import { describe, expect, it } from 'vitest';
import type { Clock } from '../../../src/base/clock.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { Failsafe } from '../../../src/ha/failsafe/failsafe.ts';
import type { LeaseKeeper } from '../../../src/ha/lease/renewal.ts';
import type { NodeState } from '../../../src/state/state.ts';
import type { Snapshot } from '../../../src/status/status.ts';

const NOW = 50_000;
const TTL = 10_000;

interface Given {
  /** The member has promised not to race against this leader. */
  readonly promised?: string;
  /** The leader in etcd, as last read. */
  readonly leader?: string;
  /** How long ago etcd was read, in ms. */
  readonly readAgo?: number;
  readonly asks: string;
}

const table: readonly (Given & { readonly says: string | null; readonly because: string })[] = [
  { asks: 'n2', says: null, because: 'nothing stands against it' },
  { asks: 'n2', promised: 'n2', says: null, because: 'the promise is given for longer' },
  {
    asks: 'n3',
    promised: 'n2',
    says: 'n2 remains the leader in failsafe mode',
    because: 'n2 still relies on the promise, and two leaders would have one each',
  },
  {
    asks: 'n3',
    promised: 'n2',
    leader: 'n2',
    readAgo: TTL + 1,
    says: 'n2 remains the leader in failsafe mode',
    because: 'a view that old says nothing, the promise does',
  },
  {
    asks: 'n3',
    promised: 'n2',
    leader: 'n3',
    readAgo: 100,
    says: null,
    because: 'the store knows better than the promise who leads',
  },
  {
    asks: 'n3',
    leader: 'n2',
    readAgo: 100,
    says: 'n2 holds the leader key',
    because: 'the store says so',
  },
];

function member(
  { promised, leader, readAgo }: Given,
  deadline?: number,
  asked: string[] = [],
): Failsafe {
  const promise =
    promised === undefined
      ? null
      : { leader: promised, until: NOW + TTL / 2, forMs: TTL, boot: 'this' };
  const failsafe = new Failsafe({
    clock: {
      now: () => NOW,
      wait: () => new Promise(() => undefined),
      after: () => () => undefined,
    } as unknown as Clock,
    nodeState: {
      boot: 'this',
      node: { promotedHere: [], promotionAsked: null, leaseId: null, promise },
      recordFailsafePromise: async () => undefined,
    } as unknown as NodeState,
    lease: {
      facts: () => ({ holdsLeaderKey: false, deadline }),
      campaigning: false,
      leadership: { leaseId: '7', modRevision: 9 },
      extendByFailsafe: () => undefined,
    } as unknown as LeaseKeeper,
    settings: () => ({ failsafeMode: true, ttlMs: TTL }) as Settings,
    snapshot: () =>
      ({
        now: NOW,
        postgres: null,
        cluster:
          leader === undefined
            ? null
            : {
                leader: { name: leader },
                members: [],
                failsafe: { n1: 'http://n1', n2: 'http://n2' },
              },
        clusterReadAt: readAgo === undefined ? null : NOW - readAgo,
      }) as Snapshot,
    peers: {
      accepts: () => expect.unreachable(),
      probe: () => expect.unreachable(),
      tryLink: () => expect.unreachable(),
      ask: async () => [],
      liveness: async () => true,
      failsafe: async (members) => {
        asked.push(...members.map(({ name }) => name));
        return [];
      },
    },
    identity: { scope: 'demo', name: 'n1', connUrl: '', apiUrl: '' },
    healthy: () => true,
    hint: () => undefined,
    log: () => undefined,
  });
  failsafe.load();
  return failsafe;
}

describe('a member that receives a failsafe request', () => {
  it.each(table)('says $says to $asks: $because', async (given) => {
    const refusal = await member(given).agree({ leader: given.asks, ttlMs: TTL, slots: {} });
    expect(refusal?.text ?? null).toBe(given.says);
  });

  it('refuses an excessive ttl, with which one request could forbid all elections', async () => {
    const promised = (ttlMs: number) =>
      member({ asks: 'n2' }).agree({ leader: 'n2', ttlMs, slots: {} });
    expect(await promised(60_000)).toBeNull();
    expect(await promised(60_001)).toEqual({
      status: 500,
      text: 'ttl of 60001 ms exceeds the failsafe limit of 60000 ms',
    });
  });
});

it.each([
  { left: 0.8, asks: false },
  { left: 0.6, asks: true },
])('a leader with $left of its lease left asks for promises: $asks', ({ left, asks }) => {
  const failsafe = member({ asks: 'n1' }, NOW + left * TTL);
  failsafe.missed();
  expect(failsafe.asks).toBe(asks);
});

it.each([
  { leftMs: 1, asked: ['n2'] },
  { leftMs: 0, asked: [] },
])('a leader whose deadline is $leftMs ms away asks $asked', ({ leftMs, asked }) => {
  const found: string[] = [];
  member({ asks: 'n1', leader: 'n1' }, NOW + leftMs, found).missed();
  expect(found).toEqual(asked);
});
