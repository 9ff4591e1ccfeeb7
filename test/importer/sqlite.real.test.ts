/** Imports of SQLite files into a plain server: schema features, --data-only and a Django project. */
import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { runImport } from '../../src/importer/import.ts';
import type { ImportRequest } from '../../src/importer/request.ts';
import type { Credentials } from '../../src/postgres/options.ts';
import { Authority } from '../support/lab/certificates.ts';
import { guarantee } from '../support/lab/failures.ts';
import { ACCOUNTS, binDir, Lab, PostgresServer } from '../support/lab/index.ts';

const HOST = '127.0.0.1';

let lab: Lab;
let server: PostgresServer;
let authority: Authority;

beforeAll(async () => {
  lab = Lab.open();
  authority = new Authority(join(lab.folder, 'ca'));
  const { certfile, keyfile } = authority.issue('target');
  const tls = { ssl: 'on', ssl_cert_file: certfile, ssl_key_file: keyfile };
  const parameters = { fsync: 'off', TimeZone: 'America/New_York', ...tls };
  server = await PostgresServer.start(lab, { name: 'target', parameters });
  await server.query('CREATE ROLE app LOGIN');
});

afterAll(() => lab.close());

function sqliteFile(sql: string): string {
  const path = join(lab.folder, `${randomUUID()}.sqlite`);
  const db = new DatabaseSync(path, {
    enableForeignKeyConstraints: false,
    enableDoubleQuotedStringLiterals: true,
  });
  db.exec(`PRAGMA synchronous = OFF; ${sql}`);
  db.close();
  return path;
}

/** @returns the warnings */
async function importFile(
  source: string,
  dbname: string,
  options: Partial<ImportRequest> = {},
  login: Partial<Credentials> = {},
) {
  const warnings: string[] = [];
  await runImport(
    { method: 'sqlite', source, dbname, cutoverTimeoutMs: 0, ...options },
    {
      clock: new RealClock(),
      terminal: { say: () => {}, warn: (text) => warnings.push(text.replace('Warning: ', '')) },
      stop: new AbortController(),
      leader: async () => ({ host: HOST, port: server.port }),
      approved: async () => {},
      slot: () => Promise.reject(new Error('SQLite needs no slot')),
    },
    { superuser: { ...ACCOUNTS.superuser, ...login }, binDir: binDir() },
  );
  return warnings;
}

/** The rows of the last statement, as arrays. */
async function ask(database: string, sql: string) {
  const client = await server.connect({ database, statementMs: 60_000 });
  try {
    return [await client.query({ text: sql, rowMode: 'array' })].flat().at(-1)?.rows;
  } finally {
    await client.end();
  }
}

const succeeds = (work: () => unknown) =>
  Promise.resolve()
    .then(work)
    .then(
      () => true,
      (error: Error) => {
        expect(error.message).toMatch(/constraint|type json/);
        return false;
      },
    );

