/** What an upgrade does for collations, text search, statistics and logical slots. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Lab, type Node, query, withLab } from '../../../support/lab/index.ts';
import { needs } from '../../../support/needs.ts';
import { tenurectl } from '../site.ts';
import {
  NEW,
  NEW_BIN_DIR,
  NEWEST,
  NEWEST_BIN_DIR,
  OLD,
  startUpgradable,
  succeeds,
  UPGRADE,
} from './site.ts';

const ICU = `-it's "icu"`;
const WORDS = `CREATE TYPE pair AS (word text);
  CREATE TABLE words (id int PRIMARY KEY, word text CHECK (word >= '0'), doc jsonb, pairs pair[]);
  INSERT INTO words SELECT n, md5(n::text) FROM generate_series(1, 100) n;
  CREATE INDEX plain ON words (word);
  CREATE INDEX bytewise ON words (word COLLATE "C");`;
const IN_ICU = `${WORDS}
  CREATE INDEX expression ON words ((word < 'c'));
  CREATE INDEX partial ON words (id) WHERE word < 'c';
  CREATE INDEX of_json ON words (doc);
  CREATE INDEX of_rows ON words (pairs);
  ALTER TABLE words ADD CONSTRAINT exclusion EXCLUDE (word WITH =);
  CREATE TABLE ranged (word text PRIMARY KEY) PARTITION BY RANGE (word);
  CREATE TABLE part PARTITION OF ranged DEFAULT;
  INSERT INTO ranged SELECT word FROM words;
  CREATE TABLE parent (id int);
  CREATE TABLE child () INHERITS (parent);
  INSERT INTO child SELECT id FROM words;`;
/** The index `duplicated` cannot be rebuilt, as if two keys had become equal. */
const IN_PLAIN = `${WORDS}
  CREATE COLLATION own (provider = icu, locale = 'sv');
  CREATE INDEX predefined ON words (word COLLATE "de-x-icu");
  CREATE INDEX named ON words (id) WHERE word COLLATE own < 'c';
  CREATE FUNCTION key(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
  CREATE UNIQUE INDEX duplicated ON words (key(word) COLLATE "fr-x-icu");
  CREATE OR REPLACE FUNCTION key(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1; END';`;
/** Both versions of PostgreSQL may use one ICU library, so the catalogs are made to name an older one. */
const AGED = `UPDATE pg_collation SET collversion = '1.0' WHERE collprovider = 'i';
  UPDATE pg_database SET datcollversion = '1.0' WHERE datlocprovider = 'i'`;
const FILES = `SELECT relname || ' ' || relfilenode FROM pg_class
  WHERE relkind = 'i' AND relnamespace = 'public'::regnamespace ORDER BY relname`;

describe(
  'an upgrade that changes the versions of collations',
  needs(NEW > OLD, 'a newer PostgreSQL in TENURE_LAB_NEWER_BIN_DIR', { timeout: 600_000 }),
  () => {
    let lab: Lab;
    let node: Node;
    let outcome: Awaited<ReturnType<typeof tenurectl>>;
    const before = new Map<string, string[]>();
    const run = (database: string, sql: string) =>
      query({ host: node.address, port: node.postgresPort, database }, sql);
    const values = async (database: string, sql: string): Promise<string[]> =>
      (await run(database, sql)).flatMap(Object.values);
    const rebuilt = async (database: string) =>
      (await values(database, FILES))
        .filter((file) => !before.get(database)?.includes(file))
        .map((file) => file.split(' ')[0])
        .join(' ');

    beforeAll(async () => {
      lab = Lab.open();
      node = (await startUpgradable(lab, { nodes: 1, haproxy: false, pgbouncer: false })).node(
        'n1',
      );
      const options = "TEMPLATE template0 ENCODING 'UTF8' LOCALE 'C'";
      await node.query(
        `CREATE DATABASE "-it's ""icu""" ${options} LOCALE_PROVIDER icu ICU_LOCALE 'en'`,
      );
      await node.query(`CREATE DATABASE plain ${options}`);
      for (const [database, sql] of Object.entries({ [ICU]: IN_ICU, plain: IN_PLAIN })) {
        await run(database, `${sql} ${AGED}`);
        before.set(database, await values(database, FILES));
      }
      outcome = await tenurectl(lab, node, ...UPGRADE);
    }, 600_000);
    afterAll(() => lab?.close());

    it('names the databases, collations and indexes in its plan', () => {
      const [plan] = outcome.output.split('Requesting the upgrade');
      expect(plan).toMatch(
        /database plain, the collation "de-x-icu" changes from version 1\.0 to \d/,
      );
      expect(plan).toContain(`database ${ICU}, the default collation changes`);
      expect(plan).toContain('public.partial');
      expect(plan).toContain('the partition bounds of public.ranged');
      expect(plan).toContain('the constraint words_word_check of public.words');
    });

    it('rebuilds the indexes that depend on them, and no others', async () => {
      expect(await rebuilt(ICU)).toBe(
        'exclusion expression of_json of_rows part_pkey partial plain',
      );
      expect(await rebuilt('plain')).toBe('named predefined');
      expect(await values(ICU, "SELECT 1 FROM pg_database WHERE datcollversion = '1.0'")).toEqual(
        [],
      );
    });

    it('fails with the statements for an index that it could not rebuild, and doctor repeats them', async () => {
      const statements =
        /REINDEX INDEX public\.duplicated.*ALTER COLLATION "fr-x-icu" REFRESH VERSION/s;
      expect([outcome.code, outcome.output]).toEqual([1, expect.stringMatching(statements)]);
      expect(outcome.output).toContain('could not create unique index');
      expect(outcome.output).not.toContain('Success');
      const report = async () => (await tenurectl(lab, node, 'doctor')).output;
      await expect.poll(report, { timeout: 60_000 }).toMatch(statements);
    });

    it('keeps queries away from that index, and refuses a further upgrade, which would lose it', async () => {
      const sql = 'SELECT indexrelid::regclass FROM pg_index WHERE NOT indisvalid';
      expect(await values('plain', sql)).toEqual(['duplicated']);
      if (NEWEST === NEW) return;
      await succeeds(lab, node, 'upgrade', '--finish', '--force');
      const next = ['upgrade', '--to', String(NEWEST), '--bin-dir', NEWEST_BIN_DIR, '--dry-run'];
      expect((await tenurectl(lab, node, ...next)).output).toContain('plain await a rebuild');
    });

    it('gives statistics to partitioned tables and inheritance parents', async () => {
      const sql = 'SELECT tablename FROM pg_stats WHERE inherited ORDER BY 1';
      expect(await values(ICU, sql)).toEqual(['parent', 'ranged']);
    });
  },
);

