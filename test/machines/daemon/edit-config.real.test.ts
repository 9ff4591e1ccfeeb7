/** `edit-config` in a cluster of `init` and `join`. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { loadClient } from '../../../src/config/client.ts';
import { withCluster } from '../../../src/machines/cluster.ts';
import { editYaml } from '../../../src/machines/settings.ts';
import { HttpMemberApi } from '../../../src/peers/member-api.ts';
import { Lab } from '../../support/lab/index.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from '../site.ts';

const WAIT = { timeout: 60_000, interval: 500 };
const REJECTED =
  "SELECT count(*)::int FROM pg_hba_file_rules WHERE user_name = '{bob}' AND auth_method = 'reject'";

let lab: Lab;
let db1: TestMachine;
let db2: TestMachine;
let token: string;

const shown = async () => succeeded(await db1.ctl('show-config'));

beforeAll(async () => {
  lab = Lab.open();
  const machine = siteIn(lab);
  [db1, db2] = [machine('db1'), machine('db2')];
  token = await found([db1]);
});
afterAll(() => lab.close());

it('applies a memory setting and a pg_hba rule, also on a machine that joins later', async () => {
  const text = await db1.edit(
    '-p',
    'work_mem=64MB',
    '--add',
    'postgresql.pg_hba=host all bob all reject',
  );
  expect(text).toMatch(/Configuration changed\nApplied on db1\n$/);
  expect(await db1.values('SHOW work_mem')).toEqual(['64MB']);
  await db2.join(db1, token);
  expect(await db2.values('SHOW work_mem')).toEqual(['64MB']);
  expect(await db2.values('SHOW shared_buffers')).toEqual(['64MB']);
  expect(await db2.values(REJECTED)).toEqual([1]);
});

it('refuses what a member could not run with, and changes nothing', async () => {
  const before = await shown();
  writeFileSync(join(db1.layout.databases, 'shop/clients.crt'), readFileSync(db1.layout.caCert));
  for (const [option, value, cause] of [
    ['-p', 'shared_preload_libraries=nothing', /db1, db2: .*"nothing" is not installed/],
    ['-p', 'ssl_ca_file=clients.crt', /Error: db2: .*clients.crt/],
    ['-p', 'work_mem=plenty', /invalid value for parameter "work_mem"/],
    [
      '--add',
      'postgresql.pg_hba=local all all reject',
      /lock out .*\(the daemon\) from the Unix socket/,
    ],
    ['--add', 'postgresql.pg_hba=host replication all all reject', /lock out .*\(replication\)/],
  ] as const) {
    const outcome = await db1.ctl('edit-config', '--force', option, value);
    expect(outcome).toEqual({ code: 1, text: expect.stringMatching(cause) });
  }
  const client = loadClient({ path: db1.layout.tenure, storeUrl: undefined, insecure: false }, {});
  const member = { name: 'db1', apiUrl: client.apiUrl ?? null };
  const patch = { postgresql: { parameters: { ssl_ca_file: 'clients.crt' } } };
  expect(
    await new HttpMemberApi(client).send(member, 'PATCH', 'config', 30_000, patch),
  ).toMatchObject({ status: 400, text: expect.stringContaining('db2: ') });
  expect(await shown()).toBe(before);
});

it('refuses a misspelt key under tenure', async () => {
  expect(await db1.ctl('edit-config', '--force', '-s', 'tenure.pgbouncr=true')).toEqual({
    code: 1,
    text: expect.stringMatching(/Error: tenure.pgbouncr .*did you mean pgbouncer/),
  });
});

it('refuses a limit below what the server holds', async () => {
  // The standby would otherwise restart during the checks, to copy the slot.
  await db1.edit('-s', 'tenure.keep_logical_slots=false', '-p', 'max_prepared_transactions=5');
  // The standby comes first, because the primary's limits may not exceed its own.
  for (const name of ['db2', 'db1']) succeeded(await db1.ctl('restart', 'shop', name, '--force'));
  await expect.poll(() => db1.values('SHOW wal_level'), WAIT).toEqual(['logical']);
  await db1.values("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')");
  await db1.values(
    "SELECT pg_create_physical_replication_slot('s' || n) FROM generate_series(1, 3) n",
  );
  await db1.values(
    "SELECT pg_replication_origin_create('o' || n), pg_replication_origin_advance('o' || n, '0/1') FROM generate_series(1, 7) n",
  );
  const client = await db1.connect(PORTS.postgres);
  for (const name of ['a', 'b']) await client.query(`BEGIN; PREPARE TRANSACTION '${name}'`);
  await client.end();
  for (const [value, cause] of [
    ['wal_level=replica', /db1: .*wal_level = replica.*1 logical replication slot \(feed\)/],
    ['wal_level=null', /db1: .*wal_level = replica/],
    ['max_replication_slots=4', /db1: .*max_replication_slots = 4.* 5 replication slots/],
    ['max_replication_slots=6', /db1\b.*max_replication_slots = 6.* 7 replication origins/],
    ['max_prepared_transactions=1', /db1: .* 2 prepared transactions \(a, b\)/],
  ] as const)
    expect
      .soft(await db1.ctl('edit-config', '--force', '-p', value))
      .toEqual({ code: 1, text: expect.stringMatching(cause) });
  await db1.edit('-p', 'max_replication_slots=7', '-p', 'max_prepared_transactions=2');
  await db1.edit('-p', 'max_replication_slots=20', '-p', 'max_prepared_transactions=5');
  for (const name of ['a', 'b']) await db1.values(`ROLLBACK PREPARED '${name}'`);
  await db1.values(
    "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name <> 'db2'",
  );
}, 180_000);

it('names overrides and pending restarts, also in a pause', async () => {
  await editYaml(db2.layout.tenure, { 'postgresql.parameters.work_mem': '5MB' });
  succeeded(await db1.ctl('reload', 'shop', 'db2', '--force'));
  await expect.poll(() => db2.values('SHOW work_mem'), WAIT).toEqual(['5MB']);
  await db1.edit('-s', 'pause=true');
  const text = await db1.edit('-p', 'work_mem=32MB', '-p', 'shared_buffers=96MB', '-p', 'ssl=off');
  expect(text).toContain(
    `db2: postgresql.parameters.work_mem is overridden by ${db2.layout.tenure}`,
  );
  expect(text).toContain(`db1: postgresql.parameters.ssl is overridden by ${db1.layout.tenure}`);
  expect(text).toContain(
    'db1, db2: a restart is needed for shared_buffers; run tenurectl restart --rolling',
  );
  await db1.edit('-s', 'pause=null', '-p', 'ssl=null');
});

it('writes a lost /config again with its rules', async () => {
  const before = await shown();
  await withCluster(db1.layout, async (cluster) => {
    const { config } = (await cluster.read()).view;
    const key = '/service/shop/config';
    expect(
      config.kind === 'valid' &&
        (await cluster.etcd.replace(key, config.modRevision, { [key]: null })),
    ).toBe(true);
  });
  await expect.poll(shown, WAIT).toBe(before);
  expect(await db1.values(REJECTED)).toEqual([1]);
});

it('names a member that is off, which explains a value that it cannot use', async () => {
  await db2.stop('main.yml');
  expect(await db1.edit('-p', 'ssl_ca_file=clients.crt', '-p', 'random_page_cost=1.5')).toMatch(
    /db2: (is off|does not answer)/,
  );
  await db2.start('main.yml');
  await expect
    .poll(async () => (await db1.ctl('why', 'shop', 'db2')).text, WAIT)
    .toContain('clients.crt');
  await db1.edit('-p', 'ssl_ca_file=null');
  await expect.poll(() => db2.values('SHOW random_page_cost'), WAIT).toEqual(['1.5']);
});

it('runs the jobs of pg_cron', async () => {
  expect(await db1.edit('-p', 'shared_preload_libraries=pg_cron')).not.toContain('Warning');
  succeeded(await db1.ctl('restart', 'shop', 'db1', '--force'));
  await expect
    .poll(() => db1.values('CREATE EXTENSION IF NOT EXISTS pg_cron', PORTS.primary), WAIT)
    .toEqual([]);
  await db1.values("SELECT cron.schedule('@reboot', 'SELECT 1')");
  succeeded(await db1.ctl('restart', 'shop', 'db1', '--force'));
  await expect
    .poll(() => db1.values('SELECT status FROM cron.job_run_details'), WAIT)
    .toContain('succeeded');
});
