/** Data from a machine with another glibc, as after a restore. The ledger also runs this on PostgreSQL 14. */
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Cluster, query, TENURE, withLab } from '../../support/lab/index.ts';

const SOON = { timeout: 60_000, interval: 200 };
/** Its name gives it a version, and its files are those of C.utf8, which every machine has. */
const LOCALE = 'en_US.utf8';
const PREDEFINED = `CREATE COLLATION predefined (locale = '${LOCALE}')`;
/** PostgreSQL 13 and 14 lack the second column. */
const FORMER_VERSIONS = `DO $$ BEGIN
  UPDATE pg_collation SET collversion = '2.17' WHERE collprovider = 'c' AND collversion IS NOT NULL;
  BEGIN UPDATE pg_database SET datcollversion = '2.17' WHERE datname = 'shop';
  EXCEPTION WHEN undefined_column THEN END; END $$`;

it("rebuilds the indexes of the database's default collation before it admits clients", () =>
  withLab(async (lab) => {
    const cluster = await Cluster.create(lab, { nodes: 1, haproxy: false });
    const node = cluster.node('n1');
    const [locales, stateDir] = [lab.path('locales'), lab.path('state')];
    cpSync('/usr/lib/locale/C.utf8', join(locales, LOCALE), { recursive: true });
    node.useDaemon(['env', `LOCPATH=${locales}`, ...TENURE]);
    node.configure({ tenure: { state_dir: stateDir } });
    await node.start();
    await cluster.waitForPrimary();
    await node.query(PREDEFINED);
    await node.query(`CREATE DATABASE shop TEMPLATE template0 ENCODING 'UTF8' LOCALE '${LOCALE}'`);
    const inShop = (sql: string) => query({ port: node.postgresPort, database: 'shop' }, sql);
    await inShop(`${PREDEFINED}; CREATE TABLE names (name text PRIMARY KEY)`);
    const indexFile = () => inShop("SELECT pg_relation_filenode('names_pkey')");
    const before = await indexFile();
    await inShop(FORMER_VERSIONS);

    await node.stop();
    rmSync(join(stateDir, 'libraries.json'));
    await node.start();
    await expect.poll(async () => (await node.rest('/primary')).status, SOON).toBe(200);
    expect(await indexFile()).not.toEqual(before);
  }));
