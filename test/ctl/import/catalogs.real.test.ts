/** What an import from PostgreSQL carries over or names beforehand. Plain servers stand in for the leader. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { messageOf } from '../../../src/base/errors.ts';
import { runImport } from '../../../src/importer/import.ts';
import type { ImportRequest } from '../../../src/importer/request.ts';
import { guarantee } from '../../support/lab/failures.ts';
import { ACCOUNTS, binDir, Lab, PostgresServer, query, waitFor } from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';
import { needs } from '../../support/needs.ts';

const NEWER_BIN_DIR = process.env.TENURE_LAB_NEWER_BIN_DIR;
const WAIT_MS = 90_000;
const PATIENT = { connectMs: WAIT_MS, statementMs: WAIT_MS };
const COMMON = { fsync: 'off', shared_preload_libraries: 'pg_cron', 'cron.database_name': 'jobs' };

let lab: Lab;
let source: PostgresServer;
let target: PostgresServer;

const onSource = (database: string, sql: string) =>
  query({ ...PATIENT, port: source.port, user: 'mover', database }, sql);
const onTarget = (database: string, sql: string, login = {}) =>
  query({ ...PATIENT, port: target.port, database, ...login }, sql);

async function create(on: typeof onSource, database: string, sql: string) {
  await on('postgres', `CREATE DATABASE ${database}`);
  await on(database, sql);
}

interface Options extends Partial<ImportRequest> {
  readonly user?: string;
  readonly port?: number;
  /** Selects the logical method, and runs at the prompt. */
  readonly atPrompt?: (output: readonly string[]) => Promise<unknown>;
}

/** Everything that the import prints. A failure is the last line, after "Error: ". */
async function importing(database: string, options: Options = {}): Promise<string> {
  const { user = 'mover', port = target.port, atPrompt, ...request } = options;
  const output: string[] = [];
  const print = (text: string) => void output.push(text);
  await runImport(
    {
      method: atPrompt ? 'logical' : 'dump',
      source: `postgresql://${user}@127.0.0.1:${source.port}/${database}`,
      cutoverTimeoutMs: WAIT_MS,
      ...request,
    },
    {
      clock: new RealClock(),
      terminal: { say: print, warn: print },
      stop: new AbortController(),
      leader: async () => ({ host: '127.0.0.1', port }),
      approved: async () => void (await atPrompt?.(output)),
      slot: async () => ({
        members: [{ host: '127.0.0.1', port }],
        kept: false,
        lacking: [],
        forked: false,
      }),
    },
    { superuser: ACCOUNTS.superuser, binDir: binDir() },
  ).catch((error: unknown) => print(`Error: ${messageOf(error)}`));
  return output.join('\n');
}

async function imported(database: string, options: Options = {}): Promise<string> {
  const output = await importing(database, options);
  expect(output).toMatch(options.dryRun ? /nothing was changed$/ : /all rows are identical$/);
  return output;
}

const globals = () =>
  onTarget(
    'postgres',
    `SELECT datname::text FROM pg_database UNION ALL SELECT rolname FROM pg_roles
     UNION ALL SELECT setconfig::text FROM pg_db_role_setting ORDER BY 1`,
  );

const AUDITED = `CREATE TABLE t (id serial PRIMARY KEY); CREATE TABLE audit (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), what text);
  CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.audit (what) VALUES (tg_name); RETURN NULL; END';
  CREATE TRIGGER always AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION note(); ALTER TABLE t ENABLE ALWAYS TRIGGER always;`;

beforeAll(async () => {
  lab = Lab.open();
  source = await PostgresServer.create(lab, {
    name: 'source',
    parameters: { ...COMMON, wal_level: 'logical', TimeZone: 'Asia/Tokyo' },
  });
  target = await PostgresServer.create(lab, {
    name: 'target',
    parameters: { ...COMMON, TimeZone: 'UTC', logging_collector: 'on' },
  });
  writeFileSync(
    join(target.dataDir, 'pg_hba.conf'),
    'host all postgres all trust\nhost all barred all reject\nhost all all all scram-sha-256\n',
  );
  await Promise.all([source.start(), target.start()]);
  await source.query("CREATE ROLE mover LOGIN SUPERUSER PASSWORD 'mover'");
});

afterAll(() => lab.close());

