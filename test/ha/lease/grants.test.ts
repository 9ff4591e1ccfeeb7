/** A renewal and a campaign request a lease concurrently. */
import { expect, it } from 'vitest';
import { LeaseKeeper } from '../../../src/ha/lease/renewal.ts';
import { ClusterStore } from '../../../src/store/cluster.ts';
import { ManualClock } from '../../store/manual-clock.ts';
import { MemoryStore } from '../../store/memory.ts';

function scene() {
  const clock = new ManualClock();
  const etcd = new MemoryStore(clock);
  const client = etcd.client();
  const options = { namespace: 'service', scope: 'test', clock, retryTimeoutMs: 1000 };
  const keeper = new LeaseKeeper({
    store: new ClusterStore(client, options),
    clock,
    name: 'n1',
    log: () => undefined,
    onChange: () => undefined,
    onDeadline: () => undefined,
    healthy: () => true,
    onMissed: () => undefined,
    onSettled: () => undefined,
    onMove: async () => undefined,
  });
  const pass = async (ms: number): Promise<void> => {
    for (let gone = 0; gone < ms; gone += 10) {
      clock.advance(10);
      for (let turn = 0; turn < 8; turn += 1) await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { etcd, client, keeper, pass };
}

it('a lease that is granted late does not replace the one that holds the key', async () => {
  const { client, keeper, pass } = scene();
  keeper.startRenewals(3000, 1000, null);
  await pass(50);
  client.fault = (call) => (call === 'keepAlive' ? 'refused connection' : null);
  await pass(6000);
  client.latencyMs = 50;
  const campaign = keeper.campaign(1, 0);
  for (let turn = 0; turn < 200 && keeper.facts().leaseId !== null; turn += 1) await pass(10);
  expect(keeper.facts().leaseId).toBeNull();
  client.fault = () => null;
  client.latencyMs = 400;
  keeper.renewNow();
  await pass(10);
  client.latencyMs = 50;
  await pass(2000);
  const result = await campaign;
  expect(result.won).toBe(true);
  expect(keeper.facts().leaseId).toBe(result.won ? result.leadership.leaseId : '');
  await keeper.stopRenewals();
});

it.each([0, 50, 100, 150, 200, 250, 300, 350, 400])(
  'a new ttl %i ms after the leader key was asked for does not part it from its lease',
  async (afterMs) => {
    const { etcd, client, keeper, pass } = scene();
    keeper.startRenewals(3000, 1000, null);
    await pass(50);
    client.latencyMs = 50;
    const campaign = keeper.campaign(1, 0);
    await pass(afterMs);
    const change = keeper.configure(6000, 1000).catch(() => undefined);
    await pass(1000);
    await change;
    const repeated = keeper.configure(6000, 1000);
    await pass(1000);
    await repeated;
    expect((await campaign).won).toBe(true);
    const leader = etcd.now().kvs.find(({ key }) => key.endsWith('/leader'));
    const leaseId = leader?.leaseId ?? '';
    expect(keeper.facts()).toMatchObject({ holdsLeaderKey: true, leaseId });
    expect(etcd.ttlOf(leaseId)).toBe(6);
    await keeper.stopRenewals();
  },
);
