/** Caching, health checks and the member list over time, as n2 sees them. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { patroniBody } from '../../src/api/patroni.ts';
import { RealClock } from '../../src/base/clock.ts';
import type { PeerTls } from '../../src/base/net/http.ts';
import { Monitor, type MonitorOptions } from '../../src/monitor/monitor.ts';
import { fetchFailure, fetchReport, type Peer } from '../../src/monitor/peer-report.ts';
import type { MemberStatus } from '../../src/protocol/cluster-status.ts';
import { NOW, replica, view } from '../api/snapshots.ts';
import { NO_FAILOVERS, report, statistics } from './reports.ts';

vi.mock('../../src/monitor/peer-report.ts');

const clock = Object.assign(new RealClock(), { now: () => Date.now() });
const pass = vi.advanceTimersByTimeAsync;
const query = vi.fn<MonitorOptions['statistics']>();
const leaseRemaining = vi.fn<MonitorOptions['leaseRemaining']>();
let cluster = view();
let peers: Record<string, 'dead' | 'frozen'>;
let monitor: Monitor;

async function reach({ name }: Peer): Promise<null> {
  if (peers[name] === 'frozen') await clock.wait(2500);
  if (peers[name]) throw new Error('no answer');
  return null;
}

beforeEach(() => {
  vi.useFakeTimers({ now: NOW });
  vi.resetAllMocks();
  cluster = view();
  peers = {};
  query.mockResolvedValue({ known: true, value: statistics('n2') });
  vi.mocked(fetchFailure).mockImplementation(reach);
  vi.mocked(fetchReport).mockImplementation((peer) => reach(peer).then(() => report(peer.name)));
  monitor = new Monitor({
    clock,
    status: {
      snapshot: () =>
        replica({ now: clock.now(), clusterReadAt: clock.now(), cluster: { ...cluster } }),
      onChange: (listener) => {
        listener();
        const cycles = setInterval(listener, 10_000);
        return () => clearInterval(cycles);
      },
      clusterUnreadable: false,
      seenSince: NOW,
    },
    statistics: query,
    leaseRemaining,
    patroniBody,
    activity: () => ({ job: null, decisions: [] }),
    failovers: () => NO_FAILOVERS,
    tls: () => ({}) as PeerTls,
    onError: (error) => expect.unreachable(String(error)),
  });
  monitor.start();
});
afterEach(() => {
  monitor.close();
  vi.useRealTimers();
});

const member = async (name: string): Promise<MemberStatus | undefined> =>
  (await monitor.clusterStatus()).members.find((one) => one.name === name);

test('viewers, fresh requests and peers share the queries', async () => {
  const requests: Promise<unknown>[] = [];
  for (let ms = 0; ms < 4000; ms += 20) {
    requests.push(
      monitor.clusterStatus(),
      monitor.clusterStatus({ fresh: true }),
      monitor.nodeReport(),
    );
    await pass(20);
  }
  expect(query).toHaveBeenCalledTimes(5);
  expect(fetchReport).toHaveBeenCalledTimes(10);
  expect(leaseRemaining).not.toHaveBeenCalled();
  await Promise.all([...requests, pass(1000)]);
});

test('a fresh request and a new leader get past the cache', async () => {
  await monitor.clusterStatus();
  peers = { n3: 'dead' };
  const [cached, fresh] = await Promise.all([
    monitor.clusterStatus(),
    monitor.clusterStatus({ fresh: true }),
    pass(1000),
  ]);
  expect([cached.state, fresh.state]).toEqual(['healthy', 'degraded']);
  cluster = view({ leader: null });
  expect((await monitor.clusterStatus()).leader).toBeNull();
});

test('a member is unhealthy after three failures and healthy after one success', async () => {
  await monitor.clusterStatus();
  peers = { n3: 'dead' };
  for (const failureCount of [1, 2, 3]) {
    await pass(960);
    expect((await member('n3'))?.health).toMatchObject({ failureCount, healthy: failureCount < 3 });
  }
  peers = {};
  await pass(960);
  expect((await member('n3'))?.health).toMatchObject({ healthy: true, downSince: null });
  expect((await monitor.clusterStatus()).totals).toMatchObject({
    recoveries: 1,
    healthCheckFailures: 3,
  });
});

test.each(['dead', 'frozen'] as const)(
  'the first viewer learns of a %s peer without waiting',
  async (how) => {
    await pass(1000);
    peers = { n3: how };
    await pass(14_900);
    expect(query).not.toHaveBeenCalled();
    const downSince = new Date(NOW + (how === 'dead' ? 6000 : 8500)).toISOString();
    expect((await member('n3'))?.health).toMatchObject({ healthy: false, downSince });
  },
);

test.each([
  ['is renewed', true, 'failover.api-unreachable'],
  ['runs out', false, 'failover.member-down'],
])('a member that refuses requests while its lease %s', async (_name, isRenewed, id) => {
  const { ttlMs } = replica().settings;
  peers = { n3: 'dead' };
  leaseRemaining.mockImplementation(async () => ({
    leftMs: isRenewed ? ttlMs - 1000 : ttlMs - (clock.now() - NOW),
  }));
  await pass(5000);
  expect((await monitor.clusterStatus()).faults).toMatchObject([{ id, member: 'n3' }]);
});

test('a leader and an etcd that have just frozen delay only the first collection', async () => {
  peers = { n1: 'frozen' };
  leaseRemaining.mockReturnValue(new Promise(() => undefined));
  const [first] = await Promise.all([member('n1'), pass(1700)]);
  expect(first?.stale).toBe('its daemon has not answered yet');
  expect((await monitor.clusterStatus()).leader).toEqual({ name: 'n1', leaseLeftMs: null });
  expect(leaseRemaining).toHaveBeenCalledTimes(1);
});

test.each([
  ['login still in progress', true],
  ['no answer in 1000 ms', false],
])('a query that fails with "%s" leaves healthy %s at the next scrape', async (why, serving) => {
  query.mockResolvedValue({ known: false, why, serving });
  await monitor.clusterStatus();
  await pass(15_000);
  expect(await member('n2')).toMatchObject({
    stale: expect.stringContaining(why),
    health: { healthy: serving },
  });
});

test('an expected member stays listed without a key, and gets no login', async () => {
  peers = { n3: 'dead', n4: 'dead' };
  const members = ['n1', 'n3', 'n4'].map((name) => ({ name, host: name, port: 1, apiUrl: name }));
  const expected = { members, removed: [], modRevision: 1 };
  cluster = view({ members: view().members.slice(0, 2), expected });
  await pass(31 * 60_000);
  vi.mocked(fetchReport).mockClear();
  for (const name of ['n3', 'n4']) {
    expect(await member(name)).toMatchObject({ host: name, health: { healthy: false } });
    expect(fetchReport).toHaveBeenCalledWith(
      expect.objectContaining({ apiUrl: name, tenure: null }),
    );
  }
});

test('a member that is no longer expected leaves the list at once', async () => {
  const members = ['n1', 'n4'].map((name) => ({ name, host: name, port: 1, apiUrl: name }));
  cluster = view({ expected: { members, removed: [], modRevision: 1 } });
  expect(await member('n4')).toBeDefined();
  cluster = view({ expected: { members: members.slice(0, 1), removed: [], modRevision: 2 } });
  await pass(10_000);
  expect(await member('n4')).toBeUndefined();
});

test('a member that was never recorded is listed for member_slots_ttl', async () => {
  peers = { n3: 'dead' };
  cluster = view({ members: view().members.slice(0, 2) });
  await pass(29 * 60_000);
  expect((await member('n3'))?.health.healthy).toBe(false);
  await pass(2 * 60_000);
  expect(await member('n3')).toBeUndefined();
  monitor.close();
  expect(vi.getTimerCount()).toBe(0);
});

test('a member without a key stays listed, unless it was removed from the cluster', async () => {
  await monitor.clusterStatus();
  peers = { n3: 'dead' };
  cluster = { ...cluster, members: cluster.members.filter(({ name }) => name !== 'n3') };
  await pass(10_000);
  expect(await member('n3')).toBeDefined();
  cluster = { ...cluster, removedMembers: ['n3'] };
  await pass(10_000);
  expect(await member('n3')).toBeUndefined();
});

test('a drained member stays listed while its machine is off, and is no fault', async () => {
  peers = { n3: 'dead' };
  const members = cluster.members.filter(({ name }) => name !== 'n3');
  cluster = { ...cluster, members, drained: [{ name: 'n3', since: 'noon', etcd: [] }] };
  await pass(3_600_000);
  expect(await member('n3')).toMatchObject({ drained: { since: 'noon' }, server: null });
  expect(await monitor.clusterStatus()).toMatchObject({
    state: 'healthy',
    problems: ['n3 is drained'],
  });
});