describe('a new schema', () => {
  /** A column list, and rows of which SQLite accepts some and refuses the others. */
  const RULES = [
    ['a INT CHECK (a >= 0 AND a <> 5)', '0', '-1', '5', 'NULL'],
    ["a TEXT CONSTRAINT known CHECK (a IN ('x', 'it''s', \"y\"))", "'it''s'", "'y'", "'X'"],
    ['a INT, b INT, CHECK (a / b NOT BETWEEN 2 AND 3) CHECK (-a % 2)', '7, 2', '3, 0', '4, 4'],
    ['a REAL, b DECIMAL CHECK (a * 1.5 + b > 1 /* ) */)', '0.5, 0.3', '0.5, 0.25'],
    ['a TEXT CHECK (length(trim(a)) > 1 AND a = lower(a))', "'Éa'", "'Ab'", "' a '"],
    ["a TEXT CHECK (a LIKE 'a\\_%' AND a NOT GLOB '*[^a-zA-Z\\]')", "'A\\bc'", "'a_b'"],
    ["a TEXT CHECK (a GLOB '[0-9]?.*')", "'1a.x'", "'1ax'"],
    ["a TEXT CHECK (a < 'a')", "'Z'", "'b'"],
    ["a TEXT COLLATE NOCASE CHECK (a IN ('on'))", "'ON'", "'off'"],
    [
      'a BOOLEAN CHECK (a IN (0, 1)), b INT CHECK (a OR b IS NOT NULL)',
      'TRUE, NULL',
      'FALSE, NULL',
    ],
    ['a INT, b INT, CHECK ((a IS NULL) + (b NOTNULL) = 1)', '1, 1', '1, NULL', 'NULL, 1'],
    [
      "a DATE, b DATE CHECK (b > a AND a >= '2020-01-01')",
      "'2020-01-01', '2021-01-01'",
      "'2019-01-01', NULL",
    ],
    [
      "a TEXT, b INT CHECK (CASE a WHEN 'x' THEN b > 0 ELSE ifnull(b, 0) = 0 END)",
      "'x', 1",
      "'y', 1",
    ],
    ['a TEXT CHECK ((JSON_VALID("a") OR "a" IS NULL))', "'{}'", 'NULL', "'{'"],
    [
      "a TEXT CHECK (substr(a, 1, 2) || 1 <> '''); --1' || instr(a, 'z') AND a <> '\\')",
      "'ab'",
      "'\\'",
    ],
    ['a TEXT UNIQUE COLLATE NOCASE', "'a'", "'A'", "'é'", "'É'"],
    ['a TEXT COLLATE RTRIM PRIMARY KEY', "'a'", "'a '", "'A'"],
    [
      'a INT, b BOOL); CREATE UNIQUE INDEX live ON @ (a DESC) WHERE (b = 1',
      '1, TRUE',
      '1, FALSE',
      '1, TRUE',
    ],
    ['a TEXT); CREATE UNIQUE INDEX folded ON @ (lower(a) DESC', "'a'", "'A'"],
  ].map(([columns = '', ...rows], at) => ({ table: `rule${at}`, columns, rows }));
  const RULE_TABLES = RULES.map(
    ({ table, columns }) => `CREATE TABLE ${table} (${columns.replace(' @ ', ` ${table} `)});`,
  ).join('\n');
  let warnings: string[];

  beforeAll(async () => {
    const file = sqliteFile(`${RULE_TABLES}
      CREATE TABLE Kinds (Id INTEGER PRIMARY KEY AUTOINCREMENT, Body BLOB SUB_TYPE TEXT, u uuid, j json, t time, b boolean);
      INSERT INTO Kinds VALUES (1, 'é', '0F8FAD5BD9CB469FA16570867728950E', '{"a":  1}', '09:30', 't'),
        (2, NULL, x'0f8fad5bd9cb469fa16570867728950f', 5, '23:59:59.5', 'f'), (9, NULL, NULL, NULL, NULL, 1);
      DELETE FROM Kinds WHERE Id = 9;
      CREATE INDEX By_Body ON Kinds (Body);
      CREATE TABLE date (id INTEGER PRIMARY KEY, a DATETIME DEFAULT '2024-01-01 10:00', b BOOL DEFAULT 'f',
        c TEXT DEFAULT "word", d INT DEFAULT (2 * -3), e INTEGER DEFAULT (strftime('%s', 'now')), f TIME DEFAULT CURRENT_TIME,
        g TEXT DEFAULT plain, h DATE DEFAULT CURRENT_DATE);
      CREATE TABLE line (n INT, twice INT AS (n * 2) STORED, label TEXT AS ('#' || n), last TEXT,
        zero REAL AS (-(n - 2.0)), other REAL AS ((n - 2.0) * -1)) STRICT;
      INSERT INTO line (n, last) VALUES (2, 'z');
      CREATE TABLE child (late REFERENCES kinds DEFERRABLE INITIALLY DEFERRED, early INT REFERENCES KINDS (id) NOT DEFERRABLE,
        gone INT, FOREIGN KEY (gone) REFERENCES Kinds ON DELETE SET NULL);
      INSERT INTO child VALUES (NULL, NULL, 2);
      CREATE TABLE Cache_1 (a); CREATE TABLE cache_2 (a TEXT); INSERT INTO cache_2 VALUES (char(0))`);
    warnings = await importFile(file, 'features', {
      lowerCaseNames: true,
      excludeTable: ['cache_*'],
    });
  });

  it('carries all of these features over', () => {
    expect(warnings.filter((text) => !/^the rowid|^COLLATE|accepts any type/.test(text))).toEqual(
      [],
    );
  });

  it('gives columns the type that their declaration names', async () => {
    const types = `SELECT string_agg(format_type(atttypid, NULL), ', ' ORDER BY attnum)
      FROM pg_attribute WHERE attrelid = 'kinds'::regclass AND attnum > 0`;
    expect(await ask('features', types)).toEqual([
      ['bigint, text, uuid, json, time without time zone, boolean'],
    ]);
    await guarantee('bad restore', async () =>
      expect(
        await ask('features', 'SELECT body, u, j::text, t, b FROM kinds WHERE id = 1'),
      ).toEqual([['é', '0f8fad5b-d9cb-469f-a165-70867728950e', '{"a":  1}', '09:30:00', true]]),
    );
  });

  it('folds names and leaves out tables', async () => {
    const names =
      "SELECT relname FROM pg_class WHERE relname ~* '^(cache|kinds$|by_body)' ORDER BY 1";
    expect(await ask('features', names)).toEqual([['by_body'], ['kinds']]);
    expect(await ask('features', 'INSERT INTO Kinds (Body) VALUES (1) RETURNING Id')).toEqual([
      ['10'],
    ]);
  });

  it.each(RULES)('accepts the same rows as SQLite with $columns', async ({ table, rows }) => {
    const db = new DatabaseSync(':memory:', { enableDoubleQuotedStringLiterals: true });
    db.exec(RULE_TABLES);
    const verdicts = { sqlite: [] as boolean[], postgres: [] as boolean[] };
    for (const row of rows) {
      const insert = `INSERT INTO ${table} VALUES (${row})`;
      verdicts.sqlite.push(await succeeds(() => db.exec(insert)));
      verdicts.postgres.push(await succeeds(() => ask('features', insert)));
    }
    expect(new Set(verdicts.sqlite).size).toBe(2);
    expect(verdicts.postgres).toEqual(verdicts.sqlite);
  });

  it('keeps defaults, in UTC whatever the time zone of the session', async () => {
    const insert = `INSERT INTO date DEFAULT VALUES RETURNING a, b, c, d, g, e = floor(extract(epoch FROM now())),
      h + f = date_trunc('second', now() AT TIME ZONE 'UTC')`;
    expect(await ask('features', insert)).toEqual([
      [new Date('2024-01-01T10:00Z'), false, 'word', '-6', 'plain', true, true],
    ]);
  });

  it('keeps generating columns', async () => {
    expect(await ask('features', 'INSERT INTO line (n) VALUES (5); TABLE line')).toEqual([
      ['2', '4', '#2', 'z', 0, 0],
      ['5', '10', '#5', null, -3, -3],
    ]);
  });

  it('keeps the deferral and the action of each foreign key', async () => {
    const childFirst = (column: string, id: number) =>
      ask(
        'features',
        `INSERT INTO child (${column}) VALUES (${id}); INSERT INTO kinds VALUES (${id})`,
      );
    await childFirst('late', 50);
    await expect(childFirst('early', 51)).rejects.toThrow('foreign key');
    await expect(ask('features', 'INSERT INTO child VALUES (52)')).rejects.toThrow('foreign key');
    expect(
      await ask('features', 'DELETE FROM kinds WHERE id = 2; SELECT count(gone) FROM child'),
    ).toEqual([['0']]);
  });
});

