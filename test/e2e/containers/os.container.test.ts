/** Types docs/guide/operating-system.md under a writer. db1 to db3 have Debian 12, and the other machines Debian 13. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { guarantee, query, SteadyWriter } from '../../support/lab/index.ts';
import {
  eventually,
  joinThrough,
  primaryBehind,
  printStepTimes,
  psql,
  stopAtFirstFailure,
} from './cluster-checks.ts';
import { told } from './composed.ts';
import {
  archiveWal,
  ctl,
  db,
  FULL_BACKUP,
  INIT,
  machines,
  newMachines,
  PATIENTLY,
  pooled,
  removeMachines,
  tutorial,
  WITH_BACKUPS,
} from './journey/cluster.ts';
import type { Machine } from './machines.ts';
import { etcdVoters, loginAt } from './tutorial.ts';

const STEP_MS = 600_000;

/** Unicode 16 added this capital letter. Only Debian 13 has a lower case for it, so an index on lower() really differs. */
const NEW_LETTER = String.raw`U&'\A7CB'`;
const SCHEMA = String.raw`CREATE DATABASE shop TEMPLATE template0 LOCALE 'en_US.UTF-8';
  \c shop
  CREATE TABLE customers (id serial PRIMARY KEY, email text UNIQUE, name text, code text COLLATE "C" UNIQUE);
  CREATE INDEX customers_name_idx ON customers (lower(name));
  INSERT INTO customers (email, name, code)
    SELECT md5(n::text) || '@example.com', CASE WHEN n = 7 THEN ${NEW_LETTER} ELSE 'Name ' || n END, n
    FROM generate_series(1, 5000) n;
  CREATE TABLE orders (id bigint PRIMARY KEY, reference text UNIQUE DEFAULT md5(random()::text));
  CREATE TABLE later_orders (LIKE orders INCLUDING ALL);
  CREATE EXTENSION amcheck;`;
const BY_INDEX = `SET enable_seqscan = off; SET enable_indexscan = on; SELECT count(*) FROM customers WHERE lower(name) = lower(${NEW_LETTER})`;
const AMCHECK = 'sudo -iu postgres /usr/lib/postgresql/15/bin/pg_amcheck --heapallindexed shop';

const writers: SteadyWriter[] = [];
let beforeTheMove = { time: '', rows: '', backup: '' };

const follow = (heading: string): Promise<void> =>
  tutorial.follow(heading, 'operating-system', (line) =>
    line.replace('2027-01-04 09:00:00+00', beforeTheMove.time),
  );
/** The last line only, because a login warns of another collation version. */
const inShop = async (machine: Machine, sql: string): Promise<string> =>
  (await psql(machine, `\\c shop\n${sql}`)).split('\n').at(-1) ?? '';
const shopAt = async (machine: Machine) => ({ ...(await loginAt(machine)), database: 'shop' });

async function write(machine: Machine, table: string): Promise<void> {
  const login = await shopAt(machine);
  writers.push(await SteadyWriter.start({ ...login, table, everyMs: 100, connectMs: 2000 }));
}

async function bootDebian13(name: string): Promise<void> {
  await tutorial.install([await machines.bootNew(name, told('TENURE_TEST_NEWER_MACHINE'))]);
}

/** The servers that answer ten new sessions on port 5001. */
async function readers(machine: Machine): Promise<string[]> {
  const login = { ...(await shopAt(machine)), port: 5001 };
  const found = new Set<string>();
  for (let count = 0; count < 10; count++) {
    const [row] = await query<{ address: string }>(
      login,
      'SELECT host(inet_server_addr()) AS address',
    );
    found.add(machines.all.find(({ address }) => address === row?.address)?.name ?? '');
  }
  return [...found].toSorted();
}

function statusOf(machine: Machine, path: string): Promise<string> {
  return machine.run(
    `curl -so /dev/null -w '%{http_code}' --cacert /etc/tenure/tls/ca.crt 'https://${machine.address}:8008${path}'`,
  );
}

