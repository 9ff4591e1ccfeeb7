/** What a reversible import refuses, names and repairs. Plain servers stand in for the leader. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { messageOf } from '../../../src/base/errors.ts';
import { runImport } from '../../../src/importer/import.ts';
import type { ClusterSlot } from '../../../src/importer/job.ts';
import type { ImportRequest } from '../../../src/importer/request.ts';
import { ACCOUNTS, binDir, Lab, PostgresServer, query } from '../../support/lab/index.ts';

const WAIT_MS = 90_000;
const PATIENT = { connectMs: WAIT_MS, statementMs: WAIT_MS };
const HOST = '127.0.0.1';
const SMALL = "CREATE TABLE t (id serial PRIMARY KEY, v text); INSERT INTO t (v) VALUES ('a')";
const PARTITIONED = `CREATE TABLE events (day int) PARTITION BY LIST (day);
  CREATE TABLE events_1 PARTITION OF events FOR VALUES IN (1); ALTER TABLE events_1 REPLICA IDENTITY FULL;
  CREATE TABLE events_2 PARTITION OF events FOR VALUES IN (2); ALTER TABLE events_2 REPLICA IDENTITY FULL;
  INSERT INTO events VALUES (1), (2)`;
const OWN_OBJECTS = `SELECT tgname FROM pg_trigger WHERE tgname ~ 'tenure'
  UNION SELECT nspname FROM pg_namespace WHERE nspname ~ 'tenure'`;
const OWN_SUBSCRIPTION = "SELECT subenabled FROM pg_subscription WHERE subname = 'own'";

let lab: Lab;
let source: PostgresServer;
let target: PostgresServer;

const onSource = (database: string, sql: string, user = 'postgres') =>
  query({ ...PATIENT, port: source.port, database, user }, sql);
const onTarget = (database: string, sql: string) =>
  query({ ...PATIENT, port: target.port, database }, sql);

/** As a superuser whose driver overrides the source's read-only default. */
async function writeOnSource(database: string, sql: string) {
  await onSource(database, `BEGIN READ WRITE; ${sql}; COMMIT`);
}

/** As a superuser who turns the triggers off too. */
const forceOnSource = (database: string, sql: string) =>
  writeOnSource(database, `SET LOCAL session_replication_role = replica; ${sql}`);

interface Options extends Partial<ImportRequest> {
  readonly slot?: Partial<ClusterSlot>;
  readonly atPrompt?: () => Promise<unknown>;
  /** Cancels the command when it prints this. */
  readonly cancelAt?: string;
}

/** Everything that the command prints. A failure is the last line, after "Error: ". */
async function importing(database: string, options: Options): Promise<string> {
  const { slot, atPrompt, cancelAt, ...request } = options;
  const [output, stop] = [[] as string[], new AbortController()];
  const print = (text: string) => {
    output.push(text);
    if (cancelAt && text.includes(cancelAt)) stop.abort(new Error('cancelled'));
  };
  const leader = { host: HOST, port: target.port };
  await runImport(
    {
      method: 'logical',
      source: `postgresql://postgres@${HOST}:${source.port}/${database}`,
      cutoverTimeoutMs: WAIT_MS,
      ...request,
    },
    {
      clock: new RealClock(),
      terminal: { say: print, warn: print },
      stop,
      leader: async () => leader,
      approved: async () => void (await atPrompt?.()),
      slot: async () => ({ members: [leader], kept: true, lacking: [], forked: false, ...slot }),
    },
    { superuser: ACCOUNTS.superuser, binDir: binDir() },
  ).catch((error: unknown) => print(`Error: ${messageOf(error)}`));
  return output.join('\n');
}

async function create(database: string, sql = SMALL) {
  await onSource('postgres', `CREATE DATABASE ${database}`);
  await onSource(database, sql);
}

/** Gives a database of the source a subscription of its own. @returns how to drop it */
async function subscribe(database: string): Promise<() => Promise<unknown>> {
  await target.query('CREATE PUBLICATION own');
  await onSource(
    database,
    `CREATE SUBSCRIPTION own CONNECTION 'host=${HOST} port=${target.port} user=postgres dbname=postgres' PUBLICATION own`,
  );
  return async () => {
    await onSource(database, 'DROP SUBSCRIPTION own');
    await target.query('DROP PUBLICATION own');
  };
}

async function cutOver(database: string, options: Options = {}) {
  const output = await importing(database, { reversible: true, ...options });
  expect(output).toMatch(/all rows are identical$/);
}

const rollBack = (database: string, options: Options = {}) =>
  importing(database, { rollback: true, ...options });

