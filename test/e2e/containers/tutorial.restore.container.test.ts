/** Types the sections of "Recovering" that restore a backup, with PgBouncer on. Each test builds on the previous one. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { guarantee, SteadyWriter } from '../../support/lab/index.ts';
import {
  eventually,
  expectNoLostRow,
  installOptional,
  joinThrough,
  killAtEachStep,
  primaryBehind,
  psql,
  standbys,
  stopAtFirstFailure,
} from './cluster-checks.ts';
import { type Machine, Machines } from './machines.ts';
import { loginAt, Tutorial } from './tutorial.ts';

const INIT = 'init --scope shop --stop-postgresql --pgbouncer --backup-repository /mnt/backups';
const OLD_STANZA =
  'sudo find /mnt/backups/{archive,backup}/shop -type f -printf "%p %s %T@\\n" | sort';
const PATIENTLY = { timeout: 180_000, interval: 1000 };

const machines = new Machines('198.18.4.');
const tutorial = new Tutorial(machines);
const db = (number: number) => machines.get(`db${number}`);
const ctl = (number: number, args: string) => db(number).run(`sudo tenurectl ${args}`);
const primary = async () => db(Number((await primaryBehind(db(3))).at(-1)));
const idsIn = (machine: Machine, table: string) =>
  psql(machine, `SELECT id FROM ${table} ORDER BY id`);
let writer: SteadyWriter;
/** A time before the wrong DELETE, and the rows of then. */
let target: string;
let orders: string;

async function write(table: string) {
  await writer?.stop();
  writer = await SteadyWriter.start({ ...(await loginAt(db(3))), everyMs: 50, table });
  await writer.acknowledges(30);
}

async function install() {
  await tutorial.install();
  await installOptional(machines.all);
}

async function expectRows(machine: Machine, table: string, ids: string) {
  await guarantee('lost commit', async () => expect(await idsIn(machine, table)).toBe(ids));
}

/** Three members, a clean pg_amcheck, a new backup that verifies, and a failover. The former primary stays off. */
async function expectSoundCluster(table: string) {
  await expect.poll(() => standbys(db(3)), PATIENTLY).toHaveLength(2);
  const leader = await primary();
  await leader.run(
    'cd /; sudo -u postgres /usr/lib/postgresql/*/bin/pg_amcheck --install-missing --heapallindexed -d postgres',
  );
  // A scheduled job may still be running.
  await eventually(leader, 'sudo tenurectl backup create --type incr', /./);
  await eventually(leader, 'sudo tenurectl backup verify', /./);
  await eventually(leader, 'sudo tenurectl doctor', /0 errors, 0 warnings, 0 incomplete/);
  await write(table);
  await leader.cutPower();
  await expectNoLostRow(db(3), writer);
}

beforeAll(async () => {
  await machines.boot(3);
  await install();
  await ctl(1, INIT);
  // A busy host must not move the primary.
  await ctl(
    1,
    'edit-config --force -s tenure.takeover_after=5s -s tenure.standby_timeout=8s -p work_mem=17MB',
  );
  for (const number of [2, 3]) await joinThrough(db(1), db(number));
  await eventually(db(1), 'sudo tenurectl backup list', /\d{8}-\d{6}F/);
}, 900_000);
afterAll(async () => {
  await writer?.stop();
  await machines.remove();
});
stopAtFirstFailure(machines, tutorial);

describe('after a wrong DELETE', { timeout: 900_000 }, () => {
  it('the cluster goes back to exactly the earlier rows, and serves during the preview', async () => {
    await write('orders');
    // The lock keeps the writer from committing between the two queries.
    const [time = '', ...ids] = (
      await psql(
        db(1),
        'BEGIN; LOCK orders; SELECT clock_timestamp(); SELECT id FROM orders ORDER BY id; COMMIT',
      )
    ).split('\n');
    [target, orders] = [time, ids.join('\n')];
    await psql(db(1), 'DELETE FROM orders');
    await write('abandoned');
    await tutorial.follow('Preview the restored data', 'restoring', (line) =>
      line.replace('10 minutes ago', target),
    );
    await expectNoLostRow(db(1), writer);
    await tutorial.follow('Switch to the restored data', 'restoring');
    for (const machine of machines.all) await expectRows(machine, 'orders', orders);
    expect(await psql(db(2), "SELECT to_regclass('abandoned')")).toBe('');
    await tutorial.follow('Finish the restore', 'restoring');
  });

  it('it is sound', () => expectSoundCluster('after_restore'));

  it('a restore and its rollback, killed at each step with a machine off, lose no row', async () => {
    expect(
      await killAtEachStep(db(3), `backup restore --in-place --time '${target}' --force`),
    ).toBeGreaterThan(2);
    await writer.stop();
    expect(await psql(await primary(), "SELECT to_regclass('after_restore')")).toBe('');
    await db(2).powerOn();
    await expect.poll(() => standbys(db(3)), PATIENTLY).toHaveLength(2);
    expect(await psql(db(2), "SELECT to_regclass('after_restore')")).toBe('');
    await killAtEachStep(db(2), 'backup restore --in-place --rollback --force');
    const present = (await idsIn(await primary(), 'after_restore')).split('\n').map(Number);
    await guarantee('lost commit', () =>
      expect(writer.acknowledged.filter(({ id }) => !present.includes(id))).toEqual([]),
    );
    await ctl(1, 'backup restore --in-place --finish --force');
  });
});

describe('after the loss of everything', { timeout: 900_000 }, () => {
  let stanza: string;

  it('new machines get every archived row, and the settings', async () => {
    const leader = await primary();
    await write('archived');
    await writer.stop();
    const archived = await idsIn(leader, 'archived');
    const file = await psql(leader, 'SELECT pg_walfile_name(pg_switch_wal())');
    await eventually(leader, OLD_STANZA, new RegExp(`${file}-`));
    await machines.replace(3);
    await install();
    stanza = await db(1).run(OLD_STANZA);
    await expect(ctl(1, INIT)).rejects.toThrow('--restore-from');
    await tutorial.follow('After the loss of everything', 'restoring');
    await expectRows(db(3), 'archived', archived);
    expect(await psql(db(3), 'SHOW work_mem')).toBe('17MB');
    expect(await ctl(2, 'show-config')).toContain('pgbouncer: true');
  });

  it('the cluster is sound', () => expectSoundCluster('after_loss'));

  it('a copy continues after a power loss at each step, and the old backups are untouched', async () => {
    await writer.stop();
    await machines.replace(1);
    await install();
    const copy = `init --restore-from /mnt/backups --stanza shop --scope copy --time '${target}' --stop-postgresql --force`;
    const losses = await killAtEachStep(db(1), copy, async () => {
      await db(1).cutPower();
      await db(1).powerOn();
    });
    expect(losses).toBeGreaterThan(4);
    await expectRows(db(1), 'orders', orders);
    expect(await db(1).run(OLD_STANZA)).toBe(stanza);
  });
});
