/** This release starts on each release's files and keys, with an operator's edits. Only PostgreSQL's own files are new. */
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { endianness } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeEach, expect, it } from 'vitest';
import { needsReload } from '../../src/machines/haproxy/certificates.ts';
import { reloadHaproxy } from '../../src/machines/haproxy/restart.ts';
import { runsPresentRules } from '../../src/machines/haproxy/socket.ts';
import type { Layout } from '../../src/machines/layout.ts';
import { editYaml, PASSWORD_KEYS, readDocument, textAt } from '../../src/machines/settings.ts';
import { servicesOf } from '../../src/machines/system/services.ts';
import { PORTS, succeeded, TestMachine } from '../machines/site.ts';
import { binDir, CHECKOUT, Lab, type LabProcess, waitFor } from '../support/lab/index.ts';
import { run } from '../support/lab/run.ts';
import {
  ADDRESS,
  DATA_DIR,
  edit,
  editAsOperator,
  install,
  keysIn,
  OUTDATED,
  RELEASES,
  STATE_DIR,
  storedValue,
  WITH_MACHINES,
} from './fixtures.ts';

const WAIT = { timeout: 90_000, interval: 500 };
const SETTINGS =
  "SELECT current_setting('lock_timeout') AS a, current_setting('random_page_cost') AS b";

let lab: Lab;
// A lab outlives its test, so that a failure can print its logs.
beforeEach(async () => {
  await lab?.close();
  lab = Lab.open();
});
afterAll(() => lab?.close());

/** Completes the data directory with a stopped cluster that has the fixture's identifier, timeline and roles. */
async function createData(release: string, layout: Layout): Promise<void> {
  const folder = lab.path('initdb');
  const tool = (name: string, args: string[], input = '') =>
    run([join(binDir(), name), ...args], { input });
  await tool('initdb', ['--no-sync', '--data-checksums', '--locale=C.UTF-8', folder]);
  const control = readFileSync(join(folder, 'global/pg_control'));
  control[`writeBigUInt64${endianness()}`](BigInt(storedValue(release, 'initialize')));
  writeFileSync(join(folder, 'global/pg_control'), control);
  // This corrects the checksum, and moves the WAL beyond every position in the fixture.
  await tool('pg_resetwal', ['--force', '--next-wal-file=000000020000000000000020', folder]);
  const config: unknown = (await readDocument(layout.tenure))?.toJS();
  const password = (role: keyof typeof PASSWORD_KEYS) =>
    `PASSWORD '${textAt(config, PASSWORD_KEYS[role])}'`;
  const sql = `ALTER ROLE CURRENT_USER ${password('superuser')}
    CREATE ROLE replicator LOGIN REPLICATION ${password('replication')}
    CREATE ROLE rewinder LOGIN ${password('rewind')}\n`;
  await tool(
    'postgres',
    ['--single', '-D', folder, '-c', 'password_encryption=scram-sha-256', 'postgres'],
    sql,
  );
  renameSync(join(folder, 'postgresql.conf'), join(folder, 'postgresql.base.conf'));
  writeFileSync(join(folder, 'standby.signal'), '');
  // The fixture's files take the place of those from initdb.
  const dataDir = join(layout.root, DATA_DIR);
  await run(['cp', '-aT', dataDir, folder]);
  await run(['cp', '-aT', folder, dataDir]);
  await editYaml(layout.tenure, { 'postgresql.bin_dir': binDir() });
}

