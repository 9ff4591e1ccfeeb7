/** What tenure-machine asks of etcd, PgBouncer and the kernel on an idle machine, and what it tells the daemon instead. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import type { Cluster, Snapshot } from '../../../src/machines/cluster.ts';
import { EtcdMonitor } from '../../../src/machines/etcd/monitor.ts';
import { sampleMembers } from '../../../src/machines/etcd/samples.ts';
import { MachineFacts } from '../../../src/machines/health/machine-facts.ts';
import { DEFAULT_PORTS, layoutOf } from '../../../src/machines/layout.ts';
import { PgBouncerPools } from '../../../src/machines/pgbouncer/pools.ts';
import { readTls, send } from '../../../src/machines/protocol.ts';
import { HealthReport } from '../../../src/machines/service/health-report.ts';
import { runningServices } from '../../../src/machines/service/running.ts';
import { type Machine, readMachine } from '../../../src/machines/settings.ts';
import { PoolerConnection } from '../../../src/postgres/sql/pooler-connection.ts';

vi.mock('../../../src/machines/etcd/samples.ts');
vi.mock('../../../src/machines/postgres/role-passwords.ts');
vi.mock('../../../src/machines/protocol.ts', { spy: true });
vi.mock('../../../src/machines/service/running.ts');
vi.mock('../../../src/machines/settings.ts', { spy: true });

const VOTERS = ['a', 'b', 'c'];
let machine: Machine;

beforeEach(() => {
  const layout = layoutOf(mkdtempSync(join(tmpdir(), 'idle-')));
  mkdirSync(layout.etc, { recursive: true });
  for (const file of [layout.machine, layout.pgbouncer]) writeFileSync(file, '');
  const own = { address: 'a', peers: VOTERS, cluster: {}, etcd3: { hosts: [] } };
  machine = { ...own, layout, ports: DEFAULT_PORTS } as unknown as Machine;
  vi.mocked(readMachine).mockResolvedValue(machine);
  vi.useFakeTimers();
  vi.spyOn(clock, 'now').mockImplementation(() => Date.now());
});
afterEach(() => {
  vi.useRealTimers();
  vi.resetAllMocks();
  rmSync(machine.layout.root, { recursive: true });
});

it.each([
  ['a', 'ab'],
  ['b', 'bc'],
  ['c', 'ac'],
  ['d', 'abc'],
])('the machine %s checks the hashes on %s, and all if they differ', async (address, asked) => {
  const sample = { clusterId: '1', revision: 1, laterRevision: 1, voters: VOTERS, digests: {} };
  const samples = ['b', 'a', 'c'].map((one) => ({ ...sample, id: one, address: one }));
  vi.mocked(sampleMembers).mockResolvedValue(samples as never);
  const latestDigest = vi.fn(async (_url: string) => 'same');
  const cluster = { machine: { ...machine, address }, etcd: { latestDigest }, etcdUrl: String };
  const monitor = new EtcdMonitor(() => undefined);
  const comparisonsAfter = async (ms: number): Promise<number> => {
    vi.advanceTimersByTime(ms);
    await monitor.compareIfDue(cluster as unknown as Cluster);
    return vi.mocked(sampleMembers).mock.calls.length;
  };
  expect([await comparisonsAfter(0), await comparisonsAfter(30_000)]).toEqual([1, 1]);
  expect(latestDigest.mock.calls.join('')).toBe(asked);
  latestDigest.mockResolvedValueOnce('other');
  expect(await comparisonsAfter(30_000)).toBe(2);
});

it('compares the members again when one has joined since the last comparison', async () => {
  const sample = { id: 'a', address: 'a', revision: 1, laterRevision: 1, voters: [], digests: {} };
  vi.mocked(sampleMembers).mockResolvedValue([sample] as never);
  const cluster = { machine, etcd: { latestDigest: async () => 'same' }, etcdUrl: String };
  const monitor = new EtcdMonitor(() => undefined);
  await monitor.compareIfDue(cluster as unknown as Cluster);
  monitor.memberCount = 2;
  vi.advanceTimersByTime(5000);
  await monitor.compareIfDue(cluster as unknown as Cluster);
  expect(sampleMembers).toHaveBeenCalledTimes(2);
});

it('reads the pools every other second, and every second while they have clients', async () => {
  const pool = { database: 'shop', user: 'web', cl_active: '0', cl_waiting: '0' };
  const servers = { sv_active: '0', sv_idle: '0', sv_used: '0', sv_tested: '0', sv_login: '0' };
  const catalog = { databases: [], transactions: {}, salts: {} };
  const query = vi.spyOn(PoolerConnection.prototype, 'query').mockImplementation(async (sql) => {
    if (sql === 'SHOW POOLS') return [{ ...pool, ...servers }];
    return sql.startsWith('SHOW') ? [] : [{ json: JSON.stringify(catalog) }];
  });
  let isOver = false;
  const pools = new PgBouncerPools(machine, {
    cluster: () => expect.unreachable(),
    log: () => undefined,
    attempt: (_duty, work) => work(),
    isFinished: () => isOver,
  });
  const config = { kind: 'valid', values: { tenure: { pools: { size: 5 } } } };
  await pools.follow({ view: { config }, registry: { machines: [{}] } } as unknown as Snapshot);
  const running = pools.run();
  const readsIn = async (ms: number): Promise<number> => {
    query.mockClear();
    await vi.advanceTimersByTimeAsync(ms);
    return query.mock.calls.filter(([sql]) => sql === 'SHOW POOLS').length;
  };
  expect(await readsIn(58_000)).toBe(30);
  pool.cl_active = '1';
  expect(await readsIn(2000)).toBe(1);
  expect(await readsIn(60_000)).toBe(60);
  isOver = true;
  await Promise.all([running, readsIn(1000)]);
});

it('examines the services once for daemons that ask together, and again after a failure', async () => {
  const [onChange, watched] = [() => undefined, () => ({})];
  const report = new HealthReport({ ...machine, witness: true }, onChange, watched, () => []);
  const read = () => report.read({} as Cluster, true);
  vi.mocked(runningServices).mockRejectedValueOnce(new Error('too many open files'));
  await expect(read()).rejects.toThrow('too many open files');
  const search = Promise.withResolvers<[]>();
  vi.mocked(runningServices).mockReturnValue(search.promise);
  const answers = VOTERS.map(read);
  await vi.waitFor(() => expect(runningServices).not.toHaveBeenCalledOnce());
  await vi.advanceTimersByTimeAsync(1000);
  search.resolve([]);
  await Promise.all(answers);
  expect(runningServices).toHaveBeenCalledTimes(2);
});

it.each([
  ['agrees', 'abc', 'abc'],
  ['has other members', 'ab', undefined],
  ['has a doubt', undefined, undefined],
  ['does not answer', null, undefined],
])("tells the daemon etcd's steady state if the third machine %s", async (_name, third, told) => {
  const machines = VOTERS.map((name) => ({ name, address: name, voter: true, learner: false }));
  const known = { quorum: true, machines, compared: [], problems: [] };
  vi.mocked(readTls).mockResolvedValue({} as never);
  vi.mocked(send).mockImplementation(async ({ host }) => {
    const steadyEtcd = host === 'c' ? third : 'abc';
    if (steadyEtcd === null) return { known: false, why: 'no answer' };
    const overview = { ...known, rotation: null, etcdFault: null, steadyEtcd };
    return { known: true, value: { services: [], overview } };
  });
  const facts = new MachineFacts(machine.layout);
  await facts.refresh();
  expect([facts.facts.services?.known, facts.steadyEtcd]).toEqual([true, told]);
});