async function expectNothingLeft() {
  const left = `SELECT slot_name FROM pg_replication_slots UNION SELECT subname FROM pg_subscription
    UNION SELECT rolname FROM pg_roles WHERE rolname ~ 'tenure' UNION SELECT datname FROM pg_database WHERE datconnlimit = 0
    UNION SELECT setconfig::text FROM pg_db_role_setting WHERE setconfig::text ~ 'tenure|read_only'`;
  expect([await source.query(left), await target.query(left)]).toEqual([[], []]);
}

beforeAll(async () => {
  lab = Lab.open();
  const parameters = { fsync: 'off', wal_level: 'logical', log_statement: 'all' };
  source = await PostgresServer.create(lab, { name: 'source', parameters });
  target = await PostgresServer.create(lab, { name: 'target', parameters });
  writeFileSync(
    join(target.dataDir, 'pg_hba.conf'),
    'host all postgres all trust\nhost barred all all reject\nhost all all all scram-sha-256\n',
  );
  await Promise.all([source.start(), target.start()]);
  await source.query("CREATE ROLE clerk LOGIN PASSWORD 'clerk'");
});

afterAll(() => lab.close());

it('checks the way back before it changes anything', async () => {
  await create('barred');
  await onTarget('postgres', 'CREATE DATABASE barred');
  const check = (options: Options) => importing('barred', { reversible: true, ...options });
  expect(await check({})).toMatch(/cannot subscribe to the cluster.*pg_hba.conf rejects[^\n]*$/);
  expect(await check({ dbname: 'postgres', slot: { kept: false, lacking: ['db2'] } })).toMatch(
    /keep_logical_slots=true\. Also, --reversible needs another --dbname than postgres/,
  );
  const members = [target.port, await lab.port()].map((port) => ({ host: HOST, port }));
  expect(await check({ dbname: 'other', dryRun: true, slot: { members } })).toMatch(
    /could not follow a failover to 127.*nothing was changed$/s,
  );
  expect(await rollBack('barred')).toContain('does not follow "barred" of this cluster');
  await expectNothingLeft();
});

it('returns rows, sequences and unlogged tables, and neither a change nor a trigger twice', async () => {
  await create(
    'audited',
    `${SMALL}; CREATE TABLE audit (what text); ALTER TABLE audit REPLICA IDENTITY FULL;
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.audit VALUES (NEW.v); RETURN NULL; END';
    CREATE TRIGGER always AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION note(); ALTER TABLE t ENABLE ALWAYS TRIGGER always;
    CREATE UNLOGGED TABLE u (n int); CREATE TABLE emptied AS SELECT 1 AS n; ALTER TABLE emptied ADD PRIMARY KEY (n);
    CREATE MATERIALIZED VIEW total AS SELECT count(*)::int AS n FROM t; GRANT ALL ON t TO clerk;
    ALTER DATABASE audited CONNECTION LIMIT 20; REVOKE ALL ON DATABASE audited FROM PUBLIC;
    GRANT CONNECT ON DATABASE audited TO clerk`,
  );
  const insert = (v: string) => `INSERT INTO t (v) VALUES ('${v}') RETURNING id`;
  await cutOver('audited', { atPrompt: () => onSource('audited', insert('before')) });
  await expect(onSource('audited', 'SELECT', 'clerk')).rejects.toThrow('too many connections');
  await expect(onSource('audited', insert('forgotten'))).rejects.toThrow('read-only');
  expect(await importing('audited', { cleanup: true })).toContain('no unfinished import');
  expect(await importing('audited', { dbname: 'again' })).toContain('the source follows a cluster');
  await onTarget('audited', `${insert('after')}; INSERT INTO u VALUES (7); TRUNCATE emptied`);

  expect(await rollBack('audited', { dryRun: true })).toMatch(/nothing was changed$/);
  expect(await rollBack('audited')).toMatch(/Rollback complete.*All rows are identical/s);
  await expect(onTarget('audited', 'SELECT')).rejects.toThrow('not currently accepting');
  expect(await onSource('audited', insert('back'))).toEqual([{ id: 4 }]);
  expect(
    await onSource(
      'audited',
      `SELECT ARRAY(TABLE audit ORDER BY 1) AS audit, u.n AS u, total.n AS total, datconnlimit, EXISTS (TABLE emptied)
         FROM u, total, pg_database WHERE datname = 'audited'`,
    ),
  ).toEqual([
    { audit: ['after', 'back', 'before'], u: 7, total: 3, datconnlimit: 20, exists: false },
  ]);
  await expectNothingLeft();
  expect(readFileSync(source.log, 'utf8')).not.toMatch(/password=[\da-f]{48}/);
});

