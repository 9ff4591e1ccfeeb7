/** Who counts as a better candidate than the member that was promoted. */
import { describe, expect, it } from 'vitest';
import { keysOf } from '../../../src/store/codec/keys.ts';
import type { Operation } from '../../../src/store/keyvalue.ts';
import { ManualClock } from '../../store/manual-clock.ts';
import { MemoryStore } from '../../store/memory.ts';
import { Losses } from '../checks/losses.ts';
import { SynchronousPromises } from '../checks/synchronous.ts';
import type { SimNode } from '../node.ts';
import { Wal } from '../postgres/wal.ts';
import { Requests } from '../requests.ts';
import type { Modes } from '../schedule.ts';
import { StoreTruth } from '../store-truth.ts';
import type { World } from '../world.ts';

const NOW = 100_000;

const worldWhere = (connected: boolean): World =>
  ({
    scheduler: { now: NOW },
    weather: { lossRate: 0, slowMs: 0 },
    network: { connectedFor: () => connected },
    witness: { note: () => {} },
  }) as unknown as World;

/**
 * n1 is elected; n2 streams the last write before or after n1 has asked for its position.
 * @param planned n3 has handed over to n2, and ended with that write; `silent`: it did not say where
 */
function elect(
  streams: 'before' | 'after',
  planned?: { chosen: boolean; silent?: { unshared: boolean } },
  memberSince: ReadonlyMap<string, number> = new Map(),
): readonly string[] {
  const wal = new Wal();
  const before = wal.append(1, 100, 1, 1000);
  const nodes = ['n1', 'n2'].map((name) => ({
    ...{ name, up: true, tags: {} },
    server: {
      state: 'standby',
      stopping: null,
      since: 0,
      wentOnAt: 0,
      replication: { advance: () => {} },
      logins: { troubled: false },
    },
    disk: { wal: wal.copy(), hangs: null, full: false, roomSince: 0 },
    patroni: null,
    daemon: { process: { runs: true, startedAt: 0, resumedAt: 0 } },
  })) as unknown as readonly [SimNode, SimNode];
  const last = wal.append(1, 100, 2, 2000);
  const truth = {
    vacancy: {
      ...{ by: 'n3', floor: null },
      ...(planned && { floor: { record: last }, candidate: 'n2' }),
      ...(planned?.silent && { floor: null, end: { record: last, ...planned.silent } }),
    },
    ...planned,
    since: NOW,
    memberSince,
    failsafe: [],
    config: {},
    isMember: () => true,
    requests: new Requests(),
  };
  const world = worldWhere(true);
  const found: string[] = [];
  const violate = (kind: string): number => found.push(kind);
  const losses = new Losses(world, nodes, truth as unknown as StoreTruth, violate, true);
  losses.acknowledged(last, true);
  const stream = (): number => nodes[1].disk.wal.records.push(last);
  if (streams === 'before') stream();
  losses.asked('n1');
  if (streams === 'after') stream();
  losses.elected('n1');
  losses.promoted(nodes[0], before);
  return found;
}

const { leader, handover, failover } = keysOf('service', 'demo');

const HANDED_OVER = [
  { put: leader, value: 'n1' },
  { put: handover, value: JSON.stringify({ leader: 'n1', floor_lsn: 100, candidate: 'n2' }) },
  { delete: leader },
];

async function truthAfter(...operations: readonly Operation[]): Promise<StoreTruth> {
  const store = new MemoryStore(new ManualClock());
  const world = { store, scheduler: { now: NOW }, witness: { note() {} }, machine: () => null };
  const truth = new StoreTruth(world as unknown as World);
  for (const operation of operations) {
    store.transact([], [operation], []);
    // Those who watch are told in a moment.
    await Promise.resolve();
  }
  return truth;
}

/** n1 hands over to n2, and `request` stands in the store when `next` takes the key. */
async function chosen(next: string, request: object): Promise<boolean> {
  const asked = { put: failover, value: JSON.stringify(request) };
  return (await truthAfter(...HANDED_OVER, asked, { put: leader, value: next })).chosen;
}