describe('the logical method', () => {
  it("leaves the source's password in no file of the target", async () => {
    const password = 'Un1que:\\secret';
    await source.query(`CREATE ROLE secretive LOGIN SUPERUSER PASSWORD '${password}'`);
    const rules = join(source.dataDir, 'pg_hba.conf');
    writeFileSync(rules, `host all secretive all scram-sha-256\n${readFileSync(rules, 'utf8')}`);
    await source.query('SELECT pg_reload_conf()');
    await create(onSource, 'secret', 'CREATE TABLE t (n int PRIMARY KEY)');
    await imported('secret', {
      user: 'secretive',
      password,
      atPrompt: () => onSource('secret', 'INSERT INTO t VALUES (1)'),
    });
    await target.query('CHECKPOINT');
    const found = spawnSync('grep', ['-rlF', 'Un1que', target.dataDir], { encoding: 'utf8' });
    expect(found).toMatchObject({ stdout: '', status: 1 });
  });

  it('fires no trigger, rule or event trigger twice, and restores their modes', async () => {
    await create(
      onSource,
      'audited',
      `${AUDITED}
      CREATE TRIGGER replica AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION note(); ALTER TABLE t ENABLE REPLICA TRIGGER replica;
      CREATE UNLOGGED TABLE u (n int);
      CREATE RULE rule AS ON INSERT TO u DO ALSO INSERT INTO audit (what) VALUES ('rule'); ALTER TABLE u ENABLE ALWAYS RULE rule;
      CREATE MATERIALIZED VIEW total AS SELECT count(*)::int AS n FROM t;
      CREATE FUNCTION ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.audit (what) VALUES (tg_tag); END';
      CREATE EVENT TRIGGER ddl ON ddl_command_end EXECUTE FUNCTION ddl(); ALTER EVENT TRIGGER ddl ENABLE ALWAYS`,
    );
    const output = await importing('audited', {
      atPrompt: () =>
        onSource('audited', 'INSERT INTO t VALUES (1), (2); INSERT INTO u VALUES (1)'),
    });
    await guarantee('bad restore', async () =>
      expect(
        await onTarget('audited', "SELECT what FROM audit WHERE what !~ 'PUBLICATION' ORDER BY 1"),
        output,
      ).toEqual([{ what: 'always' }, { what: 'always' }, { what: 'rule' }]),
    );
    expect(output).toMatch(/all rows are identical$/);
    expect(
      await onTarget(
        'audited',
        `SELECT n, ARRAY(SELECT tgenabled::text FROM pg_trigger ORDER BY tgname) AS triggers, evtenabled, ev_enabled
           FROM total, pg_event_trigger, pg_rewrite WHERE rulename = 'rule'`,
      ),
    ).toEqual([{ n: 2, triggers: ['A', 'R'], evtenabled: 'A', ev_enabled: 'A' }]);
  });

  it('shows why a change cannot be applied', async () => {
    await create(onSource, 'conflict', 'CREATE TABLE t (id int PRIMARY KEY)');
    const output = await importing('conflict', {
      async atPrompt(lines) {
        await onTarget('conflict', 'INSERT INTO t VALUES (1)');
        await onSource('conflict', 'INSERT INTO t VALUES (1)');
        await waitFor('the import to fail', WAIT_MS, () => lines.includes('Cleaning up'));
      },
    });
    expect(output).toContain('Warning: the subscription failed to apply a change');
    expect(output).toMatch(
      /Error: .* duplicate key value violates unique constraint "t_pkey".*undone/,
    );
  });

  it(
    'applies changes under FORCE ROW LEVEL SECURITY on a newer version',
    needs(NEWER_BIN_DIR, 'a newer PostgreSQL in TENURE_LAB_NEWER_BIN_DIR'),
    async () => {
      const [bin, data, port] = [String(NEWER_BIN_DIR), lab.path('newer'), await lab.port()];
      await run([
        join(bin, 'initdb'),
        '-D',
        data,
        '-U',
        'postgres',
        '-A',
        'trust',
        '--no-sync',
        '--locale=C',
      ]);
      const server = await lab.spawn(
        [join(bin, 'postgres'), '-D', data, '-p', String(port), '-h', '127.0.0.1', '-k', '', '-F'],
        { name: 'newer', cwd: lab.folder },
      );
      await waitFor('the newer server', WAIT_MS, () => query({ port }, 'SELECT 1'));
      await create(
        onSource,
        'secured',
        `CREATE ROLE keeper; CREATE TABLE t (id int PRIMARY KEY); ALTER TABLE t OWNER TO keeper;
       ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; CREATE POLICY p ON t TO keeper USING (id > 1);
       SELECT lo_create(7); GRANT SELECT ON LARGE OBJECT 7 TO keeper`,
      );
      await imported('secured', {
        port,
        binDir: bin,
        atPrompt: () => onSource('secured', 'INSERT INTO t VALUES (1), (2)'),
      });
      expect(
        await query(
          { ...PATIENT, port, database: 'secured' },
          "SELECT id, lomacl::text ~ 'keeper=r' AS granted FROM t, pg_largeobject_metadata ORDER BY 1",
        ),
      ).toEqual([
        { id: 1, granted: true },
        { id: 2, granted: true },
      ]);
      await server.end('SIGINT', WAIT_MS);
    },
  );
});

