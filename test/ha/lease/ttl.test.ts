/** Rule S1 while ttl changes: PostgreSQL never outlives the lease that the leader key may be on. */
import { beforeEach, describe, expect, it } from 'vitest';
import { type FormerKey, LeaseKeeper } from '../../../src/ha/lease/renewal.ts';
import { ClusterStore } from '../../../src/store/cluster.ts';
import { StoreRefused, StoreUnavailable } from '../../../src/store/keyvalue.ts';
import { ManualClock } from '../../store/manual-clock.ts';
import { MemoryStore } from '../../store/memory.ts';
import type { Fault, MemoryClient } from '../../store/memory-client.ts';

const LEADER = '/service/test/leader';

let clock: ManualClock;
let etcd: MemoryStore;
let client: MemoryClient;
let told: number[];
let moves: unknown[][];
let diskMs: number;

async function pass(ms: number): Promise<void> {
  for (let gone = 0; gone < ms; gone += 50) {
    clock.advance(50);
    for (let turn = 0; turn < 8; turn += 1) await new Promise((resolve) => setImmediate(resolve));
  }
}

async function begun(ttlMs: number, graceUntil: number | null): Promise<LeaseKeeper> {
  const options = { namespace: 'service', scope: 'test', clock, retryTimeoutMs: 1000 };
  const keeper = new LeaseKeeper({
    store: new ClusterStore(client, options),
    clock,
    name: 'n1',
    log: () => undefined,
    onChange: () => undefined,
    onDeadline: (deadline) => told.push(deadline),
    healthy: () => true,
    onMissed: () => undefined,
    onSettled: () => undefined,
    onMove: async (from, to) => {
      if (diskMs > 0) await clock.wait(diskMs);
      moves.push([leaderKey()?.leaseId, from, to]);
    },
  });
  keeper.startRenewals(ttlMs, 1000, graceUntil);
  await pass(50);
  return keeper;
}

const leaderKey = () => etcd.now().kvs.find(({ key }) => key === LEADER);

/** PostgreSQL stops at the fence's latest deadline, so the key must exist until then. */
async function expectStoppedFirst(keeper: LeaseKeeper): Promise<void> {
  for (let step = 0; leaderKey() !== undefined && step < 800; step += 1) await pass(50);
  expect(leaderKey()).toBeUndefined();
  expect(told.at(-1)).toBe(keeper.facts().deadline);
  expect(told.at(-1)).toBeLessThan(clock.now());
}

beforeEach(() => {
  clock = new ManualClock();
  etcd = new MemoryStore(clock);
  client = etcd.client();
  told = [];
  moves = [];
  diskMs = 0;
});