it(
  'keeps logical slots through a failed upgrade, and the statistics that pg_upgrade carries over',
  needs(OLD >= 17 && NEW > OLD, 'an upgrade from PostgreSQL 17 or later', { timeout: 600_000 }),
  () =>
    withLab(async (lab) => {
      const dcs = { postgresql: { parameters: { wal_level: 'logical', autovacuum: 'off' } } };
      const cluster = await startUpgradable(lab, {
        nodes: 1,
        haproxy: false,
        pgbouncer: false,
        dcs,
      });
      const node = cluster.node('n1');
      await node.query(
        'CREATE VIEW outdated AS TABLE pg_stat_wal; CREATE TABLE t AS SELECT 1 AS id; ANALYZE t',
      );
      await node.query("SELECT pg_create_logical_replication_slot('feed', 'test_decoding')");
      // Under this name, the plugin is not in the default of output_plugin_libraries, like wal2json.
      await node.query(`SELECT set_config(name, '"test_decoding.so"', false) FROM pg_settings WHERE name = 'output_plugin_libraries';
        SELECT pg_create_logical_replication_slot('third_party', 'test_decoding.so')`);
      await node.query('INSERT INTO t VALUES (NULL)');
      const upgrade = [...UPGRADE, '--abandon-logical-slots'];
      expect((await tenurectl(lab, node, ...upgrade)).output).toContain('the upgrade failed');
      const changes = await node
        .query("SELECT data FROM pg_logical_slot_get_changes('feed', NULL, NULL)")
        .catch(String);
      expect.soft(changes).toContainEqual({ data: 'table public.t: INSERT: id[integer]:null' });
      await node.query('DROP VIEW outdated');
      await succeeds(lab, node, ...upgrade);
      expect(await node.query("SELECT FROM pg_file_settings WHERE name ~ 'output_plugin'")).toEqual(
        [],
      );
      expect(await node.query("SELECT null_frac FROM pg_stats WHERE tablename = 't'")).toEqual([
        { null_frac: 0 },
      ]);
    }),
);

