/** What an HA cycle does besides observing, deciding and acting. */
import { describe, expect, it } from 'vitest';
import { Measures } from '../../src/base/measures.ts';
import type { Memory } from '../../src/core/model/memory.ts';
import type { Observation, Step } from '../../src/core/model/model.ts';
import { StepRefused } from '../../src/ha/act/act.ts';
import { Loop, type LoopOptions } from '../../src/ha/loop.ts';
import { StoreRefused } from '../../src/store/keyvalue.ts';
import * as given from '../core/observations.ts';
import { ManualClock } from '../store/manual-clock.ts';

/** The observed postmaster, as the target of a promotion. */
const ASKED = { pid: 100, startTicks: 1 };

/** It holds the key already, and its promotion is to be tried again. */
const winner = (): Observation =>
  given.replica({
    cluster: given.known(
      given.cluster({
        leader: { name: 'n2', leaseId: 'lease-n2', createRevision: 50, modRevision: 50 },
        timelines: { claims: [[2, 'n2']], modRevision: 50 },
      }),
    ),
    lease: given.ownLease('n2', {
      holdsLeaderKey: true,
      leaderModRevision: 50,
      deadline: Number.MAX_SAFE_INTEGER,
    }),
  });

interface Played {
  readonly failing?: Step['do'];
  readonly promotionAsked?: Memory['promotionAsked'];
  /** Lease in the record on disk. */
  readonly recorded?: string | null;
  /** The machine has rebooted since. */
  readonly rebooted?: boolean;
  /** Remaining life of any other lease, ms. */
  readonly leaseMs?: number;
  readonly ticks?: number;
  /** The number of initial observations that throw. */
  readonly broken?: number;
  /** The state of etcd in each cycle; it is healthy afterwards. */
  readonly store?: readonly ('full' | 'away')[];
}