describe('the dry run', () => {
  it('names functions that need a search_path, with a remedy that works', async () => {
    await create(
      onSource,
      'paths',
      `CREATE EXTENSION unaccent; CREATE TABLE t (v text); INSERT INTO t VALUES ('é');
       CREATE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT unaccent($1)'; CREATE INDEX ON t (plain(v));
       CREATE FUNCTION valid(text) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN unaccent($1) <> ''; END$$;
       ALTER TABLE t ADD CHECK (valid(v));
       CREATE FUNCTION total() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM t'; CREATE MATERIALIZED VIEW m AS SELECT total()`,
    );
    const remedies = (await importing('paths', { dryRun: true })).match(
      /ALTER FUNCTION .*? = public/g,
    );
    expect(remedies).toEqual([
      'ALTER FUNCTION public.valid(text) SET search_path = public',
      'ALTER FUNCTION public.plain(text) SET search_path = public',
    ]);
    await onSource('paths', String(remedies?.join(';')));
    await imported('paths');
    expect(await onTarget('paths', 'TABLE m')).toEqual([{ total: '1' }]);
  });

  it('restores the schema, names every object that fails, and leaves nothing', async () => {
    await create(
      onSource,
      'rehearsed',
      `CREATE ROLE newcomer; ALTER ROLE newcomer SET work_mem = '5MB'; CREATE TABLE t (n int); ALTER TABLE t OWNER TO newcomer;
       CREATE POLICY p ON t TO newcomer USING (true); COMMENT ON POLICY p ON t IS 'all';
       CREATE FUNCTION pg_catalog.local(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1';
       CREATE INDEX one ON t (pg_catalog.local(n)); CREATE VIEW two AS SELECT pg_catalog.local(1)`,
    );
    const before = await globals();
    expect(await importing('rehearsed', { dryRun: true })).toMatch(
      /Error: the import would fail: .*VIEW two: function .* does not exist.*INDEX one: function/,
    );
    expect(await globals()).toEqual(before);
    await onSource('rehearsed', 'DROP FUNCTION pg_catalog.local CASCADE');
    await imported('rehearsed', { dryRun: true });
    expect(await globals()).toEqual(before);
  });

  it('names what is left out or changes, and the warnings of the tools', async () => {
    await create(
      onSource,
      'lossy',
      `CREATE ROLE tenant LOGIN; CREATE ROLE loader; ALTER ROLE loader SET session_preload_libraries = absent;
       GRANT SET ON PARAMETER log_statement TO tenant;
       CREATE EXTENSION postgres_fdw; CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '/nowhere', dbname 'far');
       CREATE USER MAPPING FOR mover SERVER far OPTIONS (password 'hunter2');
       CREATE TABLE t (n int PRIMARY KEY, up int REFERENCES t); ALTER TABLE t DISABLE TRIGGER ALL; GRANT SELECT ON t TO tenant;
       CREATE INDEX broken ON t (up); UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'broken'::regclass;
       CREATE FUNCTION loud(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
         AS $$BEGIN RAISE WARNING 'loud function'; RETURN 1; END$$; CREATE INDEX ON t ((n + loud(1)))`,
    );
    const output = await imported('lossy', { dryRun: true, user: 'tenant' });
    for (const warning of [
      /user mappings.*: mover on server far/,
      /session_preload_libraries of ROLE "loader" is not copied/,
      /invalid indexes are not imported: public.broken/,
      /disabled triggers.*: constraint t_up_fkey/,
      /not copied: GRANT SET ON PARAMETER log_statement TO tenant/,
      /TimeZone = 'Asia\/Tokyo' \(here 'UTC'\)/,
      /Warning: pg_restore: loud function/,
    ])
      expect(output).toMatch(warning);
    expect(output).not.toContain('hunter2');
  });

  it('names the roles that could not log in, and does not cut their clients off', async () => {
    await create(
      onSource,
      'logins',
      `SET password_encryption = md5; CREATE ROLE legacy LOGIN PASSWORD 'legacy'; RESET password_encryption;
       CREATE ROLE modern LOGIN PASSWORD 'modern'; CREATE ROLE trusted LOGIN; CREATE ROLE barred LOGIN PASSWORD 'barred'`,
    );
    const output = await imported('logins', { dryRun: true });
    expect(output).toMatch(/role legacy cannot log in .*MD5 password.*scram-sha-256 in line 3/);
    expect(output).toMatch(/role barred cannot log in .*no pg_hba rule/);
    expect(output).toMatch(/trusted may be unable to log in .*no password/);
    expect(output).not.toMatch(/modern.* log in/);
    const logical = () => importing('logins', { method: 'logical' });
    expect(await logical()).toMatch(/Error: .*lock out.*role legacy/);
    await onSource('logins', "ALTER ROLE legacy PASSWORD 'legacy'");
    const client = await source.connect({ ...PATIENT, database: 'logins', user: 'barred' });
    expect(await logical()).toMatch(/Error: .*lock out.*role barred/);
    await client.query('SELECT');
    await client.end();
  });
});