/** Starts a new etcd without TLS, and stores each key at its revision. The leases have expired. */
async function createEtcd(release: string, layout: Layout): Promise<LabProcess> {
  const [client, peer] = [
    `http://${ADDRESS}:${PORTS.etcdClient}`,
    `https://${ADDRESS}:${PORTS.etcdPeer}`,
  ];
  const command = [
    ...['etcd', '--name', 'db1', '--data-dir', join(layout.etcdData, 'first')],
    ...['--listen-client-urls', client, '--advertise-client-urls', client],
    ...['--listen-peer-urls', 'unix://peer:0', '--initial-advertise-peer-urls', peer],
    ...['--initial-cluster', `db1=${peer}`],
  ];
  const etcd = await lab.spawn(command, { name: 'etcd', cwd: lab.path('etcd') });
  const post = async (path: string, body: object) => {
    const response = await fetch(`${client}/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    if (!response.ok) throw new Error(await response.text());
    return (await response.json()) as { header: { cluster_id: string } };
  };
  const { header } = await waitFor('etcd', WAIT.timeout, () =>
    post('kv/range', { key: btoa('/') }),
  );
  const keys = keysIn(release, layout.root).filter(({ leased }) => !leased);
  for (let revision = 2; keys.some((one) => one.revision >= revision); revision++) {
    const puts = [
      { key: '/revision', value: '' },
      ...keys.filter((one) => one.revision === revision),
    ];
    const success = puts.map(({ key, value }) => ({
      requestPut: { key: btoa(key), value: btoa(value) },
    }));
    await post('kv/txn', { success });
  }
  edit(join(layout.root, STATE_DIR, 'etcd.json'), /(?<="clusterId":")\d+/, header.cluster_id);
  return etcd;
}

it.each(RELEASES)('serves with what %s stored', async (release) => {
  const machine = new TestMachine(lab, 'db1', ADDRESS, {});
  const { layout } = machine;
  const isMachine = WITH_MACHINES.includes(release);
  await install(release, layout);
  const edits = editAsOperator(release, layout);
  await createData(release, layout);
  const etcd = await createEtcd(release, layout);
  if (isMachine) await etcd.end('SIGTERM', WAIT.timeout);
  const services = servicesOf({ layout, witness: false, cluster: { own_etcd: true } });
  await machine.powerOn(
    isMachine
      ? services.map(({ command }) => [...command])
      : [[join(CHECKOUT, 'bin/tenure'), layout.tenure]],
  );

  const psql = (sql: string) =>
    run([
      join(binDir(), 'psql'),
      '-XAt',
      '-h',
      layout.sockets,
      '-p',
      String(PORTS.postgres),
      '-c',
      sql,
      'postgres',
    ]);
  await expect.poll(() => psql('SELECT pg_is_in_recovery()'), WAIT).toBe('f\n');
  await psql('CREATE TABLE orders AS SELECT 7 AS id');
  expect(await psql(SETTINGS)).toBe('7s|1.1\n');
  await expect
    .poll(() => psql('SELECT slot_name FROM pg_replication_slots'), WAIT)
    .toContain('archiver');
  const [[, forkLsn]] = JSON.parse(storedValue(release, 'history'));
  expect(succeeded(await machine.ctl('history', '-f', 'json'))).toContain(String(forkLsn));
  if (!isMachine) return;

  const ordersAt = (port: number) => machine.values('TABLE orders', port);
  await expect.poll(() => ordersAt(PORTS.primary), WAIT).toEqual([7]);
  const isOutdated = OUTDATED.includes(release);
  if (isOutdated) await expect.poll(() => machine.logs(), WAIT).toContain('updated the rules');
  expect(await runsPresentRules(layout)).toBe(!isOutdated);
  // Only the oldest file has checks without a client certificate.
  expect(await needsReload(layout)).toBe(release === WITH_MACHINES[0]);
  await reloadHaproxy({ layout });
  await expect.poll(() => runsPresentRules(layout), WAIT).toBe(true);
  expect(await needsReload(layout)).toBe(false);
  for (const port of [PORTS.primary, PORTS.pgbouncer])
    await expect.poll(() => ordersAt(port), WAIT).toEqual([7]);
  await expect.poll(() => psql('SHOW ssl_cert_file'), WAIT).toBe(`${layout.serverCert}\n`);
  expect(succeeded(await machine.ctl('token', 'list'))).toContain('grafana');
  expect(readFileSync(layout.etcd, 'utf8')).toContain('initial-cluster-state: existing');
  for (const [file, lines] of edits) expect(readFileSync(file, 'utf8')).toContain(lines);
});
