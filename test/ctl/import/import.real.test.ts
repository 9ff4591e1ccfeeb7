/** `tenurectl import` from a stand-alone server. TENURE_LAB_NEWER_BIN_DIR gives the cluster a newer major version. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { processArguments } from '../../../src/base/proc.ts';
import {
  binDir,
  CHECKOUT,
  Cluster,
  connect,
  Lab,
  type Node,
  PostgresServer,
  processesIn,
  query,
  waitFor,
} from '../../support/lab/index.ts';

const SECRET = 'hunter2';
const PASSWORD = `${SECRET} :'@\\/`;
const PROMPT = 'Type "cutover"';
const WAIT_MS = 90_000;
const PATIENT = { connectMs: WAIT_MS, statementMs: WAIT_MS };

let lab: Lab;
let source: PostgresServer;
let cluster: Cluster;
let leader: Node;

const fixture = (name: string) => readFileSync(join(import.meta.dirname, name), 'utf8');
const onSource = (database: string, sql: string) =>
  query({ ...PATIENT, port: source.port, database }, sql);
const onTarget = (database: string, sql: string, login = {}) =>
  query({ ...PATIENT, port: leader.postgresPort, password: PASSWORD, database, ...login }, sql);
const url = (database: string, password = PASSWORD) =>
  `postgresql://mover:${encodeURIComponent(password)}@127.0.0.1:${source.port}/${database}`;

function start(args: readonly string[], env = {}) {
  const child = execa(
    join(CHECKOUT, 'bin/tenurectl'),
    ['-c', leader.configFile, 'import', ...args],
    {
      cwd: lab.folder,
      env,
      all: true,
      reject: false,
    },
  );
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  child.all.on('data', (chunk) => {
    output += chunk;
  });
  return {
    child,
    async prints(text: string) {
      await waitFor(text, WAIT_MS, () => output.includes(text) || output.includes('Error:'));
      expect(output).toContain(text);
    },
    async exits(code: number) {
      const { exitCode, all } = await child;
      expect(exitCode, all).toBe(code);
      expect(all).not.toContain(SECRET);
      return all;
    },
  };
}

async function replicating(database: string, ...args: string[]) {
  const running = start([url(database), '--method', 'logical', ...args]);
  await running.prints(PROMPT);
  expect(await leader.query('SELECT DISTINCT subsynccommit FROM pg_subscription')).toEqual([
    { subsynccommit: 'on' },
  ]);
  return running;
}

async function smallSource(database: string) {
  await onSource('postgres', `CREATE DATABASE ${database}`);
  await onSource(
    database,
    "CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'a')",
  );
}

async function expectUndone(database: string) {
  const left =
    'SELECT slot_name FROM pg_replication_slots UNION SELECT pubname FROM pg_publication';
  expect(await onSource(database, left)).toEqual([]);
  expect(
    await onTarget('postgres', `SELECT FROM pg_database WHERE datname = '${database}'`),
  ).toEqual([]);
}

/** A superuser that reconnects, and whose commits are acknowledged before they are flushed. */
function writeOrders() {
  const acknowledged: number[] = [];
  let stopped = false;
  const session = async () => {
    const client = await source.connect({ ...PATIENT, database: 'shop' });
    await client.query('SET synchronous_commit = off');
    while (!stopped) {
      const { rows } = await client.query(
        'INSERT INTO orders SELECT FROM pg_sleep(0.003) RETURNING id',
      );
      acknowledged.push(rows[0].id);
      await client.query('UPDATE orders SET weight = random() WHERE id = 1');
    }
    await client.end();
  };
  const done = (async () => {
    while (!stopped) await session().catch(() => undefined);
  })();
  const stop = async () => {
    stopped = true;
    await done;
    return acknowledged;
  };
  onTestFinished(async () => void (await stop()));
  return stop;
}