it('explains a login problem once, and only names the role again before the cut-over', async () => {
  await create(onSource, 'reminded', 'CREATE ROLE forgetful LOGIN');
  const lines = (await imported('reminded', { method: 'logical' })).split('\n');
  expect(lines.filter((line) => /^Warning.*forgetful/.test(line))).toEqual([
    expect.stringMatching(/may be unable to log in .*no password/),
    expect.stringMatching(/^Warning: the login problems above remain for these roles: /),
  ]);
});

it('disables the jobs and foreign servers that would act on the source', async () => {
  await create(
    onSource,
    'jobs',
    `CREATE EXTENSION pg_cron; CREATE EXTENSION postgres_fdw; CREATE TABLE t (n int PRIMARY KEY);
     SELECT cron.schedule('yearly', '0 0 29 2 *', 'DELETE FROM t'); GRANT USAGE ON SCHEMA cron TO PUBLIC;
     CREATE SERVER self FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '${source.port}');
     CREATE USER MAPPING FOR PUBLIC SERVER self OPTIONS (user 'mover');
     CREATE FOREIGN TABLE f (n int) SERVER self OPTIONS (table_name 't')`,
  );
  const enable = /yearly.* disabled.*in the cluster: (.*)/.exec(
    await imported('jobs', { dryRun: true }),
  );
  expect(await importing('jobs', { dryRun: true, dbname: 'other' })).toContain(
    '--exclude-extension pg_cron',
  );
  await imported('jobs', { dbname: 'other', excludeExtension: ['pg_cron'] });
  const active = () => onTarget('jobs', 'SELECT active FROM cron.job');
  await imported('jobs', {
    atPrompt: async () => expect(await active()).toEqual([{ active: false }]),
  });
  expect(await active()).toEqual([{ active: false }]);
  await expect(onTarget('jobs', 'INSERT INTO f VALUES (1)')).rejects.toThrow('could not connect');
  await onTarget('jobs', String(enable?.[1]));
  expect(await onTarget('jobs', 'SELECT active, nodeport FROM cron.job')).toEqual([
    { active: true, nodeport: target.port },
  ]);
});