const LOCALES = {
  icu: "LOCALE 'C.utf8' LOCALE_PROVIDER icu ICU_LOCALE 'en'",
  builtin: "LOCALE 'C' LOCALE_PROVIDER builtin BUILTIN_LOCALE 'C.UTF-8'",
  libc: "LOCALE 'C.utf8'",
};
const TEXTS = `CREATE EXTENSION pg_trgm; CREATE EXTENSION ltree; CREATE EXTENSION unaccent; CREATE EXTENSION citext;
  CREATE FUNCTION bare(text) RETURNS text IMMUTABLE LANGUAGE sql AS $$ SELECT public.unaccent('public.unaccent', $1) $$;
  CREATE FUNCTION "Outer key"(text) RETURNS text IMMUTABLE LANGUAGE sql RETURN bare($1);
  CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE sql RETURN 2 * $1;
  CREATE DOMAIN document AS tsvector;
  CREATE TABLE texts (id serial PRIMARY KEY, word text, name citext, paths ltree[], written document,
    words tsvector GENERATED ALWAYS AS (to_tsvector('german', word)) STORED,
    key text GENERATED ALWAYS AS (bare(word)) STORED, double int GENERATED ALWAYS AS (twice(id)) STORED,
    CONSTRAINT is_normal CHECK (normalize(word) <> ''));
  INSERT INTO texts (word) VALUES ('ΟΔΥΣΣΕΥΣ'), ('ÄPFEL'), ('Lehrerinnen'), ('𝐀'), ('ƛ');
  CREATE INDEX simple ON texts USING gin (to_tsvector('simple', word));
  CREATE INDEX stemmed ON texts USING gin (to_tsvector('german', word));
  CREATE INDEX trigrams ON texts USING gin (word gin_trgm_ops);
  CREATE INDEX labels ON texts USING gist (paths);
  CREATE INDEX wrapped ON texts ("Outer key"(word));
  CREATE INDEX capitals ON texts (upper(word));
  CREATE INDEX caseless ON texts (name);
  CREATE INDEX of_column ON texts USING gin (words);
  CREATE INDEX doubled ON texts (twice(id)) WHERE word <> '';
  CREATE MATERIALIZED VIEW summary AS SELECT bare(word) FROM texts;`;
const SEARCHES = [
  "to_tsvector('simple', word) @@ to_tsquery('simple', 'ΟΔΥΣΣΕΥΣ')",
  "to_tsvector('simple', word) @@ to_tsquery('simple', 'ÄPFEL')",
  "to_tsvector('german', word) @@ to_tsquery('german', 'Lehrerinnen')",
  "word LIKE '%ΟΔΥΣΣΕΥΣ'",
  "word LIKE 'ÄPFEL%'",
  `"Outer key"(word) = "Outer key"('𝐀')`,
  "upper(word) = upper('ƛ')",
];

describe(
  'an upgrade from PostgreSQL 17 to 18',
  needs(NEW === 17 && NEWEST === 18, 'PostgreSQL 18 in TENURE_LAB_NEWEST_BIN_DIR', {
    timeout: 600_000,
  }),
  () => {
    let lab: Lab;
    let node: Node;
    let output: string;
    const answers = new Set<number>();
    const before = new Map<string, string[]>();
    const run = (database: string, sql: string) =>
      query({ host: node.address, port: node.postgresPort, database }, sql);
    const values = async (database: string, sql: string): Promise<string[]> =>
      (await run(database, sql)).flatMap(Object.values);

    beforeAll(async () => {
      lab = Lab.open();
      const config = { postgresql: { bin_dir: NEW_BIN_DIR } };
      node = (
        await startUpgradable(lab, { nodes: 1, haproxy: false, pgbouncer: false, config })
      ).node('n1');
      for (const [name, locale] of Object.entries(LOCALES)) {
        await node.query(`CREATE DATABASE ${name} TEMPLATE template0 ENCODING 'UTF8' ${locale}`);
        await node.query(`ALTER DATABASE ${name} SET enable_seqscan = off`);
        await run(name, TEXTS);
        before.set(name, await values(name, FILES));
      }
      await run('builtin', 'CREATE ROLE app LOGIN; GRANT SELECT ON texts TO app');
      const app = { host: node.address, port: node.postgresPort, database: 'builtin', user: 'app' };
      const searching = setInterval(() => {
        query(app, `SELECT id FROM texts WHERE ${SEARCHES.at(-1)}`).then(
          (rows) => answers.add(rows.length),
          () => undefined,
        );
      }, 200);
      output = await succeeds(
        lab,
        node,
        'upgrade',
        '--to',
        '18',
        '--bin-dir',
        NEWEST_BIN_DIR,
        '--force',
      ).finally(() => clearInterval(searching));
    }, 600_000);
    afterAll(() => lab?.close());

    it('gives a client no wrong answer meanwhile', () => {
      expect([...answers]).toEqual([1]);
    });

    it.each(Object.keys(LOCALES))('leaves no index that misses rows with %s', async (database) => {
      for (const search of SEARCHES)
        expect
          .soft(await values(database, `SELECT id FROM texts WHERE ${search}`), search)
          .toHaveLength(1);
    });

    it.each([
      ['builtin', 'capitals caseless labels simple stemmed trigrams wrapped'],
      ['libc', 'labels simple stemmed wrapped'],
    ])('rebuilds with %s only %s', async (database, names) => {
      const changed = (await values(database, FILES)).filter(
        (file) => !before.get(database)?.includes(file),
      );
      expect(changed.map((file) => file.split(' ')[0]).join(' ')).toBe(names);
    });

    it('names the indexes in its plan, and the stored values also in its result', () => {
      const [plan, result] = output.split('Success');
      expect(plan).toContain('public.trigrams');
      for (const text of [plan, result]) {
        for (const name of [
          'texts.words',
          'texts.written',
          'texts.key',
          'view public.summary',
          'is_normal',
        ])
          expect(text).toContain(name);
        expect(text).not.toContain('texts.double');
      }
    });
  },
);