it('refuses to lose a new table, column or large object, until the source has it too', async () => {
  await create('migrated');
  await cutOver('migrated');
  const migration = `CREATE TABLE later (id serial); ALTER TABLE t ADD w int; SELECT lo_from_bytea(42, 'x')`;
  await onTarget('migrated', `${migration}; CREATE INDEX ON t (v)`);
  await onTarget('migrated', 'INSERT INTO later DEFAULT VALUES; UPDATE t SET w = 5');
  expect(await rollBack('migrated')).toMatch(
    /would lose .*"later" \(.*"t" \(.*column "w".*"later_id_seq" \(.*, large objects\. Make the same/,
  );
  await writeOnSource('migrated', migration);
  const late = await rollBack('migrated', {
    atPrompt: () => onTarget('migrated', 'CREATE VIEW late AS SELECT 1'),
  });
  expect(late).toMatch(/does not carry: tables.*can go on using the cluster$/);
  expect(await rollBack('migrated')).toMatch(
    /copies no definitions: .*indexes.*All rows are identical/s,
  );
  expect(await onSource('migrated', 'SELECT later.id, w FROM later, t')).toEqual([{ id: 1, w: 5 }]);
  await expectNothingLeft();
});

it('keeps the rows of an excluded table that the cluster has got anew', async () => {
  await create('excluded', `${SMALL}; CREATE TABLE log AS SELECT 1 AS n`);
  await cutOver('excluded', { excludeTable: ['log'] });
  await onTarget('excluded', 'CREATE TABLE log (n int)');
  expect(await rollBack('excluded')).toContain('left out "public"."log", so a rollback would');
  await onTarget('excluded', 'DROP TABLE log');
  expect(await rollBack('excluded')).toContain('All rows are identical');
  expect(await onSource('excluded', 'TABLE log')).toEqual([{ n: 1 }]);
});

it('after a failover, compares before it opens the source, and names a remedy', async () => {
  await create('forked');
  await cutOver('forked');
  await forceOnSource('forked', "INSERT INTO t VALUES (9, 'abandoned')");
  const options = { slot: { forked: true } };
  const output = await rollBack('forked', options);
  expect(output).toMatch(/differ in "public"."t" .*can go on using the cluster$/);
  await expect(onSource('forked', 'DELETE FROM t')).rejects.toThrow('read-only');
  await onTarget('forked', `${/ALTER PUBLICATION \w+ DROP TABLE/.exec(output)} t`);
  expect(await rollBack('forked', options)).toContain('All rows are identical');
  expect(await onSource('forked', 'TABLE t')).toEqual([{ id: 1, v: 'a' }]);
  await expectNothingLeft();
});

it('completes a rollback that was interrupted after it had opened the source', async () => {
  await create('interrupted');
  await cutOver('interrupted');
  expect(await rollBack('interrupted', { cancelAt: 'Rollback complete' })).toContain('Repeat the');
  expect(await importing('interrupted', { finish: true })).toContain('complete it with --rollback');
  expect(await rollBack('interrupted')).toContain('the interrupted rollback is complete');
  await expect(onTarget('interrupted', 'SELECT')).rejects.toThrow('not currently accepting');
  await expectNothingLeft();
});

it('refuses rows from a superuser who begins with READ WRITE, until the rollback', async () => {
  await create('guarded', `${SMALL}; ${PARTITIONED}`);
  await cutOver('guarded');
  const writes = [
    "INSERT INTO t VALUES (9, 'forgotten')",
    "UPDATE t SET v = 'forgotten'",
    'DELETE FROM events',
    'INSERT INTO events_2 VALUES (2)',
    'TRUNCATE events_1',
  ];
  for (const sql of writes)
    await expect(writeOnSource('guarded', sql), sql).rejects.toThrow('has moved to a cluster');
  await onTarget('guarded', 'TRUNCATE events_1; INSERT INTO events VALUES (1)');
  const reader = await source.connect({ ...PATIENT, database: 'guarded' });
  await reader.query('BEGIN; TABLE t');
  expect(await rollBack('guarded')).toContain('All rows are identical');
  await reader.end();
  for (const sql of writes) await onSource('guarded', sql);
  expect(await onSource('guarded', OWN_OBJECTS)).toEqual([]);
});

it('keeps a migration tool from recording its version on both sides', async () => {
  await create('versioned', `${SMALL}; CREATE TABLE versions (version int PRIMARY KEY)`);
  await cutOver('versioned');
  const [change, version] = ['ALTER TABLE t ADD w int', 'INSERT INTO versions VALUES (2)'];
  await expect(writeOnSource('versioned', `${change}; ${version}`)).rejects.toThrow(
    'has moved to a cluster',
  );
  await writeOnSource('versioned', change);
  await onTarget('versioned', `${change}; ${version}`);
  expect(await rollBack('versioned')).toContain('All rows are identical');
  expect(await onSource('versioned', 'TABLE versions')).toEqual([{ version: 2 }]);
});

it('names the tables that may have rows of their own before it gives up the way back', async () => {
  await create('abandoned');
  await cutOver('abandoned');
  await writeOnSource('abandoned', 'CREATE TABLE later AS SELECT 1; CREATE TABLE empty ()');
  const client = await source.connect({ ...PATIENT, database: 'abandoned' });
  const output = await importing('abandoned', {
    finish: true,
    atPrompt: () => Promise.reject(new Error('declined')),
  });
  expect(output).toMatch(/the cluster lacks any rows.*: "public"."later"\n.*declined$/s);
  expect(await importing('abandoned', { finish: true })).toContain('The source is closed');
  await expect(client.query('BEGIN READ WRITE; DELETE FROM t; COMMIT')).rejects.toThrow();
  await client.end();
  await source.query('ALTER DATABASE abandoned ALLOW_CONNECTIONS true');
  expect(await onSource('abandoned', OWN_OBJECTS)).toEqual([]);
});

it('does not bring back the rows of a dropped or detached partition, and names a dropped table', async () => {
  await create('pruned', `${SMALL}; ${PARTITIONED}`);
  await cutOver('pruned');
  await onTarget('pruned', 'INSERT INTO events VALUES (1)');
  const detach = 'ALTER TABLE events DETACH PARTITION events_2';
  await onTarget('pruned', `DROP TABLE events_1, t; ${detach}`);
  expect(await rollBack('pruned')).toMatch(
    /Error: .*only in the source, "public"."events_1" is a part of "public"."events".*"events_2"/,
  );
  await writeOnSource('pruned', `DROP TABLE events_1; ${detach}`);
  expect(await rollBack('pruned')).toMatch(
    /only the source has these tables.*"t".*All rows are identical, except that only the source has "public"."t"/s,
  );
  expect(await onSource('pruned', 'TABLE events')).toEqual([]);
});

it("stops the source's own subscriptions at the cut-over, and says so", async () => {
  await create('subscriber');
  const unsubscribe = await subscribe('subscriber');
  const output = await importing('subscriber', { reversible: true });
  expect(await onSource('subscriber', OWN_SUBSCRIPTION)).toEqual([{ subenabled: false }]);
  expect(output).toMatch(/subscriptions of the source are disabled.*: own\n/);
  expect(await rollBack('subscriber')).toMatch(
    /subscriptions of the source stay disabled.*: own\n/,
  );
  expect(await onSource('subscriber', OWN_SUBSCRIPTION)).toEqual([{ subenabled: false }]);
  await unsubscribe();
});

it('gives the source back unchanged if the cut-over fails in its last steps', async () => {
  await create('undone');
  const unsubscribe = await subscribe('undone');
  const blocker = await target.connect(PATIENT);
  const atPrompt = () => blocker.query('BEGIN; ALTER DATABASE undone CONNECTION LIMIT 0');
  const running = importing('undone', { reversible: true, atPrompt });
  // Only the opening of the target waits for the blocker.
  const cancel = `SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ 'RESET'`;
  await expect.poll(() => target.query(cancel), { timeout: WAIT_MS }).toHaveLength(1);
  await blocker.end();
  const output = await running;
  expect(output).toMatch(/was undone and can be run again$/);
  await onSource('undone', 'DELETE FROM t');
  expect(await onSource('undone', OWN_SUBSCRIPTION)).toEqual([{ subenabled: true }]);
  expect(await onSource('undone', OWN_OBJECTS)).toEqual([]);
  await unsubscribe();
  await expectNothingLeft();
});

it('finishes on the cluster alone, and later on the source', async () => {
  await create('finished');
  await cutOver('finished');
  const alone = { finish: true, source: '', dbname: 'finished' };
  expect(await importing('finished', alone)).toContain('no longer keeps WAL');
  expect(await rollBack('finished')).toContain('was dropped or invalidated on the target');
  expect(await importing('finished', { finish: true })).toContain('The source is closed');
  expect(await importing('finished', { finish: true })).toContain('has no way back');
  await expect(onSource('finished', 'SELECT')).rejects.toThrow('not currently accepting');
  expect(await onTarget('finished', 'TABLE pg_publication')).toEqual([]);
  await expectNothingLeft();
});