it('leaves out tables, schemas, extensions and roles, with what depends on them', async () => {
  await create(
    onSource,
    'partial',
    `CREATE ROLE vendor; CREATE ROLE stays; CREATE EXTENSION citext; REVOKE ALL ON FUNCTION citext_eq FROM PUBLIC;
     CREATE TABLE "Log ""é" (id serial PRIMARY KEY, v citext) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF "Log ""é" DEFAULT;
     CREATE TYPE mood AS ENUM ('a', 'b', 'c', 'd', 'e', 'f'); CREATE TABLE moods (m mood) PARTITION BY HASH (m);
     CREATE TABLE m0 PARTITION OF moods FOR VALUES WITH (MODULUS 2, REMAINDER 0); CREATE TABLE m1 PARTITION OF moods FOR VALUES WITH (MODULUS 2, REMAINDER 1);
     INSERT INTO moods SELECT unnest(enum_range(NULL::mood));
     CREATE TABLE kept (id int REFERENCES "Log ""é"); INSERT INTO "Log ""é" VALUES (1); INSERT INTO kept VALUES (1);
     ALTER TABLE kept OWNER TO vendor; GRANT SELECT ON kept TO stays; GRANT SELECT ON moods TO vendor, stays;
     CREATE VIEW recent AS TABLE part; COMMENT ON VIEW recent IS 'gone'; GRANT SELECT ON recent TO stays;
     CREATE SCHEMA scratch; CREATE TABLE scratch.t (n int)`,
  );
  expect(await importing('partial', { excludeTable: ['typo'] })).toContain('typo matches nothing');
  expect(await importing('partial', { excludeExtension: ['citext'] })).toMatch(
    /needed by table public."Log/,
  );
  const output = await imported('partial', {
    excludeTable: ['public.Log*é'],
    excludeSchema: ['scratch'],
    excludeExtension: ['citext'],
    excludeRole: ['vendor'],
  });
  expect(output).toContain(
    'left out too: constraint kept_id_fkey on table public.kept, view public.recent\n',
  );
  expect(
    await onTarget(
      'partial',
      `SELECT id, to_regrole('vendor') AS role, to_regtype('citext') AS type, to_regnamespace('scratch') AS schema,
         has_table_privilege('stays', 'kept', 'SELECT') AND has_table_privilege('stays', 'moods', 'SELECT') AS granted,
         ARRAY(SELECT relname::text FROM pg_class WHERE relnamespace = 'public'::regnamespace ORDER BY 1) AS relations FROM kept`,
    ),
  ).toEqual([
    {
      id: 1,
      role: null,
      type: null,
      schema: null,
      granted: true,
      relations: ['kept', 'm0', 'm1', 'moods'],
    },
  ]);
});

describe('--data-only', () => {
  it('fills the tables that migrations made, and empties them after a failure', async () => {
    await create(
      onSource,
      'rows',
      `${AUDITED} CREATE TABLE child (t int, old int); CREATE TABLE versions (n int);
       INSERT INTO t DEFAULT VALUES; INSERT INTO child VALUES (9); INSERT INTO versions VALUES (1); SELECT lo_from_bytea(5, 'x')`,
    );
    await create(
      onTarget,
      'rows',
      `${AUDITED} ALTER SEQUENCE t_id_seq RENAME TO renamed; CREATE TABLE child (added bool DEFAULT true, t bigint REFERENCES t);
       CREATE TABLE versions AS SELECT 2 AS n`,
    );
    expect(await importing('rows', { dataOnly: true, dryRun: true })).toContain(
      'lacks these columns: "public"."child"."old"',
    );
    await onSource('rows', 'ALTER TABLE child DROP old');
    expect(await importing('rows', { dataOnly: true })).toContain(
      'already hold rows: public.versions',
    );
    const options = { dataOnly: true, excludeTable: ['versions'] };
    expect(await importing('rows', options)).toMatch(/violate foreign keys.*child_t_fkey.*emptied/);
    const counts = () =>
      onTarget(
        'rows',
        'SELECT n, (SELECT count(*) FROM audit) AS audit, (SELECT count(*) FROM pg_largeobject) AS large FROM versions',
      );
    expect(await counts()).toEqual([{ n: 2, audit: '0', large: '0' }]);
    await onSource('rows', 'UPDATE child SET t = 1');
    await imported('rows', { dataOnly: true, truncate: true });
    expect(await onTarget('rows', 'INSERT INTO t DEFAULT VALUES RETURNING id')).toEqual([
      { id: 2 },
    ]);
    expect(await counts()).toEqual([{ n: 1, audit: '2', large: '1' }]);
    expect(await onTarget('rows', 'TABLE child')).toEqual([{ added: true, t: '1' }]);
  });

  it('keeps a row that a client commits after the first check', async () => {
    await create(onSource, 'raced', 'CREATE TABLE t AS SELECT 1 AS n');
    await create(onTarget, 'raced', 'CREATE TABLE t (n int)');
    const client = await target.connect({ ...PATIENT, database: 'raced' });
    await client.query('BEGIN; INSERT INTO t VALUES (2)');
    const output = importing('raced', { dataOnly: true });
    await waitFor(
      'the import to wait for the client',
      WAIT_MS,
      async () => (await target.query('SELECT FROM pg_locks WHERE NOT granted')).length > 0,
    );
    await client.query('COMMIT');
    await client.end();
    expect(await output).toMatch(/already hold rows: public.t; .*--exclude-table$/);
    expect(await onTarget('raced', 'TABLE t')).toEqual([{ n: 2 }]);
  });

  it('refuses the writes of a session that has stayed connected, which a failure would delete', async () => {
    const schema = `CREATE TABLE t (n int PRIMARY KEY) PARTITION BY RANGE (n); CREATE TABLE part PARTITION OF t DEFAULT`;
    await create(onSource, 'open', schema);
    await create(onTarget, 'open', schema);
    const client = await target.connect({ ...PATIENT, database: 'open' });
    const write = (table: string) =>
      client.query(`INSERT INTO ${table} VALUES (1)`).then(() => 'acknowledged', messageOf);
    const answers: string[] = [];
    const output = await importing('open', {
      dataOnly: true,
      async atPrompt() {
        answers.push(await write('t'), await write('part'));
        throw new Error('interrupted');
      },
    });
    expect(output).toMatch(/interrupted.*emptied/);
    expect(answers).toEqual(Array(2).fill(expect.stringContaining('import is filling it')));
    expect(await write('t')).toBe('acknowledged');
    await client.end();
    expect(await onTarget('open', 'SELECT tgname FROM pg_trigger')).toEqual([]);
  });

  it('works with the logical method', async () => {
    const schema = 'CREATE TABLE t (id serial PRIMARY KEY); CREATE UNLOGGED TABLE u (n int)';
    await create(onSource, 'live', schema);
    await create(onTarget, 'live', `${schema}; ALTER TABLE u ADD added int DEFAULT 7`);
    await imported('live', {
      dataOnly: true,
      atPrompt: () => onSource('live', 'INSERT INTO t DEFAULT VALUES; INSERT INTO u VALUES (3)'),
    });
    expect(await onTarget('live', "SELECT *, nextval('t_id_seq') FROM t, u")).toEqual([
      { id: 1, n: 3, added: 7, nextval: '2' },
    ]);
  });
});

