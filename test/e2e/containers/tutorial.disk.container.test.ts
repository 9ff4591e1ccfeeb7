/** PostgreSQL and etcd share a small file system on each machine, and it fills up. Each test builds on the previous one. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SteadyWriter, waitFor } from '../../support/lab/index.ts';
import { asRoot, eventually, expectNoLostRow, psql, stopAtFirstFailure } from './cluster-checks.ts';
import { HealthViews } from './health-views.ts';
import { Machines } from './machines.ts';
import { loginAt, Tutorial } from './tutorial.ts';

const SMALL_DISK = `systemctl stop 'postgresql*' etcd; rm -r /var/lib/etcd/*
  cp -a /var/lib /var/lib.copy; mount -t tmpfs -o size=1g tmpfs /var/lib; cp -a /var/lib.copy/. /var/lib`;
const SEGMENT = `INSERT INTO marks DEFAULT VALUES; SELECT pg_switch_wal();`;

const machines = new Machines('198.18.7.');
const tutorial = new Tutorial(machines);
const views = new HealthViews(machines);
const db = (number: number) => machines.get(`db${number}`);
const READ_ONLY = 'SHOW default_transaction_read_only';

/** Repeats the statements on db1, as an application would whatever its errors, until every view shows a full disk. */
async function fillWith(sql: string) {
  let shown = false;
  const write = async () => shown || psql(db(1), sql).then(() => false);
  const writing = waitFor('the end of the writes', 900_000, write, 250);
  try {
    await expect
      .poll(() => psql(db(1), READ_ONLY), { timeout: 300_000, interval: 2000 })
      .toBe('on');
    return (await views.show('disk.full on db1'))[0];
  } finally {
    shown = true;
    await writing;
  }
}

describe('a cluster on small disks', { timeout: 900_000 }, () => {
  let writer: SteadyWriter;

  beforeAll(async () => {
    await machines.boot(3);
    await Promise.all(machines.all.map((one) => one.run(asRoot(SMALL_DISK))));
    await views.createCluster(tutorial);
    await psql(db(1), 'CREATE TABLE marks ()');
    writer = await SteadyWriter.start({ ...(await loginAt(db(3))), everyMs: 200 });
  }, 900_000);
  afterAll(async () => {
    await writer?.stop();
    await views.close();
    await machines.remove();
  });
  stopAtFirstFailure(machines, tutorial);

  it('gives up the slot of a dead consumer, and names the files that take the space', async () => {
    await psql(db(1), `SELECT pg_create_physical_replication_slot('dead', true)`);
    const advance = () =>
      psql(
        db(1),
        `${SEGMENT} CHECKPOINT; SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'dead'`,
      );
    await expect.poll(advance, { timeout: 180_000, interval: 250 }).toContain('lost');
    const aside = `${await psql(db(2), 'SHOW data_directory')}.failed`;
    await db(2).run(
      `sudo -u postgres mkdir ${aside} && sudo -u postgres fallocate -l $(($(df -m --output=avail /var/lib | tail -n 1) - 100))M ${aside}/data`,
    );
    const names = ['slots.lost on db1', 'disk.space on db2'] as const;
    const [slot, space] = await views.show(...names);
    expect(space.problem).toMatch(/\(data, WAL, etcd\).*\.failed/);
    await views.repair(slot);
    await views.repair({
      ...space,
      remedy: space.remedy.filter(({ text }) => text.includes(aside)),
    });
    await views.clear(...names);
  });

  it('keeps the WAL that a failing archive does not take', async () => {
    await db(1).run('sudo chmod 0 /mnt/backups');
    expect((await fillWith(SEGMENT)).problem).toMatch(/held by unarchived WAL/);
    const waiting = await psql(
      db(1),
      `SELECT left(name, 24) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'`,
    );
    await db(1).run('sudo chmod 755 /mnt/backups');
    await views.clear('disk.full on db1', 'archive.failing on db1');
    const all = new RegExp(waiting.split('\n').sort().join('.*'), 's');
    await eventually(db(1), 'sudo find /mnt/backups/archive -type f | sort', all);
    await expectNoLostRow(db(3), writer);
  });

  it('lets the operator drop a runaway table', async () => {
    await psql(db(1), 'CREATE TABLE junk (filler text)');
    const { problem, remedy } = await fillWith(
      `INSERT INTO junk SELECT repeat('x', 1000) FROM generate_series(1, 8000)`,
    );
    expect(problem).toContain('junk');
    const [command = ''] = remedy.flatMap(({ text }) => text.match(/(?<=run there: ).*/) ?? []);
    await db(1).run(command.replace('TABLE name', 'TABLE junk').replace('DATABASE', 'postgres'));
    await views.clear(...machines.all.map(({ name }) => `disk.full on ${name}`));
    await expectNoLostRow(db(3), writer);
  });

  it('is healthy again, without a failover', async () => {
    await views.healthy();
    expect((await views.status()).totals.failovers).toBe(0);
  });
});
