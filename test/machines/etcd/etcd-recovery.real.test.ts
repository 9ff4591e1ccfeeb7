/** One voter and a learner, where etcd cannot always repair itself. Each test builds on the previous one. */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import {
  chmodSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { isReachable } from '../../../src/base/net/accepts.ts';
import { occupy } from '../../../src/machines/system/network.ts';
import { issue } from '../../../src/machines/tls/certificates.ts';
import { Lab, SCALED_TIME } from '../../support/lab/index.ts';
import { found, INIT, PORTS, siteIn, type TestMachine } from '../site.ts';
import {
  dataDirOf,
  doctorErrors,
  etcdctl,
  etcdSettings,
  logs,
  PATIENTLY,
  setAsideOn,
  valueOn,
} from './etcd-site.ts';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

let lab: Lab;
let [db1, witness] = [] as unknown as [TestMachine, TestMachine];

async function replicates(value: string): Promise<void> {
  await expect.poll(() => etcdctl(db1, 'put', 'marker', value), PATIENTLY).toBe('OK');
  await expect.poll(() => valueOn(witness, 'marker'), PATIENTLY).toBe(value);
}

beforeAll(async () => {
  lab = Lab.open();
  const machine = siteIn(lab, SCALED_TIME);
  [db1, witness] = [machine('db1'), machine('witness')];
  await found([db1, witness]);
});
afterAll(() => lab.close());

it.each<[string, (member: string) => void]>([
  ['are missing', () => rmSync(witness.layout.lib, { recursive: true })],
  ['lack the WAL', (member) => rmSync(join(member, 'wal'), { recursive: true })],
  ['are damaged', (member) => truncateSync(join(member, 'snap/db'), 9000)],
])('replaces a learner whose data %s', async (reason, damage) => {
  const former = dataDirOf(witness);
  await witness.stop('tenure-etcd');
  damage(join(former, 'member'));
  await witness.start('tenure-etcd');
  await replicates(reason);
  expect(dataDirOf(witness)).not.toBe(former);
  expect(witness.logs()).toContain(`${former} ${reason}`);
});

it("does not start a new member on the former member's database", async () => {
  const former = dataDirOf(witness);
  // Until tenure-machine has seen the member run, it is held back with another message.
  await expect.poll(() => existsSync(witness.layout.etcdUnstarted), PATIENTLY).toBe(false);
  await witness.stop('serve-machine');
  await witness.stop('tenure-etcd');
  await db1.stop('serve-machine');
  rmSync(join(former, 'member/wal'), { recursive: true });
  // The member is replaced before its tenure-machine has changed etcd.yml.
  await etcdctl(db1, 'member', 'remove', basename(former));
  const peer = `--peer-urls=https://${witness.address}:${PORTS.etcdPeer}`;
  await etcdctl(db1, 'member', 'add', 'witness', '--learner', peer);
  await witness.start('tenure-etcd');
  const hasStarted = () => existsSync(join(former, 'member/wal'));
  const isHeld = () => witness.logs().includes(`${former} lack the WAL, so this member does not`);
  await expect.poll(() => hasStarted() || isHeld(), PATIENTLY).toBe(true);
  expect(hasStarted()).toBe(false);
  await db1.start('serve-machine');
  await witness.start('serve-machine');
  await replicates('in a new directory');
  expect(dataDirOf(witness)).not.toBe(former);
});

it('keeps the data when a file is not accessible or a port is in use', async () => {
  const former = dataDirOf(witness);
  await witness.stop('tenure-etcd');
  const server = await occupy(witness.address, PORTS.etcdPeer);
  chmodSync(join(former, 'member/snap/db'), 0);
  await witness.start('tenure-etcd');
  await logs(witness, /its data are kept: .*permission denied/);
  chmodSync(join(former, 'member/snap/db'), 0o600);
  await logs(witness, /address already in use/);
  if (typeof server !== 'string') server.close();
  await replicates('kept');
  expect(dataDirOf(witness)).toBe(former);
});

it('accepts peers whose certificates do not name their source address', async () => {
  await witness.stop('tenure-etcd');
  // Packets between loopback addresses come from 127.0.0.1, which the usual certificate names.
  for (const { layout, address, name } of [db1, witness]) {
    const extensions = join(layout.root, 'extensions');
    writeFileSync(extensions, `subjectAltName = IP:${address}\n`);
    const unit = name === 'witness' ? name : 'database';
    const args = `x509 -req -days 90 -set_serial 1 -subj /OU=${unit}/CN=${name}`.split(' ');
    const files = [
      '-in',
      layout.request,
      '-extfile',
      extensions,
      '-CA',
      db1.layout.caCert,
      '-CAkey',
      db1.layout.caKey,
    ];
    writeFileSync(layout.cert, execFileSync('openssl', [...args, ...files], { stdio: 'pipe' }));
  }
  await witness.start('tenure-etcd');
  await replicates('from another address');
});

it("renews a witness's expired certificate while etcd is down", async () => {
  await db1.stop('tenure-etcd');
  const { layout, name, address } = witness;
  const subject = { name, address, witness: true, request: readFileSync(layout.request, 'utf8') };
  writeFileSync(layout.cert, await issue(db1.layout, subject, -60));
  const expiry = () => new X509Certificate(readFileSync(layout.cert)).validToDate.getTime();
  await expect.poll(expiry, PATIENTLY).toBeGreaterThan(Date.now());
});

it('does not start an only voter from an old copy, and starts it when its data are back', async () => {
  const dataDir = dataDirOf(db1);
  cpSync(dataDir, `${dataDir}.old`, { recursive: true });
  await db1.start('tenure-etcd');
  await replicates('newer');
  const [{ Status }] = JSON.parse(await etcdctl(db1, 'endpoint', 'status', '-w', 'json'));
  const recorded = () => JSON.parse(readFileSync(db1.layout.etcdPosition, 'utf8')).index;
  await expect.poll(recorded, PATIENTLY).toBeGreaterThanOrEqual(Status.raftIndex);
  await db1.stop('tenure-etcd');
  renameSync(dataDir, `${dataDir}.current`);
  renameSync(`${dataDir}.old`, dataDir);
  await db1.start('tenure-etcd');
  await logs(db1, /are an old copy.*so this member does not start/);
  expect(await isReachable(db1.address, PORTS.etcdClient)).toBe(false);
  renameSync(dataDir, `${dataDir}.old`);
  renameSync(`${dataDir}.current`, dataDir);
  await expect.poll(() => valueOn(db1, 'marker'), PATIENTLY).toBe('newer');
});

it('founds etcd again only on request, and says so until then', async () => {
  await db1.powerOff();
  rmSync(join(dataDirOf(db1), 'member/snap/db'));
  await db1.run(...INIT, ...db1.identity);
  await db1.start('tenure-etcd', 'serve-machine');
  await logs(db1, /lack the database, so this member does not start.*lost its quorum for good/);
  expect(await doctorErrors(db1)).toMatch(/etcd.no-quorum.*etcd.data-lost/s);
  const learnerData = dataDirOf(witness);

  writeFileSync(db1.layout.foundEtcd, '');
  await replicates('rebuilt');
  expect(existsSync(db1.layout.foundEtcd)).toBe(false);
  expect(etcdSettings(db1)['initial-cluster-state']).toBe('existing');
  expect(readdirSync(join(db1.layout.etcdData, setAsideOn(db1)[0] ?? '', 'member'))).toContain(
    'wal',
  );
  expect(witness.logs()).toContain(`set ${learnerData} aside`);
});