// Last, because it changes the source's roles for good.
it('gives no role a right that it did not have, and keeps those that it had', async () => {
  await onTarget(
    'postgres',
    "CREATE ROLE resident LOGIN PASSWORD 'resident'; CREATE ROLE staff IN ROLE pg_read_server_files",
  );
  await create(
    onSource,
    'managed',
    `ALTER ROLE postgres NOSUPERUSER NOBYPASSRLS; CREATE ROLE staff; CREATE ROLE resident LOGIN; CREATE ROLE admins SUPERUSER ROLE resident;
     CREATE ROLE deploy LOGIN PASSWORD 'deploy' IN ROLE postgres, staff; ALTER ROLE deploy SET role = postgres;
     ALTER ROLE resident SET work_mem = '6MB'; ALTER DATABASE managed OWNER TO postgres;
     CREATE TABLE lent (n int); GRANT SELECT ON lent TO postgres; INSERT INTO lent VALUES (1);
     ALTER TABLE lent ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON lent TO postgres USING (true);
     CREATE FUNCTION quiet() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
     CREATE EVENT TRIGGER quiet ON sql_drop EXECUTE FUNCTION quiet(); UPDATE pg_event_trigger SET evtowner = 'staff'::regrole;
     SET ROLE postgres; CREATE TABLE t (id serial PRIMARY KEY); CREATE TYPE pair AS (a int); CREATE DOMAIN d int; SELECT lo_create(9);
     ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO resident;
     CREATE FUNCTION super() RETURNS bool SECURITY DEFINER LANGUAGE sql AS 'SELECT rolsuper FROM pg_roles WHERE rolname = current_user'`,
  );
  const output = await imported('managed');
  const as = (user: string, sql: string) => onTarget('managed', sql, { user, password: user });
  for (const [user, role] of [
    ['deploy', 'postgres'],
    ['deploy', 'staff'],
    ['resident', 'admins'],
  ] as const)
    await expect(as(user, `SET ROLE ${role}`)).rejects.toThrow('permission denied');
  expect(output).toMatch(/role postgres is a superuser in the cluster but not in the source/);
  expect(output).toContain('GRANT "admins" TO "resident", GRANT "staff" TO "deploy"');
  await as(
    'deploy',
    'ALTER TABLE t ADD v text; INSERT INTO t DEFAULT VALUES; CREATE TABLE later (); SELECT lo_get(9)',
  );
  expect(await as('deploy', 'SELECT super(), n FROM lent')).toEqual([{ super: false, n: 1 }]);
  expect(await as('resident', "SELECT current_setting('work_mem'), count(*) FROM later")).toEqual([
    { current_setting: '6MB', count: '0' },
  ]);
});