describe('a ttl that is lowered from 30 s to 5 s', () => {
  let keeper: LeaseKeeper;
  beforeEach(async () => {
    keeper = await begun(30_000, null);
    const campaign = keeper.campaign(1, 0);
    await pass(100);
    expect((await campaign).won).toBe(true);
    await pass(3000);
  });

  it('records both leases before the move, as the next run may find the key on either', async () => {
    diskMs = 300;
    const before = keeper.facts().leaseId;
    const change = keeper.configure(5000, 1000);
    await pass(500);
    await change;
    expect(moves).toEqual([[before, before, keeper.facts().leaseId]]);
    expect(leaderKey()?.leaseId).toBe(keeper.facts().leaseId);
  });

  /** etcd is unreachable from the move on; `fault` is what happens to the move itself. */
  it.each<{ moved: string; fault: Fault | null }>([
    { moved: 'and is heard of', fault: null },
    { moved: 'and is not heard of', fault: 'lost answer' },
    { moved: 'after all, when nobody waits for it', fault: 'late request' },
  ])('stops a primary in time whose key moves $moved', async ({ fault }) => {
    let gone = false;
    client.fault = (call) => {
      if (gone) return 'refused connection';
      gone = call === 'transact';
      return gone ? fault : null;
    };
    const change = keeper.configure(5000, 1000).catch((error: unknown) => error);
    await pass(1000);
    client.deliverLate();
    await expectStoppedFirst(keeper);
    await change;
  });

  it('stops it in time although renewals of the old lease are proven before the move arrives', async () => {
    const transact = client.transact.bind(client);
    client.transact = (compare, effects, ...rest) => {
      const moves = effects.some((one) => 'put' in one && one.put === LEADER);
      client.fault = () => (moves ? 'late request' : null);
      return transact(compare, effects, ...rest);
    };
    const change = keeper.configure(5000, 1000).catch((error: unknown) => error);
    await pass(8000);
    expect(told.at(-1)).toBeGreaterThan(clock.now() + 1000);
    client.deliverLate();
    client.transact = transact;
    client.fault = () => 'refused connection';
    await expectStoppedFirst(keeper);
    await change;
  });

  it('keeps the primary running while etcd accepts no writes', async () => {
    const transact = client.transact.bind(client);
    client.transact = (compare, effects, ...rest) =>
      effects.some((one) => 'put' in one)
        ? Promise.reject(new StoreRefused('RESOURCE_EXHAUSTED', 'no space'))
        : transact(compare, effects, ...rest);
    const change = keeper.configure(5000, 1000).catch((error: unknown) => error);
    for (let step = 0; step < 40; step += 1) {
      await pass(500);
      expect(told.at(-1)).toBeGreaterThan(clock.now() + 1000);
    }
    expect(await change).toBeInstanceOf(StoreRefused);
    client.transact = transact;
    await expectMoved();
  });

  it.each([false, true])(
    'keeps it running while etcd handles writes too late (carried out: %s)',
    async (taken) => {
      const transact = client.transact.bind(client);
      client.transact = async (compare, effects, ...rest) => {
        if (!effects.some((one) => 'put' in one)) return transact(compare, effects, ...rest);
        await clock.wait(2000);
        if (taken) await transact(compare, effects, ...rest);
        throw new StoreUnavailable('no answer', true);
      };
      let over = false;
      const repeated = (async () => {
        while (!over) {
          await keeper.configure(5000, 2000).catch(() => undefined);
          await clock.wait(250);
        }
      })();
      for (let step = 0; step < 60; step += 1) {
        await pass(500);
        expect(told.at(-1)).toBeGreaterThan(clock.now() + 1000);
      }
      client.transact = transact;
      over = true;
      await pass(3000);
      await repeated;
      await expectMoved();
    },
  );

  it('keeps a primary in failsafe mode running when etcd returns', async () => {
    client.fault = () => {
      if ((told.at(-1) ?? 0) > clock.now() + 5000) return null;
      client.fault = () => 'refused connection';
      return 'lost request';
    };
    const change = keeper.configure(5000, 1000).catch((error: unknown) => error);
    for (let second = 0; second < 9; second += 1) {
      await pass(1000);
      if (keeper.leadership !== null) keeper.extendByFailsafe(clock.now(), keeper.leadership, 5000);
    }
    expect(await change).toBeInstanceOf(StoreUnavailable);
    client.fault = () => null;
    const before = told.length;
    await pass(1000);
    expect(told.length).toBeGreaterThan(before);
    for (const deadline of told.slice(before)) expect(deadline).toBeGreaterThan(clock.now() + 1000);
    await expectMoved();
  });

  it('moves the key once when a reload overlaps the change', async () => {
    client.latencyMs = 50;
    const changes = [keeper.configure(5000, 1000), keeper.configure(5000, 1000)];
    await pass(3000);
    await Promise.all(changes);
    await expectMoved();
  });

  /** The loop repeats what has failed. */
  async function expectMoved(): Promise<void> {
    const change = keeper.configure(5000, 1000);
    await pass(1000);
    await change;
    expect(keeper.facts()).toMatchObject({ holdsLeaderKey: true, leaseId: leaderKey()?.leaseId });
    expect(keeper.ttlMs).toBe(5000);
    expect(etcd.ttlOf(leaderKey()?.leaseId ?? '')).toBe(5);
  }
});

it('keeps the lease of a non-leader when ttl is lowered', async () => {
  const keeper = await begun(30_000, null);
  const change = keeper.configure(5000, 1000);
  await pass(100);
  await change;
  for (let second = 0; second < 12; second += 1) {
    await pass(1000);
    expect(etcd.ttlOf(keeper.facts().leaseId ?? '')).toBe(5);
  }
});

it("stops a primary in time whose key moves from a previous run's lease of 30 s to one of 5 s", async () => {
  const timeoutMs = 100;
  await client.grant('4711', 30, { timeoutMs });
  await client.transact([], [{ put: LEADER, value: 'n1', leaseId: '4711' }], [], { timeoutMs });
  const keeper = await begun(5000, clock.now() + 29_000);
  const { modRevision } = leaderKey() ?? { modRevision: 0 };
  const transact = client.transact.bind(client);
  client.transact = (compare, effects, ...rest) => {
    if (effects.some((one) => 'put' in one))
      client.fault = () => {
        client.fault = () => 'refused connection';
        return 'lost answer';
      };
    return transact(compare, effects, ...rest);
  };
  const taken = keeper
    .moveLeaderKey({ leaseId: null, modRevision })
    .catch((error: unknown) => error);
  await expectStoppedFirst(keeper);
  expect(await taken).toBeInstanceOf(Error);
  expect(keeper.facts().holdsLeaderKey).toBe(false);
});

describe('a restarted daemon that moves the leader key to its lease', () => {
  async function moved(graceMs: number, afterMs: number) {
    const first = await begun(30_000, null);
    await Promise.all([first.campaign(1, 0), pass(100)]);
    const second = await begun(30_000, clock.now() + graceMs);
    void second.moveLeaderKey(leaderKey() as FormerKey);
    await pass(afterMs);
    expect(leaderKey()?.leaseId).toBe(second.facts().leaseId);
    return [first, second].map((keeper) => keeper.facts().leaseId);
  }

  it('records that lease first, so that it can be killed at any moment', async () => {
    diskMs = 300;
    const [from, to] = await moved(20_000, 500);
    expect(moves).toEqual([[from, from, to]]);
  });

  it.each([
    [20_000, 1200],
    [800, 400],
  ])('with %i ms left, is not held up beyond %i ms by a hung disk', async (graceMs, afterMs) => {
    diskMs = 60_000;
    await moved(graceMs, afterMs);
  });
});
