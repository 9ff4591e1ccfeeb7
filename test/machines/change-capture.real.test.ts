/** pg_recvlogical creates a slot of its own in the cluster of `init`, and gets every change. The tests share one cluster, in order. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { OLD } from '../ctl/maintenance/upgrade/site.ts';
import { type Receiver, startReceiver } from '../e2e/cluster/consumers.ts';
import { binDir } from '../support/lab/binaries.ts';
import { guarantee, Lab, SteadyWriter, waitFor } from '../support/lab/index.ts';
import { PATIENTLY } from './etcd/etcd-site.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from './site.ts';

const TEST_MS = 360_000;
/** The builds of conda-forge have no wal2json. */
const PLUGIN = existsSync(join(binDir(), '../lib/wal2json.so')) ? 'wal2json' : 'test_decoding';

let lab: Lab;
let machines: [TestMachine, TestMachine, TestMachine];
/** It is never turned off. */
let db3: TestMachine;
let writer: SteadyWriter;
let receiver: Receiver;

const onPrimary = (sql: string): Promise<unknown[]> => db3.values(sql, PORTS.primary);

const slotsOn = (machine: TestMachine): Promise<unknown[]> =>
  machine.values(
    "SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical' ORDER BY 1",
  );

/** After the power loss, the consumer of a copied slot may have commits that were never acknowledged. */
const slotFindings = async () =>
  (await db3.doctor()).findings.filter(
    ({ id }) => id.startsWith('slots.') && id !== 'slots.consumer-ahead',
  );

async function hasEveryChange(): Promise<void> {
  await writer.acknowledges(10, 120_000);
  const ids = writer.acknowledged.map(({ id }) => id);
  const missing = async (): Promise<number[]> => {
    const received = await receiver.ids();
    return ids.filter((id) => !received.has(id));
  };
  await guarantee('lost commit', () => expect.poll(missing, PATIENTLY).toEqual([]));
}

/** Until both standbys confirm commits, and have a usable copy. */
async function isProtected(): Promise<void> {
  const quorum = "SELECT FROM pg_stat_replication WHERE sync_state = 'quorum' HAVING count(*) = 2";
  await expect.poll(() => onPrimary(`SELECT EXISTS (${quorum})`), PATIENTLY).toEqual([true]);
  const isUsable =
    OLD >= 17
      ? 'EXISTS (SELECT FROM pg_replication_slots WHERE synced AND NOT temporary)'
      : "pg_read_file('pg_replslot/feed/tenure') = 'safe'";
  const mark = `SELECT NOT pg_is_in_recovery() OR ${isUsable}`;
  for (const machine of machines)
    await expect.poll(() => machine.values(mark), PATIENTLY).toEqual([true]);
}

beforeAll(async () => {
  lab = Lab.open();
  const machine = siteIn(lab);
  machines = [machine('db1'), machine('db2'), machine('db3')];
  db3 = machines[2];
  await found(machines, '--postgres-version', String(OLD));
  const limitsPlugins = await onPrimary(
    "SELECT 1 FROM pg_settings WHERE name = 'output_plugin_libraries'",
  );
  if (limitsPlugins.length > 0) await db3.edit('-p', `output_plugin_libraries=pgoutput,${PLUGIN}`);
}, TEST_MS);

afterAll(async () => {
  await writer?.stop();
  await lab.close();
});

it(
  'keeps a slot that is only seconds old through a switchover',
  async () => {
    const { host, port, user, password } = db3.login(PORTS.primary);
    const server = `host=${host} port=${port} user=${user} password=${password} dbname=postgres sslmode=require`;
    receiver = await startReceiver(lab, binDir(), server, 'feed', '--create-slot', '-P', PLUGIN);
    const created = 'SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn IS NOT NULL';
    await expect.poll(() => onPrimary(created), PATIENTLY).toEqual([1]);
    writer = await SteadyWriter.start({ ...db3.login(PORTS.primary), everyMs: 100 });
    const output = succeeded(await db3.ctl('switchover', '--candidate', 'db2', '--force'));
    expect(output).not.toMatch(/loses|lacks/);
    await hasEveryChange();
  },
  TEST_MS,
);

it(
  "keeps it through the primary's power loss",
  async () => {
    await isProtected();
    const [end] = await onPrimary('SELECT pg_current_wal_lsn()');
    const confirmed = `SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn > '${end}'`;
    await expect.poll(() => onPrimary(confirmed), PATIENTLY).toEqual([1]);
    await machines[1].powerOff();
    await hasEveryChange();
    await machines[1].powerOn();
    await isProtected();
  },
  TEST_MS,
);

it(
  'keeps it through a rolling restart',
  async () => {
    await db3.edit('-p', 'shared_buffers=72MB');
    const output = succeeded(await db3.ctl('restart', '--rolling', '--pending', '--force'));
    expect(output).toContain('Switch over');
    expect(output).not.toMatch(/loses|lacks/);
    await hasEveryChange();
  },
  TEST_MS,
);

// From PostgreSQL 17 on, the slot has become a failover slot, which the setting does not concern.
it.runIf(OLD < 17)(
  'names the slot in the plan while keep_logical_slots is off, and protects it again afterwards',
  async () => {
    await db3.edit('-s', 'tenure.keep_logical_slots=false');
    const holders = async () => (await Promise.all(machines.map(slotsOn))).flat();
    await expect.poll(holders, PATIENTLY).toEqual(['feed']);
    const plan = async () => (await db3.ctl('switchover', '--dry-run')).text;
    await expect.poll(plan, PATIENTLY).toContain('the switchover loses the logical slot feed');
    await db3.edit('-s', 'tenure.keep_logical_slots=null');
    await isProtected();
    await expect.poll(slotFindings, PATIENTLY).toEqual([]);
    await hasEveryChange();
  },
  TEST_MS,
);

it(
  'drops the copies when the consumer drops its slot, and reports nothing',
  async () => {
    await receiver.stop();
    await waitFor('the drop', 60_000, () => onPrimary("SELECT pg_drop_replication_slot('feed')"));
    for (const machine of machines)
      await expect.poll(() => slotsOn(machine), PATIENTLY).toEqual([]);
    await expect.poll(slotFindings, PATIENTLY).toEqual([]);
  },
  TEST_MS,
);