/** Runs HA cycles of a member, one by default. */
async function play(
  { name, settings, cluster, postgres, peers, lease }: Observation,
  {
    failing,
    promotionAsked = null,
    recorded = lease.leaseId,
    rebooted = false,
    leaseMs = 0,
    ticks = 1,
    broken = 0,
    store = [],
  }: Played,
) {
  const clock = new ManualClock();
  const taken: number[] = [];
  const logged: string[] = [];
  const done: string[] = [];
  const leases: (string | null)[] = [];
  const allowed: number[] = [];
  const promoted: Memory['promotionAsked'][] = [];
  let { deadline } = lease;
  let looks = 0;
  let failures = 0;
  const nothing = (): undefined => undefined;
  const options = {
    clock,
    name,
    sources: {
      clock,
      store: {
        read: async () => {
          if (store[looks] === 'away') throw new Error('no answer in time');
          return cluster.known ? cluster.value : null;
        },
        leaseRemaining: async () => ({ leftMs: leaseMs, ttlMs: 30_000 }),
      },
      postgres: {
        observe: async () => {
          failures += 1;
          if (failures <= broken) throw new Error('a bug');
          return postgres;
        },
        askUpstream: () => Promise.reject(new Error('connect ECONNREFUSED')),
      },
      peers: { ask: async () => peers },
    },
    lease: {
      leadership: null,
      facts: () => ({ ...lease, deadline }),
      allow: (until: number) => {
        allowed.push(until - clock.now());
        deadline = until;
      },
    },
    fence: { limit: (facts: unknown) => facts, watchdog: { failure: null } },
    fencing: { handle: nothing },
    jobs: { state: null, running: false, takeEnded: () => null },
    requests: { waiting: null, scheduled: null },
    failsafe: { standing: null },
    act: {
      carryOut: async ({ do: what }: Step) => {
        if (what === failing) throw new StepRefused('not now');
        done.push(what);
      },
    },
    status: {
      observedPostgres: nothing,
      observedCluster: nothing,
      decided: nothing,
      decisionChanged: nothing,
      postgres,
      snapshot: () => ({ postgres }),
    },
    publisher: {
      publish: () => {
        if (store[looks - 1] === 'full') throw new StoreRefused('RESOURCE_EXHAUSTED', 'no space');
      },
      announce: nothing,
    },
    decisions: { append: () => undefined },
    nodeState: {
      node: { promotedHere: [], promotionAsked, leaseId: recorded, promise: null },
      promotionNotRequested: async (timeline: number) => taken.push(timeline),
      recordLease: async (leaseId: string | null) => leases.push(leaseId),
      recordTimelineOwner: async () => undefined,
      promoted: async (postmaster: Memory['promotionAsked']) => promoted.push(postmaster),
    },
    memory: given.memory({
      lastRole: 'replica',
      leaderlessSince: -10_000,
      lastLeader: null,
      memberLeaseId: given.member(name).leaseId,
      formerLeaseIds: recorded === null ? [] : [recorded],
      rebooted,
    }),
    measures: new Measures(),
    settings: () => settings,
    onSeen: async () => (looks++ < ticks ? null : 'enough'),
    log: (level: string, text: string) => logged.push(`${level}: ${text}`),
  };
  const loop = new Loop(options as unknown as LoopOptions);
  const startedAt = clock.now();
  const running = loop.run();
  let ended = false;
  running.then(() => {
    ended = true;
  }, nothing);
  for (let turn = 0; turn < 500 && !ended; turn += 1) {
    clock.advance(100);
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(await running).toMatchObject({ message: 'enough' });
  return {
    taken,
    done,
    leases,
    allowed,
    promoted,
    logged,
    healthyMs: loop.lastTick - startedAt,
  };
}

const takenBack = async (
  failing: Step['do'],
  seen = given.contender(),
  promotionAsked: Memory['promotionAsked'] = null,
) => (await play(seen, { failing, promotionAsked })).taken;

describe('the record of a promotion whose cycle may not start the job (S1)', () => {
  it.each(['campaign', 'startJob'] as const)('is cleared when %s fails', async (failing) => {
    expect(await takenBack(failing)).toEqual([2]);
  });

  it('stays when the job starts', async () => {
    expect(await takenBack('publish' as Step['do'])).toEqual([]);
  });

  it('is cleared on a second attempt too', async () => {
    expect(await takenBack('startJob', winner())).toEqual([2]);
  });

  it('stays when an earlier one may still be carried out', async () => {
    expect(await takenBack('startJob', winner(), ASKED)).toEqual([]);
  });
});

it('a full etcd that becomes unreachable is not logged as accepting writes again', async () => {
  const logged = async (ticks: number) =>
    (await play(given.replica(), { store: ['full', 'away'], ticks })).logged;
  expect(await logged(2)).not.toContain('info: etcd accepts writes again');
  expect(await logged(3)).toContain('info: etcd accepts writes again');
});

it('a full etcd is not logged as accepting writes before anything was written', async () => {
  const seen = given.replica({ cluster: given.known(given.cluster({ full: true })) });
  const { logged } = await play(seen, { store: ['full'], ticks: 2 });
  expect(logged.filter((line) => /etcd \w+ writes/.test(line))).toHaveLength(1);
});

it('a standby without a free slot follows the new leader all the same', async () => {
  const alone = given.standbySql('n1', { walReceiver: null, slots: [] });
  const seen = given.replica({ postgres: given.running(alone) });
  expect((await play(seen, {})).done).toEqual(['slots', 'follow']);
  expect((await play(seen, { failing: 'slots' })).done).toEqual(['follow']);
  expect((await play(seen, { failing: 'follow' })).done).toEqual(['slots']);
});

it.each([
  ['in recovery', given.running(given.standbySql()), []],
  ['that says nothing', given.running(given.standbySql(), { sql: given.unknown('mute') }), []],
  ['that takes writes', given.running(given.primarySql()), [{ pid: 100, startTicks: 1 }]],
])(
  'a promotion is recorded as done on proof alone: of a server %s',
  async (_what, postgres, done) => {
    const seen = { ...winner(), postgres };
    const promotionAsked = { ...ASKED };
    expect((await play(seen, { promotionAsked, ticks: 2 })).promoted).toEqual(done);
  },
);

describe('a running primary whose key is on an earlier lease', () => {
  const found = (lease = given.ownLease('n1', { leaseId: 'new' })) => given.leader({ lease });

  it('has until the end of that lease to take it over, once', async () => {
    const { allowed, done } = await play(found(), { leaseMs: 25_000, ticks: 3 });
    expect(allowed).toEqual([24_000 - 50]);
    expect(done).toEqual([]);
  });

  it('has that time while the first login is still in progress', async () => {
    const postgres = given.running(given.primarySql(), { sql: given.unknown('login') });
    const { allowed } = await play({ ...found(), postgres }, { leaseMs: 25_000 });
    expect(allowed).toEqual([24_000 - 50]);
  });

  it('gets none from its own lease, in pause, or as a standby', async () => {
    const postgres = given.running(given.standbySql('n3'));
    for (const seen of [
      given.leader(),
      { ...found(), settings: given.settings({ paused: true }) },
      { ...found(), postgres },
    ])
      expect((await play(seen, { leaseMs: 25_000 })).allowed).toEqual([]);
  });

  it('gets none from another daemon of its name that has won the key', async () => {
    const elected = { name: 'n1', leaseId: 'lease-n1', modRevision: 5 };
    const seen = { ...found(), cluster: given.known(given.cluster({ elected })) };
    expect((await play(seen, { leaseMs: 25_000 })).allowed).toEqual([]);
    const own = { leaseMs: 25_000, recorded: 'lease-n1' };
    expect((await play(seen, own)).allowed).toEqual([24_000 - 50]);
    expect((await play(seen, { ...own, rebooted: true })).allowed).toEqual([]);
  });

  it('keeps that lease in its record until the key is on another', async () => {
    const before = { recorded: 'lease-n1', leaseMs: 25_000 };
    expect((await play(found(), before)).leases).toEqual([]);
    expect((await play(found(), { ...before, recorded: 'older' })).leases).toEqual(['new']);
    const unread = { ...found(), cluster: given.unknown('no endpoint answers') };
    expect((await play(unread, before)).leases).toEqual([]);
  });
});

describe('a loop in which every observation fails', () => {
  const broken = { broken: 20, ticks: 0 };

  it('is not healthy: its node does not keep the lease for ever (F2)', async () => {
    const postgres = given.stopped('in production');
    expect((await play(given.leader({ postgres }), broken)).healthyMs).toBe(0);
    expect((await play(given.leader({ postgres }), { ticks: 3 })).healthyMs).toBeGreaterThan(0);
  });

  it('stops no serving primary, because the other members may have the same bug', async () => {
    expect((await play(given.leader(), broken)).healthyMs).toBeGreaterThan(15_000);
  });
});

/** Counts the cycles during a promotion: immediately, and in the next 250 ms. */
async function looksWhilePromoted(leadership: object | null): Promise<readonly number[]> {
  const clock = new ManualClock();
  const counted: number[] = [];
  let looks = 0;
  const nothing = (): undefined => undefined;
  const { cluster, postgres, lease } = winner();
  const options = {
    clock,
    name: 'n2',
    sources: {
      clock,
      store: { read: async () => (cluster.known ? cluster.value : null) },
      postgres: { observe: async () => postgres },
    },
    lease: { leadership, facts: () => lease },
    fence: { limit: (facts: unknown) => facts, watchdog: { failure: null } },
    fencing: { handle: nothing },
    jobs: {
      state: { ...given.ended('promote', true), outcome: null },
      running: true,
      takeEnded: () => null,
    },
    requests: { waiting: null, scheduled: null },
    failsafe: { standing: null },
    status: {
      observedPostgres: nothing,
      observedCluster: nothing,
      decided: nothing,
      decisionChanged: nothing,
      postgres,
      snapshot: () => ({ postgres }),
    },
    publisher: { publish: nothing, announce: nothing },
    decisions: { append: () => undefined },
    nodeState: {
      node: { promotedHere: [], promotionAsked: null, leaseId: lease.leaseId },
    },
    memory: given.memory({ lastRole: 'replica' }),
    measures: new Measures(),
    settings: () => given.settings(),
    onSeen: async () => (++looks < 4 ? null : 'enough'),
    log: nothing,
  };
  const loop = new Loop(options as unknown as LoopOptions);
  const running = loop.run();
  const settle = async (): Promise<void> => {
    for (let turn = 0; turn < 20; turn += 1) await new Promise((resolve) => setImmediate(resolve));
  };
  await settle();
  loop.hint('changed: leader');
  await settle();
  counted.push(looks);
  clock.advance(250);
  await settle();
  counted.push(looks);
  while (looks < 4) {
    clock.advance(10_000);
    await settle();
  }
  await running;
  return counted;
}

it('a refused scheduled switchover is a warning, because no client waits for the answer', async () => {
  const failover = { leader: 'n1', candidate: 'n9', scheduledAt: null, modRevision: 99 };
  const leader = given.leader({
    cluster: given.known(given.cluster({ failover })),
    lease: given.leaderLease({ deadline: Number.MAX_SAFE_INTEGER }),
  });
  const { logged } = await play(leader, {});
  expect(logged).toContain('warning: request refused: there is no member n9 [hand-over.refused]');
});

it('a hint about the acquired key starts no cycle during the promotion (F4)', async () => {
  expect(await looksWhilePromoted({ leaseId: 'lease-n2', modRevision: 50 })).toEqual([1, 2]);
});

it('a hint after the key was lost starts a cycle', async () => {
  expect((await looksWhilePromoted(null))[0]).toBe(2);
});

it('keeps the lease on record that the leader key has under a former name of this member', async () => {
  expect((await play(given.replica(), { recorded: 'lease-n1' })).leases).toEqual([]);
});
