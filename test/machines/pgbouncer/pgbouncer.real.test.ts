/** The PgBouncer of `init --pgbouncer`, with every kind of database. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { binDir, Lab, PostgresServer } from '../../support/lab/index.ts';
import { ACCOUNTS } from '../../support/lab/postgres.ts';
import { run } from '../../support/lab/run.ts';
import { INIT, PORTS, siteIn, succeeded, type TestMachine } from '../site.ts';

const SOON = { timeout: 60_000, interval: 250 };
const APP = { user: 'the "app"', password: 'first' };
const APP_ROLE = pg.escapeIdentifier(APP.user);

/** What release d07aee3a put into every database. */
const FORMER_SCHEMA = `CREATE SCHEMA IF NOT EXISTS tenure_pgbouncer;
  CREATE OR REPLACE FUNCTION tenure_pgbouncer.credentials(wanted text) RETURNS TABLE (username name, password text)
    LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
    AS 'SELECT usename, passwd FROM pg_shadow WHERE usename = wanted AND (valuntil IS NULL OR valuntil > now())';
  REVOKE ALL ON FUNCTION tenure_pgbouncer.credentials FROM PUBLIC;
  GRANT USAGE ON SCHEMA tenure_pgbouncer TO tenure_pgbouncer;
  GRANT EXECUTE ON FUNCTION tenure_pgbouncer.credentials TO tenure_pgbouncer`;