describe('from Debian 12 to 13', { timeout: STEP_MS }, () => {
  printStepTimes();
  stopAtFirstFailure(machines, tutorial);

  beforeAll(async () => {
    await newMachines(3);
    await db(1).run('sudo chown postgres /mnt/backups');
    await ctl(1, `${INIT} ${WITH_BACKUPS}`);
    await psql(db(1), SCHEMA);
    for (const number of [2, 3]) await joinThrough(db(1), db(number));
    await write(db(1), 'orders');
    await eventually(db(1), 'sudo tenurectl backup list', FULL_BACKUP);
  }, STEP_MS);

  afterAll(async () => {
    for (const writer of writers) await writer.stop();
    await removeMachines();
  }, STEP_MS);

  it('Before you begin', async () => {
    await follow('Before you begin');
    const [time = '', rows = ''] = (await inShop(db(1), 'SELECT now(), max(id) FROM orders')).split(
      '|',
    );
    // The backup that the guide has just taken. The retention removes the cluster's first one.
    const backup = FULL_BACKUP.exec(tutorial.transcript.at(-2) ?? '')?.[0] ?? '';
    beforeTheMove = { time, rows, backup };
  });

  it('join refuses Debian 13, and changes nothing', async () => {
    await bootDebian13('db4');
    await expect(joinThrough(db(1), db(4))).rejects.toThrow(
      /libc is 2\.41 here and 2\.36 in the cluster.*--allow-collation-mismatch/,
    );
    await db(4).run('test ! -e /etc/tenure/machine.yml');
  });

  it('Replace the first standby', async () => {
    await follow('Replace the first standby');
    await machines.discard('db3');
    await write(db(4), 'later_orders');
  });

  it('the new machine would give wrong answers, and gets no reads', async () => {
    expect(await inShop(db(2), BY_INDEX)).toBe('1');
    expect(await inShop(db(4), BY_INDEX)).toBe('0');
    await expect(db(4).run(AMCHECK)).rejects.toThrow('customers_name_idx');
    for (const path of ['/replica', '/replica?drain', '/read-only', '/quorum'])
      expect.soft(await statusOf(db(4), path), path).toBe('503');
    for (const number of [1, 4]) expect.soft(await readers(db(number))).toEqual(['db2']);
    expect.soft(await ctl(1, 'list')).toMatch(/db4 .*noloadbalance: true/);
    const { output } = await db(1).type('sudo tenurectl doctor');
    expect.soft(output).toMatch(/collation.library-differs.*db4 gets no reads/s);
    expect.soft(output).not.toContain('collation.version-mismatch');
  });

  it('a failover passes over the new machine, despite its priority', async () => {
    await db(4).run(
      `echo 'tags: { failover_priority: 5 }' | sudo tee -a /etc/tenure/main.yml && sudo systemctl reload tenure@main`,
    );
    await eventually(db(1), 'sudo tenurectl list', /failover_priority: 5/);
    await expect.poll(() => etcdVoters(db(1)), PATIENTLY).toEqual(['db1', 'db2', 'db4']);
    await eventually(db(1), 'sudo tenurectl why', /Takeover: possible/);
    await db(1).cutPower();
    await expect.poll(() => primaryBehind(db(4)), PATIENTLY).toBeTruthy();
    expect(await primaryBehind(db(4))).toBe(db(2).address);
    await db(1).powerOn();
    await eventually(db(2), 'sudo tenurectl list', /db1 .*Quorum Standby +\| streaming/);
    await ctl(2, 'switchover --force');
    expect(await primaryBehind(db(4))).toBe(db(1).address);
  });

  it('Replace the second standby', async () => {
    await bootDebian13('db5');
    await follow('Replace the second standby');
    await machines.discard('db2');
    await expect.poll(() => readers(db(4)), PATIENTLY).toEqual(['db1']);
  });

  it('the plans name the new machines', async () => {
    // The key of a machine that has left stays until its lease ends.
    await eventually(db(1), 'sudo tenurectl list', /^(?!.*db2)/s);
    expect
      .soft(await ctl(1, 'restart --rolling --dry-run'))
      .toContain('without a switchover, because the collation versions differ on db4, db5');
    for (const plan of ['drain db1 --dry-run', 'switchover --dry-run'])
      expect
        .soft((await db(1).type(`sudo tenurectl ${plan}`)).output, plan)
        .toContain("db4 lacks the primary's collation versions");
  });

  it('backups and their verification work with both versions of pgBackRest', async () => {
    await ctl(1, 'backup create --type incr');
    await ctl(1, 'backup verify');
  });

  it('Switch over and rebuild the indexes', async () => {
    await follow('Switch over and rebuild the indexes');
    expect(await inShop(db(4), BY_INDEX)).toBe('1');
    await expect.poll(() => readers(db(4)), PATIENTLY).toEqual(['db5']);
    expect(await statusOf(db(1), '/replica?drain')).toBe('503');
  });

  it('Replace the former primary', async () => {
    await bootDebian13('db6');
    await writers[0]?.stop();
    await follow('Replace the former primary');
    await machines.discard('db1');
  });

  it('Check the result', async () => {
    await follow('Check the result');
    await db(6).run(AMCHECK);
    expect(await pooled(db(6))).toBe('42');
    await writers[1]?.acknowledges(20);
    for (const writer of writers) {
      await writer.stop();
      const rows = await query<{ id: string }>(
        await shopAt(db(6)),
        `SELECT id FROM ${writer.table}`,
      );
      const present = new Set(rows.map(({ id }) => Number(id)));
      await guarantee('lost commit', () =>
        expect(writer.acknowledged.filter(({ id }) => !present.has(id))).toEqual([]),
      );
    }
  });

  it('the archive has no gap from the backup before the move to the end', async () => {
    await archiveWal(db(4));
    await ctl(4, `backup verify --backup ${beforeTheMove.backup}`);
  });

  it('Restoring to a time before the move', async () => {
    for (const name of ['db4', 'db5', 'db6']) await machines.discard(name);
    await bootDebian13('db7');
    await follow('Restoring to a time before the move');
    await db(7).run(AMCHECK);
    expect(await inShop(db(7), BY_INDEX)).toBe('1');
    // The writer may have had a commit under way at that time.
    const last = Number(await inShop(db(7), 'SELECT max(id) FROM orders'));
    expect(Math.abs(last - Number(beforeTheMove.rows))).toBeLessThanOrEqual(1);
  });
});