describe('the dry run', () => {
  it('names everything that the import leaves out or changes', async () => {
    const file = sqliteFile(`PRAGMA user_version = 7; PRAGMA ignore_check_constraints = ON;
      CREATE TABLE user (id INTEGER PRIMARY KEY, Mail TEXT COLLATE NOCASE, n INT UNIQUE ON CONFLICT REPLACE CHECK (n > 0),
        since DATETIME DEFAULT '', token TEXT DEFAULT (hex(randomblob(4))), ip inet CHECK (typeof(ip) = 'text'),
        raw BLOB, u uuid, j json, half DECIMAL AS (round(n / 2.0)));
      INSERT INTO user (n, since, raw, u) VALUES (0, NULL, 'text', 'no uuid');
      CREATE INDEX by_json ON user (j); CREATE INDEX by_path ON user (j ->> 'a');
      CREATE TABLE pairs (k TEXT PRIMARY KEY, a INT REFERENCES user, b INT REFERENCES skipped, c TEXT REFERENCES user (mail));
      INSERT INTO pairs VALUES (NULL, 99, NULL, NULL), (hex(randomblob(3000)), 1, NULL, NULL);
      CREATE TABLE skipped (id INTEGER PRIMARY KEY); CREATE TABLE django_migrations (name TEXT);
      CREATE TABLE visits (id uuid PRIMARY KEY, at DATETIME UNIQUE);
      INSERT INTO visits VALUES (randomblob(16), '2024-01-01 10:00'), (randomblob(16), '2024-01-01T11:00+01:00');
      CREATE VIEW names AS SELECT mail FROM user; CREATE TRIGGER touch AFTER UPDATE ON user BEGIN SELECT 1; END;
      CREATE VIRTUAL TABLE search USING fts5 (body); INSERT INTO search (rowid, body) VALUES (42, 'full text')`);
    const options = { excludeTable: ['skipped'] };
    const foretold = await importFile(file, 'losses', { ...options, dryRun: true });
    expect(foretold).toEqual(
      [
        'the rowid of table "django_migrations"',
        'the primary key of table "pairs" contains NULL and becomes a unique constraint',
        'the module fts5 of virtual table "search" is not imported; it becomes an ordinary table without the hidden columns "search", "rank"',
        'COLLATE NOCASE of column "user"."Mail" is not imported for queries',
        'column "user"."ip" is declared inet and becomes text',
        'column "user"."raw" becomes bytea, although it holds text',
        'column "user"."u" is declared uuid, but its values need type text',
        'ON CONFLICT REPLACE of table "user" is not imported',
        'view "names" is not imported',
        'trigger "touch" on "user" is not imported',
        'PRAGMA user_version = 7 is not imported',
        'import with --data-only --truncate',
        'such as "Mail"; if the application does not, use --lower-case-names',
        'which PostgreSQL reserves: "user"',
        'index "by_json" on "user" is not imported (target: data type json',
        'index "by_path" on "user" is not imported',
        `the default '' of "user"."since" is not imported`,
        'the default hex(randomblob(4)) of "user"."token" is not imported',
        'the expression that generates "user"."half" is not imported',
        `CHECK (typeof(ip) = 'text') of "user" is not imported`,
        'the foreign key on "pairs" ("b"), whose referenced key is missing or excluded, is not imported',
        'the foreign key on "pairs" ("c") is not imported (target: there is no unique constraint',
        'the primary key of "pairs" is imported only if PostgreSQL can compress',
        'unique index (at) on "visits" is not imported (some of its values are equal',
        'CHECK (n > 0) of "user" is not imported (some rows violate it)',
        'the foreign key on "pairs" ("a") is not imported (some rows refer to no row of "user")',
      ].map((text) => expect.stringContaining(text)),
    );
    await expect(ask('losses', 'SELECT')).rejects.toThrow('does not exist');
    const subjects = (warnings: string[]) => new Set(warnings.map((text) => text.split(' is ')[0]));
    expect(subjects(await importFile(file, 'losses', options))).toEqual(subjects(foretold));
    expect(await ask('losses', 'SELECT rowid, body FROM search')).toEqual([['42', 'full text']]);
  });

  it('refuses a table that PostgreSQL cannot create', async () => {
    await expect(
      importFile(sqliteFile('CREATE TABLE box (xmin REAL)'), 'box', { dryRun: true }),
    ).rejects.toThrow(/table "box" .*"xmin" conflicts with a system column/);
  });
});