describe('a machine with PgBouncer', { timeout: 180_000 }, () => {
  let lab: Lab;
  let db1: TestMachine;

  async function ask(port: number, database: string, sql: string, login = {}): Promise<unknown> {
    const limits = { connectionTimeoutMillis: 20_000, query_timeout: 20_000 };
    const client = new pg.Client({ ...db1.login(port), ...limits, ...login, database });
    client.on('error', () => undefined);
    try {
      await client.connect();
      return (await client.query(sql)).rows?.flatMap(Object.values)[0];
    } finally {
      await client.end();
    }
  }
  const direct = (database: string, sql: string) => ask(PORTS.postgres, database, sql);
  const userIn = (database: string, login = APP) =>
    ask(PORTS.pgbouncer, database, 'SELECT current_user', login).catch(String);
  const tool = (name: string, ...args: string[]) =>
    run([join(binDir(), name), '-h', db1.layout.sockets, '-p', String(PORTS.postgres), ...args]);
  const doctor = async () => (await db1.ctl('doctor')).text;

  /** Restarts the machine with a lookup in each client's database. */
  async function restartWithQuery(query: string): Promise<void> {
    const { pgbouncer, pgbouncerUsers } = db1.layout;
    await db1.powerOff();
    const former = readFileSync(pgbouncer, 'utf8')
      .replace(/^(auth_dbname|tenure_pgbouncer) .*\n/gm, '')
      .replace(/^auth_query.*/m, () => `auth_query = ${query}`)
      .replace(/^tenure_probe\w* (.*)/m, 'tenure_probe $1 user=tenure_pgbouncer')
      .replace('listen_port', 'default_pool_size = 7\n$&');
    writeFileSync(pgbouncer, former);
    const [own] = readFileSync(pgbouncerUsers, 'utf8').split('\n');
    writeFileSync(pgbouncerUsers, `${own}\n"monitor" "kept"\n`);
    await db1.powerOn();
  }

  beforeAll(async () => {
    lab = Lab.open();
    db1 = siteIn(lab)('db1');
    await db1.setUp(...INIT, '--pgbouncer');
    await direct('postgres', `CREATE ROLE ${APP_ROLE} LOGIN PASSWORD 'first'`);
    await direct('postgres', `CREATE DATABASE bare TEMPLATE template0 OWNER ${APP_ROLE}`);
  }, 180_000);
  afterAll(() => lab.close());

  it('serves a database from template0, and one that is closed to other roles', async () => {
    await expect.poll(() => userIn('bare'), SOON).toBe(APP.user);
    await direct('postgres', `CREATE DATABASE closed OWNER ${APP_ROLE}`);
    await direct('postgres', 'REVOKE CONNECT ON DATABASE closed FROM PUBLIC');
    expect(await userIn('closed')).toBe(APP.user);
  });

  it("does not give a client of the probe database PgBouncer's own role", async () => {
    expect(await userIn('tenure_probe')).toBe(APP.user);
  });

  it('follows a changed and an expired password', async () => {
    const [first, second] = [
      { user: 'brief', password: 'a' },
      { user: 'brief', password: 'b' },
    ];
    await direct('postgres', "CREATE ROLE brief LOGIN PASSWORD 'a'");
    await expect.poll(() => userIn('postgres', first), SOON).toBe('brief');
    await direct('postgres', "ALTER ROLE brief PASSWORD 'b'");
    await expect.poll(() => userIn('postgres', second), SOON).toBe('brief');
    expect(await userIn('postgres', first)).toMatch(/authentication failed/);
    await direct('postgres', "ALTER ROLE brief VALID UNTIL '2001-01-01'");
    await expect
      .poll(() => userIn('postgres', second), SOON)
      .toMatch(/authentication failed|no such user/);
  });

  it("restores and imports a database that has an earlier release's schema", async () => {
    const source = await PostgresServer.start(lab, { name: 'source' });
    await source.query(`CREATE ROLE tenure_pgbouncer; CREATE TABLE t (id int); ${FORMER_SCHEMA}`);
    const { username, password } = ACCOUNTS.superuser;
    const url = `postgresql://${username}:${password}@127.0.0.1:${source.port}/postgres`;
    const dump = join(lab.folder, 'dump');
    await run([join(binDir(), 'pg_dump'), '-Fc', '-f', dump, url]);
    for (const name of ['restored', 'imported'])
      await direct('postgres', `CREATE DATABASE ${name}`);
    await tool('pg_restore', '-1', '--no-owner', '--no-acl', '-d', 'restored', dump);
    succeeded(await db1.ctl('import', url, '--dbname', 'imported', '--force'));
    expect([await userIn('restored'), await userIn('imported')]).toEqual([APP.user, APP.user]);
  });

  it("keeps an operator's auth_query, and doctor names the databases in which it fails", async () => {
    await restartWithQuery('SELECT username, password FROM tenure_pgbouncer.credentials($1)');
    await expect
      .poll(() => direct('postgres', 'DROP DATABASE IF EXISTS closed WITH (FORCE)'), SOON)
      .toBeUndefined();
    for (const name of ['postgres', 'template1']) await direct(name, FORMER_SCHEMA);
    await expect.poll(doctor, SOON).toMatch(/poolers\.lookup-fails\n.*fails in bare\b/);
    expect(await userIn('postgres')).toBe(APP.user);
  });

  it("converts what an earlier release set up, and keeps the operator's edits", async () => {
    await direct('postgres', 'CREATE TABLE tenure_pgbouncer.own AS SELECT 42');
    await direct('postgres', 'DROP DATABASE IF EXISTS tenure_pgbouncer WITH (FORCE)');
    await restartWithQuery('SELECT * FROM tenure_pgbouncer.credentials($1)');
    await expect.poll(() => userIn('bare'), SOON).toBe(APP.user);
    const schema = () => direct('template1', "SELECT to_regnamespace('tenure_pgbouncer')");
    await expect.poll(schema, SOON).toBeNull();
    expect(await direct('postgres', 'TABLE tenure_pgbouncer.own')).toBe(42);
    await expect.poll(() => userIn('tenure_probe_route'), SOON).toBe(APP.user);
    expect(await userIn('tenure_probe')).not.toBe('tenure_pgbouncer');
    expect(readFileSync(db1.layout.pgbouncer, 'utf8')).toContain('default_pool_size = 7');
    expect(readFileSync(db1.layout.pgbouncerUsers, 'utf8')).toContain('"monitor" "kept"');
    await expect.poll(doctor, SOON).toMatch(/passed.*poolers/is);
  });
});
