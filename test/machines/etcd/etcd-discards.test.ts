/** When a machine gives up etcd's data. The other members' answers are made up. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { Cluster, Snapshot } from '../../../src/machines/cluster.ts';
import type { Sample } from '../../../src/machines/etcd/comparison.ts';
import { describeFault } from '../../../src/machines/etcd/data-directory.ts';
import { EtcdMonitor } from '../../../src/machines/etcd/monitor.ts';
import { removeFaultyMember } from '../../../src/machines/etcd/own-member.ts';
import { prepareEtcd } from '../../../src/machines/etcd/prepare.ts';
import { type Layout, layoutOf } from '../../../src/machines/layout.ts';

const world = vi.hoisted(() => ({ machine: {}, samples: [] as unknown[], mounted: false }));
vi.mock('../../../src/machines/system/folders.ts', () => ({ isMountPoint: () => world.mounted }));
vi.mock('../../../src/machines/system/processes.ts', async (original) => ({
  ...(await original<object>()),
  processesOf: () => [{ pid: 0 }],
}));
vi.mock('../../../src/machines/etcd/samples.ts', () => ({
  sampleMembers: async () => world.samples,
}));
vi.mock('../../../src/machines/settings.ts', async (original) => ({
  ...(await original<object>()),
  readMachine: async () => world.machine,
}));
vi.mock('../../../src/machines/cluster.ts', async (original) => ({
  ...(await original<object>()),
  withCluster: (_layout: unknown, use: () => unknown) => use(),
}));
vi.mock('../../../src/machines/protocol.ts', () => ({ introduce: async () => true }));
vi.mock('../../../src/machines/recovery/left-out.ts', () => ({ findExclusion: async () => null }));
vi.mock('../../../src/machines/etcd/isolated-run.ts', () => ({ createData: async () => {} }));

const VOTERS = ['db1', 'db2', 'db3'];
const NO_QUORUM = { laterRevision: null };
const sample = (address: string, more: Partial<Sample> = {}): Sample => ({
  ...{ address, id: address, clusterId: '1', learner: false, voters: VOTERS },
  ...{ index: 9, revision: 9, laterRevision: 9, digests: { 9: 'same' }, ...more },
});

let layout: Layout;
beforeEach(() => {
  layout = layoutOf(mkdtempSync(join(tmpdir(), 'tenure-etcd-discards-')));
  for (const folder of [dirname(layout.etcd), join(layout.etcdData, 'first')])
    mkdirSync(folder, { recursive: true });
  writeFileSync(layout.etcd, 'name: db1\n');
  writeFileSync(layout.machine, 'name: db1\n');
  const ports = { etcdPeer: 1, etcdClient: 2 };
  world.machine = { layout, address: 'db1', peers: ['db2', 'db3'], ports, cluster: {} };
});
afterEach(() => rmSync(layout.root, { recursive: true }));

it('deletes a request to found etcd, and keeps the data, if a peer has a quorum', async () => {
  const request = async (peer: Sample): Promise<boolean> => {
    writeFileSync(layout.foundEtcd, '');
    world.samples = [peer];
    const mayStart = await prepareEtcd(layout, () => {});
    expect(existsSync(layout.foundEtcd)).toBe(false);
    return mayStart;
  };
  expect(await request(sample('db2'))).toBe(false);
  expect(readdirSync(layout.etcdData)).toEqual(['first']);
  expect(await request(sample('db2', NO_QUORUM))).toBe(true);
  expect(readdirSync(layout.etcdData)).toEqual([expect.stringMatching(/^first\.aside-/)]);
});

it.each<[string, Sample[], number[]]>([
  ['its member does not answer', [sample('db2'), sample('db3')], []],
  ['its member has no quorum', [sample('db1', NO_QUORUM)], []],
  [
    'a member is contradicted',
    [sample('db1'), sample('db2'), sample('db3', { digests: { 9: 'other' } })],
    [],
  ],
  ['all agree, except beyond the newest five', VOTERS.map((one) => sample(one)), [1, 2]],
])('keeps the data that were set aside if %s', async (_case, samples, deleted) => {
  const days = [1, 2, 3, 4, 5, 6, 7];
  const aside = (day: number): string => join(layout.etcdData, `first.aside-2026010${day}`);
  for (const day of days) mkdirSync(aside(day));
  world.samples = samples;
  await new EtcdMonitor(() => {}).compareIfDue({ machine: world.machine } as Cluster);
  expect(days.filter((day) => !existsSync(aside(day)))).toEqual(deleted);
});

it('neither founds etcd nor replaces a member while its own disk is not mounted', async () => {
  world.samples = [];
  world.mounted = true;
  await prepareEtcd(layout, () => {});
  world.mounted = false;
  expect(await describeFault(layout)).toContain('is not mounted');

  writeFileSync(layout.etcd, 'name: db1\ninitial-cluster: db1\n');
  const remove = vi.fn();
  const cluster = { machine: world.machine, etcd: { remove }, etcdUrl: String };
  const snapshot = { members: [{ address: 'db1', name: 'db1' }], voters: VOTERS };
  const replace = (): Promise<void> =>
    removeFaultyMember(cluster as unknown as Cluster, snapshot as unknown as Snapshot, () => {});
  await replace();
  expect(remove).not.toHaveBeenCalled();

  writeFileSync(layout.foundEtcd, '');
  const lines: string[] = [];
  const founding = prepareEtcd(layout, (line) => lines.push(line));
  await expect.poll(() => lines).toEqual([expect.stringContaining('member waits')]);
  expect(readdirSync(layout.etcdData)).toEqual(['first']);
  rmSync(layout.etcdDisk);
  expect(await founding).toBe(true);
  await replace();
  expect(remove).toHaveBeenCalledOnce();
});