beforeAll(async () => {
  lab = Lab.open();
  const parameters = { fsync: 'off', log_statement: 'ddl' };
  source = await PostgresServer.create(lab, {
    name: 'source',
    parameters: {
      ...parameters,
      wal_level: 'logical',
      max_prepared_transactions: 2,
      DateStyle: 'SQL, DMY',
      TimeZone: 'Asia/Tokyo',
      extra_float_digits: 0,
    },
  });
  writeFileSync(
    join(source.dataDir, 'pg_hba.conf'),
    'host all postgres all trust\nhost all all all scram-sha-256\n',
  );
  await source.start();
  cluster = await Cluster.create(lab, {
    nodes: 2,
    haproxy: false,
    dcs: { ttl: 60, retry_timeout: 20, postgresql: { parameters } },
    config: {
      postgresql: {
        bin_dir: process.env.TENURE_LAB_NEWER_BIN_DIR || binDir(),
        authentication: { superuser: { password: PASSWORD } },
        pg_hba: [
          'host all outsider 127.0.0.1/32 reject',
          'host all all 127.0.0.1/32 md5',
          'host replication all 127.0.0.1/32 md5',
        ],
      },
    },
  });
  await cluster.startDaemons();
  await source.query(`CREATE ROLE mover LOGIN SUPERUSER PASSWORD $$${PASSWORD}$$;
    CREATE ROLE "shop owner"; CREATE ROLE readers; CREATE ROLE clerk LOGIN PASSWORD 'clerk' IN ROLE readers;
    ALTER ROLE clerk SET work_mem = '7MB'`);
  await onSource(
    'postgres',
    `CREATE DATABASE shop OWNER "shop owner" ENCODING LATIN1 TEMPLATE template0`,
  );
  await onSource('shop', fixture('shop.sql'));
  await source.query(`ALTER DATABASE shop SET search_path = public, "Odd ""schema";
    REVOKE ALL ON DATABASE shop FROM PUBLIC; GRANT CONNECT ON DATABASE shop TO readers`);
  leader = await cluster.healthy(WAIT_MS);
});

afterAll(() => lab.close());

describe('by dump', () => {
  it('copies a database under writes, with its roles, encoding and settings', async () => {
    const stop = writeOrders();
    const output = await start([url('shop'), '--dbname', 'a "b=c']).exits(0);
    const written = await stop();
    expect(output).toContain('a.table": 3 rows, identical');
    expect(output).toContain('large objects: 1 row, identical');
    const [found] = await onTarget(
      'a "b=c',
      `SELECT max(id), min(item), getdatabaseencoding() AS encoding, current_setting('work_mem') AS memory,
         current_setting('search_path') AS path, has_database_privilege(current_database(), 'TEMP') AS temp,
         (SELECT tableowner FROM pg_tables WHERE tablename = 'orders') FROM orders`,
      { user: 'clerk', password: 'clerk' },
    );
    expect(found).toMatchObject({
      min: 'café',
      encoding: 'LATIN1',
      memory: '7MB',
      path: 'public, "Odd ""schema"',
      temp: false,
      tableowner: 'shop owner',
    });
    expect(found?.max).toBeLessThan(Number(written.at(-1)));
  });

  it('neither imports into nor cleans up a database with data', async () => {
    await onTarget('postgres', 'CREATE DATABASE taken');
    await onTarget('taken', 'CREATE TABLE mine AS SELECT 1 AS n');
    const args = [url('shop'), '--dbname', 'taken'];
    expect(await start(args).exits(1)).toContain('is not empty: it contains table public.mine');
    expect(await start([...args, '--cleanup']).exits(0)).toContain('no unfinished import');
    expect(await onTarget('taken', 'TABLE mine')).toEqual([{ n: 1 }]);
  });

  it('reports a wrong password without showing it', async () => {
    expect(await start([url('shop', SECRET)]).exits(1)).toMatch(
      /source at .* password authentication failed/,
    );
  });

  it.each([
    [{ TENURE_SUPERUSER_USERNAME: 'outsider' }, 'to postgresql.pg_hba'],
    [{ TENURE_SUPERUSER_PASSWORD: SECRET }, 'postgresql.authentication.superuser.password'],
  ])('says what to do when the cluster refuses the login: %o', async (env, advice) => {
    expect(await start([url('shop')], env).exits(1)).toContain(advice);
  });

  it('reports why pg_restore failed, and removes the database', async () => {
    await smallSource('broken');
    await onSource(
      'broken',
      `ALTER TABLE t ADD CONSTRAINT here CHECK (inet_server_port() = ${source.port})`,
    );
    expect(await start([url('broken')]).exits(1)).toContain('violates check constraint "here"');
    await expectUndone('broken');
  });
});

