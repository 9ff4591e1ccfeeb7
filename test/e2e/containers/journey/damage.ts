/** Damages pages on the tutorial's cluster, and types the runbook for damaged data. */
import { expect, it, onTestFinished } from 'vitest';
import { ClientLoop } from '../../../support/lab/client-loop.ts';
import { waitFor } from '../../../support/lab/index.ts';
import { connect, disconnect } from '../../../support/lab/postgres.ts';
import { eventually, expectNoLostRow, primaryBehind, psql } from '../cluster-checks.ts';
import type { Machine } from '../machines.ts';
import { loginAt } from '../tutorial.ts';
import {
  archiveWal,
  ctl,
  db,
  leadFromDb1,
  machines,
  PATIENTLY,
  stopWriter,
  writeThrough,
} from './cluster.ts';
import { followRunbook } from './runbook.ts';

const PAGE = 'incidents/damaged-data';
const DATA = '/var/lib/postgresql/shop';
const COUNT = 'SELECT count(note) FROM invoices';
const ROWS = '20000';
/** The primary, the standbys and PgBouncer. */
const PORTS = [5000, 5001, 6432];

const inShop = (machine: Machine, sql: string): Promise<string> =>
  psql(machine, `\\c shop\n${sql}`);

async function createInvoices(): Promise<void> {
  await psql(
    db(1),
    "SELECT 'CREATE DATABASE shop' WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = 'shop') \\gexec",
  );
  await inShop(
    db(1),
    `CREATE EXTENSION IF NOT EXISTS pg_buffercache; DROP TABLE IF EXISTS invoices;
    CREATE TABLE invoices AS SELECT id, md5(id::text) AS note FROM generate_series(1, ${ROWS}) id;
    ALTER TABLE invoices ADD PRIMARY KEY (id); VACUUM FREEZE invoices;`,
  );
  for (const one of machines.all) await expect.poll(() => inShop(one, COUNT), PATIENTLY).toBe(ROWS);
}

/** The buffer is evicted before the damage, so that it is clean, and again after it, because a reader may have loaded it. */
async function damageBlock(machine: Machine, block: number): Promise<void> {
  const evict = `SELECT pg_buffercache_evict(bufferid) FROM pg_buffercache
    WHERE relfilenode = pg_relation_filenode('invoices') AND relforknumber = 0 AND relblocknumber = ${block}`;
  const file = await inShop(machine, "SELECT pg_relation_filepath('invoices')");
  await inShop(machine, evict);
  await machine.run(
    `sudo dd if=/dev/urandom of=${DATA}/${file} bs=64 count=1 seek=${block * 128 + 64} conv=notrunc,fsync`,
  );
  await inShop(machine, evict);
}

/** Reads the table through every port, and notes when a read has met the damage. */
async function startReaders(machine: Machine): Promise<number[]> {
  const login = await loginAt(machine);
  const failedAt: number[] = [];
  const readers = [...PORTS, 5001, 5001].map(
    (port) =>
      new ClientLoop(
        {
          open: () =>
            connect({ ...login, port, database: 'shop', connectMs: 5000, statementMs: 30_000 }),
          close: disconnect,
          everyMs: 200,
          retryMs: 200,
        },
        async (client) => {
          await client.query(COUNT).catch((error) => {
            if (error.code === 'XX001') failedAt.push(performance.now());
            throw error;
          });
        },
      ),
  );
  onTestFinished(async () => void (await Promise.all(readers.map((one) => one.stop()))));
  return failedAt;
}

async function untilRepaired(machine: Machine): Promise<void> {
  await eventually(
    db(3),
    'sudo tenurectl doctor || true',
    new RegExp(`data\\.repaired on ${machine.name}`),
  );
  await waitFor(
    'the damaged data to be gone',
    PATIENTLY.timeout,
    async () => !(await machine.run(`sudo ls ${DATA}.tenure`)).includes('damaged.'),
  );
  await eventually(
    db(3),
    'sudo tenurectl list',
    /^(?!.*damaged).*(Quorum Standby \| streaming.*){2}/s,
  );
  for (const one of machines.all) expect(await inShop(one, COUNT)).toBe(ROWS);
}

export function damage(): void {
  it('a page is damaged on a standby and then on the primary, and nobody intervenes', async () => {
    await createInvoices();
    const writer = await writeThrough(db(3), 'beside_damage');
    onTestFinished(stopWriter);
    const failedAt = await startReaders(db(3));
    for (const machine of [db(2), db(1)]) {
      failedAt.length = 0;
      await damageBlock(machine, 3);
      // HAProxy may have sent none of the readers to this standby.
      await inShop(machine, COUNT).catch(() => failedAt.unshift(performance.now()));
      await untilRepaired(machine);
      const [first, last] = [Math.min(...failedAt), Math.max(...failedAt)];
      const [metS, repairedS] = [last, performance.now()].map((at) =>
        ((at - first) / 1000).toFixed(1),
      );
      process.stderr.write(
        `${machine.name}: ${failedAt.length} reads met the damage within ${metS} s; it was repaired after ${repairedS} s\n`,
      );
      expect(failedAt).not.toEqual([]);
    }
    expect(await primaryBehind(db(3))).not.toBe(db(1).address);
    await expectNoLostRow(db(3), writer);
    await ctl(1, 'scan');
    await leadFromDb1();
  });

  it('the runbook replaces a damaged standby that is not cloned unasked', async () => {
    await createInvoices();
    await psql(db(2), 'SELECT pg_wal_replay_pause()');
    await damageBlock(db(2), 3);
    await expect(inShop(db(2), COUNT)).rejects.toThrow('invalid page');
    await followRunbook(PAGE, 'Find the cause');
    await eventually(db(1), 'sudo tenurectl doctor || true', /tenurectl reinit shop db2 --wait/);
    await followRunbook(PAGE, 'Clone it again');
    await untilRepaired(db(2));
    await followRunbook(PAGE, 'The way back');
  });

  it('the runbook brings back a table that is damaged on every member', async () => {
    await createInvoices();
    await archiveWal(db(1));
    for (const one of machines.all) await damageBlock(one, 3);
    await expect(inShop(db(1), COUNT)).rejects.toThrow('invalid page');
    await eventually(db(1), 'sudo tenurectl doctor || true', /(Nothing is deleted.*){3}/s);
    await followRunbook('recovery/tables', 'Replace a table that is damaged on every member');
    for (const one of machines.all) await untilRepaired(one);
    await leadFromDb1();
  });
}