it('a marker that a Patroni of the same name has left where it was is no hand-over of its own', async () => {
  expect((await truthAfter(...HANDED_OVER)).vacancy).toMatchObject({ candidate: 'n2' });
  const later = await truthAfter(...HANDED_OVER, { put: leader, value: 'n1' }, { delete: leader });
  expect(later.vacancy).toMatchObject({ by: 'n1', floor: null, end: null, candidate: null });
});

describe('an operator takes losses upon himself', () => {
  it.each([
    ['who names another member than the hand-over', true, 'n3', { member: 'n3' }],
    ['not for a third one', false, 'n3', { member: 'n4' }],
    ['not by asking for the hand-over', false, 'n2', { member: 'n2' }],
    ['not by a switchover', false, 'n3', { leader: 'n1', member: 'n3' }],
  ])('%s: %j', async (_what, takesThem, next, request) => {
    expect(await chosen(next, request)).toBe(takesThem);
  });

  it('also where a living member has the end of a hand-over, which nobody else may leave out', () => {
    expect(elect('before', { chosen: true })).toEqual([]);
    expect(elect('before', { chosen: false })).toEqual(['hand-over lost']);
  });

  it.each([true, false])('and whoever hands over need not say so: %s', (unshared) => {
    expect(elect('before', { chosen: false, silent: { unshared } })).toEqual(['hand-over lost']);
    expect(elect('before', { chosen: true, silent: { unshared } })).toEqual([]);
  });
});

describe('a member that has more than the next leader', () => {
  it('is the better candidate if it had that when it was asked', () => {
    expect(elect('before')).toEqual(['better candidate']);
    const came = (n1: number): ReadonlyMap<string, number> =>
      new Map(Object.entries({ n1, n2: NOW + 1 }));
    // Its own key came only then; nobody is known after an outage of the store, which takes all keys away.
    expect(elect('before', undefined, came(0))).toEqual([]);
    expect(elect('before', undefined, came(NOW - 100))).toEqual(['better candidate']);
  });

  it('is none if it came by it afterwards, from a former leader that is back', () => {
    expect(elect('after')).toEqual([]);
  });
});

/** n2 led and had a write confirmed; then the store was replaced, and n1 is elected without it. */
function forgotten(change: { connected?: boolean; member?: boolean }): readonly string[] {
  const { connected = true, member = true } = change;
  const wal = new Wal();
  wal.append(1, 100, 1, 1000);
  const nodes = ['n1', 'n2'].map((name) => ({
    ...{ name, up: true },
    server: { commits: { names: 'n1' }, replication: { advance: () => {} } },
    disk: { wal: wal.copy(), broken: null },
    patroni: null,
    daemon: { process: { runs: true, startedAt: 0, resumedAt: 0 } },
  })) as unknown as readonly [SimNode, SimNode];
  const last = wal.append(1, 100, 2, 2000);
  nodes[1].disk.wal.records.push(last);
  const truth = {
    ...{ replaced: true, sync: { leader: 'n2', standbys: [], quorum: 0 }, isMember: () => member },
    onSync: (_before: null): void => undefined,
  };
  const world = worldWhere(connected);
  const found: string[] = [];
  const modes = { synchronous: 'on', strict: false } as Modes;
  const violate = (kind: string): number => found.push(kind);
  const seen = truth as unknown as StoreTruth;
  const promises = new SynchronousPromises(modes, nodes, seen, world, violate);
  promises.acknowledged(nodes[1], last);
  truth.sync = { leader: 'n1', standbys: [], quorum: 0 };
  truth.onSync(null);
  return found;
}

describe('a promise that a replaced store has forgotten', () => {
  it('holds where somebody who could be asked has the writes', () => {
    expect(forgotten({})).toEqual(['sync promise']);
  });

  it.each([{ connected: false }, { member: false }])('is lost otherwise: %j', (change) => {
    expect(forgotten(change)).toEqual([]);
  });
});
