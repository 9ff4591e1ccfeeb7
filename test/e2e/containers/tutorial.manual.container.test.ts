/** Types the manual's sections that no other file types, on one cluster. A section that fails does not stop the next. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { RCLONE } from '../../backup/object-storage.ts';
import { needs } from '../../support/needs.ts';
import { eventually, installOptional, primaryBehind, psql, standbys } from './cluster-checks.ts';
import { Machines } from './machines.ts';
import { serveBucket } from './object-storage.ts';
import { Tutorial } from './tutorial.ts';

const PATIENTLY = { timeout: 120_000, interval: 1000 };
const NO_LEADER = /^(?!.*Leader)/s;

const machines = new Machines('198.18.12.');
const tutorial = new Tutorial(machines);
const db = (number: number) => machines.get(`db${number}`);
const ctl = (args: string) => db(1).run(`sudo tenurectl ${args}`);
const fullBackups = async () => new Set((await ctl('backup list')).match(/\d{8}-\d{6}F/g)?.sort());

function types(page: string, ...headings: string[]) {
  it.each(headings)(`${page}: %s`, (heading) => tutorial.follow(heading, page));
}

/** The pages assume that db1 leads, and that both standbys stream. */
async function leadFromDb1() {
  await expect.poll(() => standbys(db(1)), PATIENTLY).toHaveLength(2);
  if ((await primaryBehind(db(1))) === db(1).address) return;
  await eventually(db(1), 'sudo tenurectl switchover --dry-run --candidate db1', /would switch/);
  await ctl('--strict switchover --force --candidate db1');
  await expect.poll(() => standbys(db(1)), PATIENTLY).toEqual(['db2', 'db3']);
  await eventually(db(1), 'sudo tenurectl list', /(Quorum Standby \| streaming.*){2}/s);
}

describe('the manual', { timeout: 600_000 }, () => {
  beforeAll(async () => {
    await machines.boot(4);
    await tutorial.install();
    await installOptional(machines.all);
    await tutorial.follow('Start the first machine');
    // A busy host must not move the primary.
    await ctl(
      'edit-config --force -s tenure.takeover_after=10s -s tenure.standby_timeout=20s -s tenure.hang_timeout=60s',
    );
    await tutorial.follow('Join the other machines');
  }, 900_000);
  afterAll(() => machines.remove());
  beforeEach(leadFromDb1, 300_000);

  types(
    'operations',
    'Changing settings',
    'Listing and undoing changes',
    'Where a change applies',
    'Rolling restart',
    "Moving settings out of the machines' files",
    'Moving the primary',
  );

  it('operations: Draining a machine', async () => {
    await tutorial.follow('Draining a machine', 'operations').catch(async (error: unknown) => {
      await db(1).type('sudo tenurectl undrain db2 --now --force');
      throw error;
    });
  });

  it('operations: Maintenance mode', async () => {
    await tutorial
      .follow('Maintenance mode', 'operations')
      .finally(() => db(1).type('sudo tenurectl resume --wait'));
  });

  it('backups: Setup', async () => {
    await tutorial.follow('Setup', 'backups');
    await eventually(db(1), 'sudo tenurectl backup list', /\d{8}-\d{6}F/);
  });

  types(
    'backups',
    'Schedule and retention',
    'Taking and verifying a backup',
    'Joining an existing pgBackRest setup',
  );

  it('backups: When something is found', async () => {
    const [oldest = '', ...newer] = await fullBackups();
    await tutorial.follow('When something is found', 'backups', (line) =>
      line.replace('20260222-010000F', oldest),
    );
    expect(await fullBackups()).toEqual(new Set(newer));
  });

  it('restoring: A copy of earlier data', async () => {
    const time = await psql(db(1), 'CREATE TABLE orders AS SELECT 7; SELECT clock_timestamp()');
    const file = await psql(db(1), 'DELETE FROM orders; SELECT pg_walfile_name(pg_switch_wal())');
    await eventually(db(1), 'sudo find /mnt/backups/archive', new RegExp(`${file}-`));
    await tutorial.follow('A copy of earlier data', 'restoring', (line) =>
      line.replace('10 minutes ago', time),
    );
    expect(await psql(db(4), 'TABLE orders')).toBe('7');
    await db(4).cutPower();
  });

  types('doctor', 'Running the checks');
  types('monitoring', 'Silencing a finding', 'Prometheus and Grafana');

  it('monitoring: Notifications', async () => {
    const receiver = createServer((_request, response) => response.end());
    await once(receiver.listen(0, `${machines.subnet}1`), 'listening');
    onTestFinished(async () => {
      await ctl('secret remove notify-webhook').finally(() => receiver.close());
    }, 60_000);
    const { address, port } = receiver.address() as AddressInfo;
    await tutorial.follow('Notifications', 'monitoring', (line) =>
      line.replace(/notify-webhook$/, `$& <<< http://${address}:${port}/`),
    );
  });

  types('security', 'Roles and tokens', 'Rotating credentials');
  types('troubleshooting', 'First steps', 'The daemon does not start', 'A replica does not stream');

  it('troubleshooting: Forcing a failover', async () => {
    // The pause prevents the automatic failover.
    await ctl('pause --wait');
    onTestFinished(async () => void (await ctl('resume --wait')), 120_000);
    await db(1).run(
      'sudo -iu postgres /usr/lib/postgresql/*/bin/pg_ctl -D /var/lib/postgresql/shop stop',
    );
    await eventually(db(2), 'sudo tenurectl list', NO_LEADER);
    await tutorial.follow('Forcing a failover', 'troubleshooting');
    await expect.poll(() => primaryBehind(db(3)), PATIENTLY).toBe(db(2).address);
  });

  types('backups', 'Turning backups off');

  it('backups: Object storage and secrets', needs(Boolean(RCLONE), 'rclone'), async () => {
    await serveBucket(db(3), 'example-backups');
    await db(1).run(
      "printf 'repo1-%s\\n' s3-key=access-key s3-key-secret=secret-key cipher-pass=phrase > secrets.txt",
    );
    await tutorial.follow('Object storage and secrets', 'backups', (line) =>
      line.replace(
        /(-s \S+)s3-endpoint=\S+/,
        '$1s3-endpoint=db3 $1s3-uri-style=path $1storage-port=9000',
      ),
    );
    await eventually(db(3), 'sudo find /srv/s3', /shop\/\d{8}-\d{6}F\/backup\.manifest$/m);
  });

  it('operations: Running PostgreSQL without Tenure', async () => {
    await tutorial.follow('Running PostgreSQL without Tenure', 'operations', (line) =>
      line.replace('/17/', '/*/'),
    );
    await psql(db(1), 'CREATE TABLE unmanaged AS SELECT 7');
    await eventually(db(1), 'sudo tenurectl list', NO_LEADER);
    await db(1).run('sudo systemctl start tenure@main');
    await eventually(db(1), 'sudo tenurectl list', /db1 .* Leader/);
    for (const number of [2, 3]) await db(number).run('sudo systemctl start tenure@main');
    await expect.poll(() => psql(db(3), 'TABLE unmanaged'), PATIENTLY).toBe('7');
  });
});
