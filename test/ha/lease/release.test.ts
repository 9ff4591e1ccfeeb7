/** A release without a reply may free the key later, so there is no deadline until it is resolved (S1). */
import { beforeEach, expect, it } from 'vitest';
import { LeaseKeeper } from '../../../src/ha/lease/renewal.ts';
import { ClusterStore } from '../../../src/store/cluster.ts';
import { StoreUnavailable } from '../../../src/store/keyvalue.ts';
import { ManualClock } from '../../store/manual-clock.ts';
import { MemoryStore } from '../../store/memory.ts';
import type { MemoryClient } from '../../store/memory-client.ts';

const TTL_MS = 6000;
const LEADER = '/service/test/leader';
const MARKER = { leader: 'n1', floorLsn: 10, timeline: 1, candidate: null };

let clock: ManualClock;
let etcd: MemoryStore;
let client: MemoryClient;
let keeper: LeaseKeeper;
let missed: number;

async function pass(ms: number): Promise<void> {
  for (let gone = 0; gone < ms; gone += 50) {
    clock.advance(50);
    for (let turn = 0; turn < 8; turn += 1) await new Promise((resolve) => setImmediate(resolve));
  }
}

beforeEach(async () => {
  clock = new ManualClock();
  etcd = new MemoryStore(clock);
  missed = 0;
  client = etcd.client();
  const options = { namespace: 'service', scope: 'test', clock, retryTimeoutMs: 1000 };
  keeper = new LeaseKeeper({
    store: new ClusterStore(client, options),
    clock,
    name: 'n1',
    log: () => undefined,
    onChange: () => undefined,
    onDeadline: () => undefined,
    healthy: () => true,
    onMissed: () => {
      missed += 1;
    },
    onSettled: () => undefined,
    onMove: async () => undefined,
  });
  keeper.startRenewals(TTL_MS, 1000, null);
  await pass(50);
  const campaign = keeper.campaign(1, 0);
  await pass(100);
  expect((await campaign).won).toBe(true);
});

/** Resigns while etcd accepts requests but does not reply. */
async function unanswered(): Promise<void> {
  client.fault = (call) => (call === 'transact' ? 'late request' : 'refused connection');
  const resigning = keeper.resign(MARKER, null).then(
    () => 'answered',
    (error: unknown) => error,
  );
  await pass(2500);
  expect(await resigning).toBeInstanceOf(StoreUnavailable);
  expect(keeper.facts()).toMatchObject({ holdsLeaderKey: true, deadline: null });
}
const held = (): boolean => etcd.now().kvs.some(({ key }) => key === LEADER);

it('is proven again only on a revision that the release cannot match', async () => {
  await unanswered();
  client.fault = () => null;
  await pass(1000);
  expect(keeper.facts().deadline).toBeGreaterThan(clock.now());
  client.deliverLate();
  await pass(1000);
  expect(held()).toBe(true);
  expect(keeper.facts().deadline).toBeGreaterThan(clock.now());
});

it('is lost when the release comes first', async () => {
  await unanswered();
  client.deliverLate();
  client.fault = () => null;
  await pass(1000);
  expect(held()).toBe(false);
  expect(keeper.facts()).toMatchObject({ holdsLeaderKey: false, deadline: null });
});

it('is unchanged when etcd has certainly not carried out the release', async () => {
  client.fault = (call) => (call === 'transact' ? 'refused connection' : null);
  const before = keeper.facts().deadline;
  await expect(keeper.resign(MARKER, null)).rejects.toThrow(StoreUnavailable);
  expect(keeper.facts().deadline).toBe(before);
});

it('starts no failsafe round while the key may already be free', async () => {
  await unanswered();
  missed = 0;
  await pass(3000);
  expect(keeper.facts()).toMatchObject({ holdsLeaderKey: true, deadline: null });
  expect(missed).toBe(0);
});

it('is released by the next try, though the key was moved meanwhile', async () => {
  await unanswered();
  client.fault = () => null;
  client.latencyMs = 50;
  keeper.renewNow();
  await pass(50);
  const again = keeper.resign(MARKER, null);
  await pass(1000);
  expect(await again).toBe(true);
  client.deliverLate();
  expect(held()).toBe(false);
  expect(keeper.facts()).toMatchObject({ holdsLeaderKey: false, deadline: null });
});

it('a renewal proven after the deadline is counted, because the key may be from a backup', async () => {
  await pass(2 * TTL_MS);
  expect(keeper.facts().revivals).toBe(0);
  const backup = etcd.save();
  client.fault = () => 'lost request';
  await pass(2 * TTL_MS);
  etcd.restore(backup);
  client.fault = () => null;
  await pass(2 * TTL_MS);
  expect(keeper.facts()).toMatchObject({ holdsLeaderKey: true, revivals: 1 });
});