it("passes pgloader's warnings on", async () => {
  const bin = lab.path('bin');
  const script = "#!/bin/sh\necho '2026-01-01T00:00:00Z WARNING odd value'; echo 'DETAIL: more'\n";
  writeFileSync(join(bin, 'pgloader'), script, { mode: 0o755 });
  vi.stubEnv('PATH', `${bin}:${process.env.PATH}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  const file = sqliteFile('CREATE TABLE t (id INTEGER PRIMARY KEY)');
  expect(await importFile(file, 'warned')).toEqual(['pgloader: odd value DETAIL: more']);
});

it('loads with sslmode=require into a server that has a private CA', async () => {
  const file = sqliteFile('CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (7)');
  await importFile(file, 'encrypted', {}, { sslmode: 'require', sslrootcert: authority.file });
  expect(await ask('encrypted', 'SELECT id::int FROM t')).toEqual([[7]]);
});

describe('--data-only', () => {
  const REPLACE = { dataOnly: true, truncate: true };
  const STATE = `SELECT (SELECT array_agg(id) FROM parent), (SELECT last_value FROM parent_id_seq),
    (SELECT count(*) FROM audit), (SELECT tgenabled FROM pg_trigger WHERE tgname = 'audit')`;

  beforeAll(async () => {
    await server.query('CREATE DATABASE made');
    await ask(
      'made',
      `CREATE TYPE mood AS ENUM ('calm'); CREATE DOMAIN code AS varchar(3); CREATE SCHEMA app;
      CREATE TABLE parent (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, c code UNIQUE DEFERRABLE, m mood, n numeric(4, 1),
        r real, at timestamp(3), day date, span interval, twice int GENERATED ALWAYS AS (id * 2) STORED);
      CREATE TABLE app.child (id serial, parent int REFERENCES parent, doc jsonb) PARTITION BY RANGE (parent);
      CREATE TABLE app.child_all PARTITION OF app.child DEFAULT;
      CREATE TABLE audit (id int); INSERT INTO parent DEFAULT VALUES;
      CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.audit VALUES (1); RETURN NULL; END';
      CREATE TRIGGER audit AFTER INSERT OR DELETE ON parent FOR EACH ROW EXECUTE FUNCTION audit();
      ALTER TABLE parent ENABLE ALWAYS TRIGGER audit`,
    );
  });

  const parent = (column: string, rows: string) =>
    `CREATE TABLE parent (id INTEGER PRIMARY KEY, ${column}); INSERT INTO parent (${column}) VALUES ${rows};`;

  it.each([
    [
      parent('c', "('long')"),
      `"c" (character varying(3) in the target) cannot hold 'long' exactly`,
    ],
    [parent('n', '(1.25)'), `"n" (numeric(4,1) in the target) cannot hold '1.25' exactly`],
    [parent('r', '(16777217)'), `"r" (real in the target) cannot hold '16777217' exactly`],
    [parent('day', "('2024-01-01 10:00')"), '"day" (date in the target) cannot hold'],
    [parent('at', "('now')"), "the value 'now', which is neither an ISO 8601 date"],
    [parent('span', '(5)'), '"span" (interval in the target) has a value of unknown unit'],
    [parent('m', "('angry')"), 'column "parent"."m" (public.mood in the target): target: invalid'],
    [parent('c', "('a'), ('a')"), 'parent_c_key'],
    [parent('extra', '(1)'), 'the target has no column "parent"."extra"'],
    [`${parent('c', '(1)')} CREATE TABLE other AS SELECT 1`, 'the target has no table "other"'],
    [`${parent('c', '(1)')} CREATE TABLE child AS SELECT 7 AS parent`, 'child_parent_fkey'],
  ])('changes nothing if the rows do not fit (%#)', async (sql, message) => {
    const before = await ask('made', STATE);
    for (const dryRun of [true, false])
      await expect(importFile(sqliteFile(sql), 'made', { ...REPLACE, dryRun })).rejects.toThrow(
        message,
      );
    await guarantee('bad restore', async () => expect(await ask('made', STATE)).toEqual(before));
  });

  it('converts values, fires no trigger and advances sequences', async () => {
    const file = sqliteFile(`CREATE TABLE Child (Parent, doc);
      CREATE TABLE Parent (Id INTEGER PRIMARY KEY AUTOINCREMENT, c, m, n, r, at, day, twice AS (id * 2));
      INSERT INTO Parent VALUES (5, 12, 'calm', 0.1 + 0.2, 0.1, '2024-01-01T10:00+02:00', '2024-01-01 00:00:00'),
        (6, NULL, NULL, 3, NULL, 1700000000123, NULL), (8, NULL, NULL, NULL, NULL, NULL, NULL);
      DELETE FROM Parent WHERE Id = 8;
      WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 4500)
        INSERT INTO Child SELECT 5, CAST(json_object('i', i, 's', '\\"{,') AS BLOB) FROM n`);
    const before = await ask('made', STATE);
    const foretold = await importFile(file, 'made', { ...REPLACE, dryRun: true });
    expect(await ask('made', STATE)).toEqual(before);
    expect(foretold).toEqual([
      'column app.child."id" is not in the file and gets its default',
      'column public.parent."span" is not in the file and gets its default',
      'these tables of the target get no rows: public.audit',
      '--truncate deletes the rows that the target has in public.parent',
      expect.stringContaining('milliseconds: 1700000000123 becomes 2023-11-14T22:13:20.123Z'),
    ]);
    expect(await importFile(file, 'made', REPLACE)).toEqual(foretold);
    await guarantee('bad restore', async () => {
      expect(await ask('made', 'SELECT parent::text FROM parent ORDER BY id')).toEqual([
        ['(5,12,calm,0.3,0.1,"2024-01-01 08:00:00",2024-01-01,,10)'],
        ['(6,,,3.0,,"2023-11-14 22:13:20.123",,,12)'],
      ]);
      expect(
        await ask('made', "SELECT max(id), count(DISTINCT doc), min(doc ->> 's') FROM app.child"),
      ).toEqual([[4500, '4500', '\\"{,']]);
      expect(await ask('made', STATE)).toEqual([[[5, 6], '9', '0', 'A']]);
    });
    expect(await importFile(file, 'made', { ...REPLACE, excludeTable: ['parent'] })).toContainEqual(
      expect.stringContaining('child_parent_fkey on app.child links imported rows with rows'),
    );
  });
});

it('moves a Django project, which then works', async () => {
  const file = join(lab.folder, 'django.sqlite');
  const onSqlite = { ENGINE: 'django.db.backends.sqlite3', NAME: file };
  const onPostgres = {
    ENGINE: 'django.db.backends.postgresql',
    NAME: 'django',
    USER: 'app',
    HOST,
    PORT: server.port,
  };
  const manage = (database: object, ...args: string[]) =>
    execa('/usr/bin/python3', ['-B', join(import.meta.dirname, 'django/manage.py'), ...args], {
      env: { DATABASE: JSON.stringify(database) },
    });
  await server.query('CREATE DATABASE django OWNER app');
  await manage(onSqlite, 'migrate');
  await manage(onSqlite, 'fill');
  await manage(onPostgres, 'migrate');

  await expect(importFile(file, 'django', { dataOnly: true, dryRun: true })).rejects.toThrow(
    /already hold rows: public.auth_permission, .*--truncate/,
  );
  await importFile(file, 'django', { dataOnly: true, truncate: true });

  await manage(onPostgres, 'migrate', '--check');
  const { stdout } = await manage(onPostgres, 'use');
  await guarantee('bad restore', () =>
    expect(JSON.parse(stdout)).toEqual({
      cart: 3,
      logins: [true, false],
      permissions: ['shop.add_order'],
      lamp: ['0.30', '00ff', '999999.99'],
      byJson: '0f8fad5b-d9cb-469f-a165-70867728950e',
      ids: [1, 3, 2],
    }),
  );
});