describe('from SQLite', () => {
  let file: string;

  beforeAll(() => {
    file = join(lab.folder, "my 'notes.sqlite");
    const db = new DatabaseSync(file);
    db.exec(fixture('notes.sqlite.sql'));
    db.close();
  });

  it('keeps values, names and keys, and names what it leaves out', async () => {
    const before = readFileSync(file);
    await onTarget('postgres', "CREATE ROLE author LOGIN PASSWORD 'author'");
    const output = await start([file, '--owner', 'author']).exits(0);
    const ask = (sql: string) => onTarget("my 'notes", sql, { user: 'author', password: 'author' });
    expect((await ask('TABLE "Users" ORDER BY id')).map(Object.values)).toEqual([
      [
        '1',
        'a"\\N\t\n\r\u0001é😀',
        false,
        0.1 + 0.2,
        '9223372036854775807',
        '1.25',
        new Date('2024-02-29T21:30:00.5Z'),
        Buffer.from([0, 255]),
      ],
      ['2', '', null, -Infinity, null, '3', new Date('2024-01-01'), Buffer.from('abcd')],
    ]);
    expect(await ask('TABLE "odd ""`name"')).toContainEqual({
      select: 'n/a',
      owner: '1',
      twice: '2',
    });
    const insert = 'INSERT INTO "Users" DEFAULT VALUES RETURNING id, name, active';
    expect(await ask(insert)).toEqual([{ id: '8', name: "it's", active: true }]);
    await expect(ask(insert)).rejects.toThrow('unique constraint');
    await expect(ask('UPDATE "Users" SET name = NULL')).rejects.toThrow('not-null');
    await expect(ask('UPDATE "odd ""`name" SET owner = 99')).rejects.toThrow('foreign key');
    await expect(ask('UPDATE "Users" SET score = 5')).rejects.toThrow('check constraint');
    expect(output.match(/(?<=Warning: ).*(?= is not imported)/g)).toEqual([
      'the rowid of table "odd ""`name", which has no primary key,',
      'the module fts5 of virtual table "search"',
      'view "names"',
      'the foreign key on "orphans" ("b")',
    ]);
    expect(readFileSync(file).equals(before)).toBe(true);
  });

  it('fails when pgloader loses rows and exits with 0', async () => {
    const bin = lab.path('bin');
    writeFileSync(join(bin, 'pgloader'), '#!/bin/sh\n', { mode: 0o755 });
    const output = await start([file, '--dbname', 'lossy'], {
      PATH: `${bin}:${process.env.PATH}`,
    }).exits(1);
    expect(output).toContain('"Users" (2 rows in the source, 0 in the target)');
    await expect(onTarget('lossy', 'SELECT')).rejects.toThrow('does not exist');
  });
});

