/** Three voters, one of which has bad data. The cluster is founded as earlier releases did. Each test builds on the previous one. */
import {
  appendFileSync,
  closeSync,
  cpSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { isReachable } from '../../../src/base/net/accepts.ts';
import { Cluster } from '../../../src/machines/cluster.ts';
import { INITIAL_SETTINGS } from '../../../src/machines/daemon/config.ts';
import { editYaml, readMachine } from '../../../src/machines/settings.ts';
import { typeOn, untilFound } from '../../health/repairs.ts';
import { Lab, type LabProcess, SCALED_TIME, SteadyWriter } from '../../support/lab/index.ts';
import { found, INIT, PORTS, siteIn, type TestMachine } from '../site.ts';
import {
  dataDirOf,
  doctorErrors,
  etcdctl,
  etcdSettings,
  hasVoters,
  logs,
  PATIENTLY,
  setAsideOn,
  valueOn,
} from './etcd-site.ts';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

let lab: Lab;
let [db1, db2, witness] = [] as unknown as [TestMachine, TestMachine, TestMachine];

const VALUE = 'an-intact-value';

function writeEarlierSettings(): Promise<boolean> {
  return editYaml(db1.layout.etcd, {
    'initial-cluster-token': 'tenure-shop',
    'initial-cluster-state': 'new',
    'initial-cluster': `db1=https://${db1.address}:${PORTS.etcdPeer}`,
  });
}

/** Starts etcd as the launcher of earlier releases did. */
async function startUnchecked(machine: TestMachine): Promise<LabProcess> {
  const { etcd, root } = machine.layout;
  const running = await lab.spawn(['etcd', '--config-file', etcd], {
    name: 'unchecked',
    cwd: root,
  });
  await vi.waitFor(() => valueOn(machine, 'none'), PATIENTLY);
  return running;
}

async function isReplaced(machine: TestMachine, former: string): Promise<void> {
  await expect.poll(() => dataDirOf(machine), PATIENTLY).not.toBe(former);
  await hasVoters(machine, 3);
  expect(await valueOn(machine, 'marker')).toBe(VALUE);
}

function changeValue(dataDir: string): void {
  const db = join(dataDir, 'member/snap/db');
  writeFileSync(db, readFileSync(db, 'latin1').replaceAll(VALUE, VALUE.toUpperCase()), 'latin1');
}

beforeAll(async () => {
  lab = Lab.open();
  const machine = siteIn(lab, SCALED_TIME);
  [db1, db2, witness] = [machine('db1'), machine('db2'), machine('witness')];
  await db1.run(...INIT, ...db1.identity);
  rmSync(join(db1.layout.etc, 'found-etcd'), { force: true });
  await writeEarlierSettings();
  appendFileSync(db1.layout.etcd, '# An edit of the operator\nmax-wals: 7\n');
  const first = await startUnchecked(db1);
  await etcdctl(db1, 'put', 'marker', VALUE);
  process.kill(first.pid);
  await first.exited;
  await found([db1, db2, witness]);
});
afterAll(() => lab.close());

it('replaces a member whose data are damaged while it runs, which no key shows', async () => {
  const former = dataDirOf(witness);
  const db = join(former, 'member/snap/db');
  await expect.poll(() => readFileSync(db).includes(VALUE), PATIENTLY).toBe(true);
  const [content, file] = [readFileSync(db, 'latin1'), openSync(db, 'r+')];
  for (const { index } of content.matchAll(new RegExp(VALUE, 'g'))) writeSync(file, 'X', index);
  closeSync(file);
  await logs(witness, /stopped etcd: .* differ from those on/);
  await expect.poll(() => dataDirOf(witness), PATIENTLY).not.toBe(former);
  await hasVoters(witness, 3);
});

it('founds no second cluster with the file of an earlier release, also without tenure-machine', async () => {
  await db1.stop('serve-machine', 'tenure-etcd');
  await writeEarlierSettings();
  await editYaml(db1.layout.etcd, { 'force-new-cluster': true });
  rmSync(db1.layout.etcdData, { recursive: true });
  await db1.start('tenure-etcd');
  const serves = () => isReachable(db1.address, PORTS.etcdClient);
  await expect
    .poll(async () => (await serves()) || /are missing/.test(db1.logs()), PATIENTLY)
    .toBe(true);
  expect(await serves()).toBe(false);
  expect(etcdSettings(db1)['initial-cluster-state']).toBe('existing');
  expect(etcdSettings(db1)).not.toHaveProperty('force-new-cluster');
  expect(readFileSync(db1.layout.etcd, 'utf8')).toContain('# An edit of the operator\nmax-wals: 7');
  expect(await doctorErrors(db1)).toContain('etcd.data-lost: On db1');
});

it('replaces a second cluster that an earlier release has founded, whose machine knows no other', async () => {
  await db1.powerOff();
  await Promise.all([db2.stop('serve-machine'), witness.stop('serve-machine')]);
  const former = dataDirOf(db1);
  await writeEarlierSettings();
  const listen = (port: number) =>
    editYaml(db1.layout.etcd, { 'listen-peer-urls': `https://${db1.address}:${port}` });
  // On another port it is cut off from its peers.
  await listen(PORTS.etcdPeer + 1);
  const second = await startUnchecked(db1);
  await etcdctl(db1, 'put', 'marker', 'second');
  await expect
    .poll(() => doctorErrors(db2), PATIENTLY)
    .toContain("etcd.members-differ: etcd's data on db1 differ");
  const finding = await untilFound(() => db2.doctor(), 'etcd.members-differ');
  await listen(PORTS.etcdPeer);
  await editYaml(db1.layout.machine, {
    peers: [],
    'etcd3.hosts': [`${db1.address}:${PORTS.etcdClient}`],
  });
  // The remedy is for every machine.
  await typeOn(db1, finding);
  await logs(db1, /machines: db1\n/);
  await Promise.all([typeOn(db2, finding), typeOn(witness, finding)]);
  await second.exited;
  await db1.start('tenure-etcd');
  await isReplaced(db1, former);
  expect(db1.logs()).toContain(`set ${former} aside`);
  expect(readdirSync(join(db1.layout.etcdData, setAsideOn(db1)[0] ?? '', 'member'))).toContain(
    'wal',
  );
  await expect.poll(() => doctorErrors(db2), PATIENTLY).not.toContain('etcd.members-differ');
});

it('keeps a member with a changed value from starting, and replaces it', async () => {
  const former = dataDirOf(witness);
  await witness.stop('tenure-etcd');
  changeValue(former);
  await witness.start('tenure-etcd');
  await isReplaced(witness, former);
  expect(witness.logs()).toContain(`in order to replace it: etcd's data in ${former} differ`);
  expect(witness.logs()).not.toContain(`stopped etcd: etcd's data in ${former}`);
});

it('replaces a member whose whole /var/lib/tenure is an old copy', async () => {
  const [former, { lib }] = [dataDirOf(witness), witness.layout];
  await witness.stop('serve-machine', 'tenure-etcd');
  cpSync(lib, `${lib}.old`, { recursive: true });
  await witness.start('tenure-etcd');
  await expect.poll(() => etcdctl(witness, 'put', 'later', '1'), PATIENTLY).toBe('OK');
  await witness.stop('tenure-etcd');
  rmSync(lib, { recursive: true });
  cpSync(`${lib}.old`, lib, { recursive: true });
  await witness.start('serve-machine', 'tenure-etcd');
  // A leader that was elected meanwhile sends the missing entries instead.
  await expect.poll(() => valueOn(witness, 'later'), PATIENTLY).toBe('1');
  await hasVoters(witness, 3);
  if (dataDirOf(witness) !== former) expect(witness.logs()).toContain('are an old copy');
});

it('removes a running member that differs although its tenure-machine is down, and doctor fails until it is back', async () => {
  const former = dataDirOf(db1);
  await db1.powerOff();
  changeValue(former);
  await (await startUnchecked(db1)).exited;
  await expect
    .poll(() => doctorErrors(db2), PATIENTLY)
    .toContain('etcd.voters: etcd should have 3 voters');
  await typeOn(db1, await untilFound(() => db2.doctor(), 'etcd.voters'));
  await isReplaced(db1, former);
  await db1.start('haproxy', 'bin/tenure');
  await expect.poll(() => doctorErrors(db2), PATIENTLY).not.toContain('etcd.');
});

it('keeps the primary and its sessions while etcd stands still on two machines', async () => {
  const standbys = "SELECT count(*)::int FROM pg_stat_replication WHERE state = 'streaming'";
  await expect.poll(() => db1.values(standbys, PORTS.primary), PATIENTLY).toEqual([1]);
  const writer = await SteadyWriter.start({ ...db2.login(PORTS.primary), everyMs: 250 });
  onTestFinished(async () => {
    for (const one of [db2, witness]) one.signal('tenure-etcd', 'SIGCONT');
    await writer.stop();
  });
  for (const one of [db2, witness]) one.signal('tenure-etcd', 'SIGSTOP');
  await expect(etcdctl(db1, 'put', 'stalled', 'no')).rejects.toThrow();
  const leaseEnd = performance.now() + INITIAL_SETTINGS.ttl * 1000;
  await expect.poll(() => writer.acknowledged.at(-1)?.at, PATIENTLY).toBeGreaterThan(leaseEnd);
  for (const one of [db2, witness]) one.signal('tenure-etcd', 'SIGCONT');
  await expect.poll(() => doctorErrors(db2), PATIENTLY).toBe('');
  expect(writer.unknown).toEqual([]);
});

it('ends a watch on a member that loses its quorum', async () => {
  const cluster = new Cluster(await readMachine(db1.layout));
  onTestFinished(() => cluster.close());
  const [onCreated, onChange, onEnd] = [vi.fn(), vi.fn(), vi.fn()];
  void cluster.etcd
    .watch(cluster.etcdUrl(db1.address), 'marker', { onCreated, onChange })
    .then(onEnd);
  await vi.waitFor(() => expect(onCreated).toHaveBeenCalled(), PATIENTLY);
  await etcdctl(witness, 'put', 'marker', 'new');
  await expect.poll(() => onChange.mock.lastCall?.[0], PATIENTLY).toMatchObject([{ value: 'new' }]);
  expect(onEnd).not.toHaveBeenCalled();
  await Promise.all([db2.powerOff(), witness.powerOff()]);
  await vi.waitFor(() => expect(onEnd).toHaveBeenCalled(), 30_000);
});