describe('by logical replication', () => {
  it('names tables without a usable replica identity before it publishes', async () => {
    await smallSource('keyless');
    await onSource(
      'keyless',
      `CREATE TABLE a (n int); CREATE TABLE b (n int PRIMARY KEY DEFERRABLE);
      CREATE TABLE g (n int, k int GENERATED ALWAYS AS (n) STORED PRIMARY KEY);
      CREATE TABLE c (j json); ALTER TABLE c REPLICA IDENTITY FULL`,
    );
    const output = await start([url('keyless'), '--method', 'logical']).exits(1);
    expect(output).toContain('key that is not DEFERRABLE, or set REPLICA IDENTITY FULL, on ');
    expect(output).toContain(' on "public"."a", "public"."b". Also');
    expect(output).toContain('without them for public.g. Also, "public"."c" needs a primary key');
    expect(output).not.toContain('Creating publication');
    await expectUndone('keyless');
  });

  it('empties an existing database after Ctrl-C, unless somebody has added a table', async () => {
    const running = await replicating('shop', '--dbname', 'postgres');
    await onTarget('postgres', 'CREATE TABLE theirs AS SELECT 1 AS n');
    running.child.kill('SIGINT');
    expect(await running.exits(1)).toMatch(/cancelled by SIGINT.* did not create public.theirs\. /);
    await expectUndone('shop');
    expect(await onTarget('postgres', 'TABLE theirs')).toEqual([{ n: 1 }]);
    await onTarget('postgres', 'DROP TABLE theirs');
    await start([url('shop'), '--dbname', 'postgres', '--cleanup']).exits(0);
    expect(await start([url('shop'), '--dbname', 'postgres', '--dry-run']).exits(0)).toContain(
      'checks passed',
    );
    expect(await onTarget('postgres', "SELECT FROM pg_tables WHERE schemaname = 'public'")).toEqual(
      [],
    );
  });

  it('moves every acknowledged write, and shows no password', async () => {
    const stop = writeOrders();
    const running = await replicating('shop');
    await expect(onTarget('shop', 'SELECT', { user: 'clerk', password: 'clerk' })).rejects.toThrow(
      'too many connections',
    );
    const commands = processesIn(lab.folder)
      .flatMap(({ pid }) => processArguments(pid))
      .join(' ');
    expect(commands).toContain('tenurectl import');
    expect(commands).not.toContain(SECRET);
    await onSource(
      'shop',
      `INSERT INTO events DEFAULT VALUES; UPDATE cache SET key = '"é\\,';
      DELETE FROM "it's; a.table" WHERE "system_user" = ''; TRUNCATE child`,
    );
    const open = await source.connect({ ...PATIENT, database: 'shop' });
    await open.query('BEGIN; INSERT INTO parent VALUES (1)');

    running.child.stdin.write('no\ncutover\n');
    await running.prints('Cut-over complete');
    const [next] = await onTarget('shop', 'INSERT INTO orders DEFAULT VALUES RETURNING id');
    await running.exits(0);
    const acknowledged = await stop();
    const imported = new Set((await onTarget('shop', 'SELECT id FROM orders')).map(({ id }) => id));
    expect(acknowledged.filter((id) => !imported.has(id))).toEqual([]);
    expect(next?.id).toBeGreaterThan(Number(acknowledged.at(-1)));
    expect(await onTarget('shop', 'SELECT * FROM cache, report')).toEqual([
      { key: '"é\\,', size: 4, n: 11 },
    ]);
    await expect(open.query('COMMIT')).rejects.toThrow();
    expect(await source.query('TABLE pg_replication_slots')).toEqual([]);
    await start([url('shop'), '--cleanup']).exits(0);
    await expect(onSource('shop', 'SELECT')).rejects.toThrow('not currently accepting connections');
    const logs = (await execa('grep', ['-rIh', '--include=*.log', '', leader.folder])).stdout;
    expect(logs).toContain('logical replication apply worker');
    expect(logs).not.toContain(SECRET);
  });

  it('needs no superuser on the source', async () => {
    await source.query(
      "CREATE ROLE tenant LOGIN REPLICATION PASSWORD 'tenant' IN ROLE pg_signal_backend",
    );
    await onSource(
      'postgres',
      "CREATE DATABASE hosted OWNER tenant TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'sv'",
    );
    await onSource(
      'hosted',
      "SET ROLE tenant; CREATE TABLE t (v text PRIMARY KEY); INSERT INTO t VALUES ('Z'), ('a')",
    );
    const client = await source.connect({
      ...PATIENT,
      database: 'hosted',
      user: 'clerk',
      password: 'clerk',
    });
    const running = start([
      url('hosted', '').replace('mover', 'tenant'),
      '--method',
      'logical',
      '--password',
    ]);
    running.child.stdin.write('tenant\n');
    await running.prints(PROMPT);
    running.child.stdin.write('cutover\n');
    expect(await running.exits(0)).toContain('may not read passwords');
    await expect(client.query('SELECT')).rejects.toThrow();
    expect(await onTarget('hosted', 'SELECT min(v) FROM t')).toEqual([{ min: 'a' }]);
  });

  it('carries over the roles and settings that change while it replicates', async () => {
    await smallSource('staff');
    await onSource(
      'staff',
      `CREATE ROLE teller LOGIN PASSWORD 'leaked'; CREATE ROLE leaver LOGIN; CREATE ROLE payroll ROLE teller;
       ALTER ROLE leaver SET work_mem = '5MB'; ALTER DATABASE staff SET work_mem = '6MB'`,
    );
    const running = await replicating('staff');
    await onSource(
      'staff',
      `ALTER ROLE teller PASSWORD 'fresh'; DROP ROLE leaver; REVOKE payroll FROM teller; CREATE ROLE joiner IN ROLE payroll;
       ALTER DATABASE staff RESET work_mem; ALTER ROLE teller SET timezone = 'Asia/Tokyo'`,
    );
    running.child.stdin.write('cutover\n');
    await running.exits(0);
    const asTeller = (password: string) =>
      onTarget(
        'staff',
        `SELECT to_regrole('leaver') AS leaver, current_setting('work_mem') AS memory, current_setting('timezone') AS zone,
           ARRAY(SELECT member::regrole::text FROM pg_auth_members WHERE roleid = 'payroll'::regrole) AS members`,
        { user: 'teller', password },
      );
    await expect(asTeller('leaked')).rejects.toThrow('password authentication failed');
    expect(await asTeller('fresh')).toEqual([
      { leaver: null, memory: '4MB', zone: 'Asia/Tokyo', members: ['joiner'] },
    ]);
  });

  it('reports a row whose content differs', async () => {
    await smallSource('altered');
    const running = await replicating('altered');
    await onTarget('altered', "UPDATE t SET v = 'b'");
    running.child.stdin.write('cutover\n');
    expect(await running.exits(1)).toMatch(/"t" \(same row count, different values\).* is kept/);
  });

  it.each([
    [
      'ddl',
      'CREATE TABLE later (n int); SELECT lo_create(0)',
      'does not carry: large objects, tables',
    ],
    ['closed', 'REVOKE CONNECT ON DATABASE closed FROM PUBLIC', 'comment or privileges'],
    ['prepared', "BEGIN; DELETE FROM t; PREPARE TRANSACTION 'pending'", 'would lose: pending'],
  ])(
    'leaves the source open if the cut-over would lose a change: %s',
    async (database, sql, message) => {
      await smallSource(database);
      const running = await replicating(database);
      await onSource(database, sql);
      if (database === 'prepared')
        onTestFinished(async () => void (await onSource(database, "COMMIT PREPARED 'pending'")));
      running.child.stdin.write('cutover\n');
      expect(await running.exits(1)).toContain(message);
      await expectUndone(database);
    },
  );

  it.each(['timeout', 'killed'])(
    'reopens the source after a stalled cut-over: %s',
    async (database) => {
      await smallSource(database);
      await onSource(database, 'CREATE UNLOGGED TABLE u (n int)');
      const running = await replicating(
        database,
        '--cutover-timeout',
        database === 'timeout' ? '1' : '600',
      );
      const blocker = await connect({
        ...PATIENT,
        port: leader.postgresPort,
        password: PASSWORD,
        database,
      });
      await blocker.query('BEGIN; LOCK u');
      running.child.stdin.write('cutover\n');
      if (database === 'timeout')
        expect(await running.exits(1)).toContain('exceeded --cutover-timeout');
      else {
        await waitFor(
          'the cut-over to stall',
          WAIT_MS,
          async () =>
            (
              await blocker.query(
                "SELECT FROM pg_locks WHERE relation = 'u'::regclass AND NOT granted",
              )
            ).rowCount === 1,
        );
        expect(await start([url(database), '--cleanup']).exits(1)).toContain('another import');
        running.child.kill('SIGKILL');
        await running.child;
        expect(await start([url(database)]).exits(1)).toContain('with --cleanup first');
        expect(await start([url(database), '--cleanup']).exits(0)).toContain(
          'accepts connections again',
        );
      }
      await expectUndone(database);
    },
  );

  it('keeps the copy after a kill past the cut-over, and cleans the source once it is open', async () => {
    await smallSource('late');
    await onSource(
      'late',
      `CREATE FUNCTION stall() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); END';
      CREATE EVENT TRIGGER stall ON ddl_command_start WHEN TAG IN ('DROP PUBLICATION') EXECUTE FUNCTION stall();
      ALTER EVENT TRIGGER stall ENABLE ALWAYS`,
    );
    const running = await replicating('late');
    running.child.stdin.write('cutover\n');
    await running.prints('Cut-over complete');
    running.child.kill('SIGKILL');
    await running.child;
    await start([url('late'), '--cleanup']).exits(0);
    await expect(onSource('late', 'SELECT')).rejects.toThrow('not currently accepting connections');

    await onSource('postgres', 'ALTER DATABASE late ALLOW_CONNECTIONS true');
    await onSource('late', 'DROP EVENT TRIGGER stall');
    expect(await onSource('late', 'TABLE pg_publication')).toHaveLength(1);
    await start([url('late'), '--cleanup']).exits(0);
    expect(await onSource('late', 'TABLE pg_publication')).toEqual([]);
    expect(await onTarget('late', 'TABLE t')).toEqual([{ id: 1, v: 'a' }]);
  });

  it('undoes itself when the leader changes, and can be run again', async () => {
    await smallSource('moved');
    const running = await replicating('moved');
    await leader.stop(WAIT_MS);
    leader = await cluster.waitForPrimary({ not: leader.name, deadlineMs: WAIT_MS });
    expect(await running.exits(1)).toMatch(/lost the connection to the target.*was undone/);
    await expectUndone('moved');
    await start([url('moved', ''), '--method', 'logical', '--force'], {
      PGPASSWORD: PASSWORD,
    }).exits(0);
    expect(await onTarget('moved', 'TABLE t')).toEqual([{ id: 1, v: 'a' }]);
  });
});
