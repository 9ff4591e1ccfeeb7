/** `tenurectl reindex` on one machine, whose catalogs are made to record other versions than ICU provides. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { clock } from '../../src/base/clock.ts';
import { readMachine } from '../../src/machines/settings.ts';
import { collationDifferences } from '../../src/postgres/requirements/installed-collations.ts';
import { Lab, query } from '../support/lab/index.ts';
import { INIT, PORTS, siteIn, succeeded, type TestMachine } from './site.ts';

const DATABASE = `it's "odd"`;
const SCHEMA = `CREATE TABLE t (id int PRIMARY KEY, de text COLLATE "de-x-icu", sv text COLLATE "sv-x-icu", c text COLLATE "C");
  INSERT INTO t VALUES (1, 'a', 'a', 'a'), (2, 'a', 'b', 'b');
  CREATE INDEX by_de ON t (de); CREATE INDEX by_sv ON t (sv); CREATE INDEX by_c ON t (c)`;
const OUTDATE =
  "UPDATE pg_collation SET collversion = '1.0' WHERE collname IN ('de-x-icu', 'fr-x-icu')";

describe('reindex', { timeout: 120_000 }, () => {
  let lab: Lab;
  let db1: TestMachine;

  const inDatabase = async (sql: string): Promise<unknown[]> =>
    (await query({ ...db1.login(PORTS.postgres), database: DATABASE }, sql)).flatMap(Object.values);
  const files = () =>
    inDatabase("SELECT relfilenode FROM pg_class WHERE relname LIKE 'by\\_%' ORDER BY relname");
  const outdated = () =>
    inDatabase(
      'SELECT collversion FROM pg_collation WHERE collversion <> pg_collation_actual_version(oid) ORDER BY collname',
    );
  const reindex = (...args: string[]) => db1.run('reindex', ...args);

  /** Whether each of by_c, by_de and by_sv is rebuilt. */
  async function rebuiltBy(...args: string[]): Promise<boolean[]> {
    const before = await files();
    succeeded(await reindex(...args));
    return (await files()).map((file, index) => file !== before[index]);
  }

  beforeAll(async () => {
    lab = Lab.open();
    db1 = siteIn(lab)('db1');
    await db1.setUp(...INIT);
    await db1.values(`CREATE DATABASE "${DATABASE.replaceAll('"', '""')}"`);
    await query(
      { ...db1.login(PORTS.postgres), database: DATABASE },
      `DO $$ BEGIN ${SCHEMA}; END $$`,
    );
  }, 300_000);
  afterAll(() => lab.close());

  it('changes nothing while the versions match', async () => {
    expect((await reindex()).text).toContain('no index needs a rebuild');
  });

  it('rebuilds exactly the indexes of a changed collation, and refreshes the unused ones too', async () => {
    await inDatabase(OUTDATE);
    expect(await rebuiltBy('--dry-run')).toEqual([false, false, false]);
    expect(await outdated()).toEqual(['1.0', '1.0']);
    expect(await rebuiltBy('--force')).toEqual([false, true, false]);
    expect(await outdated()).toEqual([]);
  });

  it('rebuilds every index that depends on a library with --all', async () => {
    expect(await rebuiltBy('--all', '--force')).toEqual([false, true, true]);
    expect(await outdated()).toEqual([]);
  });

  it('records no new version while a unique index has duplicates', async () => {
    await inDatabase(OUTDATE);
    await inDatabase("UPDATE pg_index SET indisunique = true WHERE indexrelid = 'by_de'::regclass");
    const { text } = await reindex('--force');
    expect(text).toMatch(/REINDEX INDEX public.by_de; -- .*could not create unique index/);
    expect(text).not.toContain('Success');
    expect(await outdated()).toEqual(['1.0 (reindex unfinished)']);
    expect(await inDatabase('SELECT indexrelid FROM pg_index WHERE NOT indisvalid')).toEqual([]);
    await inDatabase('DELETE FROM t WHERE id = 2');
    expect(await rebuiltBy('--force')).toEqual([false, true, false]);
    expect(await outdated()).toEqual([]);
  });

  it("rebuilds an index on a function with unqualified names, by its owner's search_path", async () => {
    await inDatabase(`DO $$ BEGIN CREATE ROLE owner; CREATE SCHEMA "my tools" AUTHORIZATION owner;
      CREATE EXTENSION unaccent SCHEMA "my tools"; ALTER ROLE owner SET search_path = "my tools", public;
      SET LOCAL search_path = public, "my tools";
      CREATE FUNCTION bare(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT unaccent(''unaccent'', $1)';
      CREATE TABLE names AS SELECT 'é' COLLATE "de-x-icu" AS name; ALTER TABLE names OWNER TO owner;
      ALTER TABLE names ADD CHECK (bare(name) > '0'); CREATE INDEX wrapped ON names (bare(name)); END $$`);
    await inDatabase(OUTDATE);
    expect(succeeded(await reindex('--force'))).toContain('CONCURRENTLY public.wrapped');
    expect(await outdated()).toEqual([]);
  });

  // In German, ä comes before b, and equals a if accents are ignored. In Swedish, it is a letter after z.
  it.each([
    {
      what: 'a range partition',
      rest: `PARTITION BY RANGE (word COLLATE changing); CREATE TABLE low PARTITION OF words FOR VALUES FROM ('a') TO ('m');
        CREATE TABLE high PARTITION OF words DEFAULT`,
    },
    {
      what: 'a hash partition',
      rest: `PARTITION BY HASH (word COLLATE changing); CREATE TABLE even PARTITION OF words FOR VALUES WITH (MODULUS 2, REMAINDER 0);
        CREATE TABLE odd PARTITION OF words FOR VALUES WITH (MODULUS 2, REMAINDER 1)`,
    },
    {
      what: 'a check constraint',
      rest: "; ALTER TABLE words ADD CHECK (word COLLATE changing < 'm')",
    },
  ])('records no new version while rows break $what', async ({ rest }) => {
    await inDatabase(`DO $$ BEGIN DROP TABLE IF EXISTS words; DROP COLLATION IF EXISTS changing;
      CREATE COLLATION changing (provider = icu, locale = 'de-u-ks-level1', deterministic = false);
      CREATE TABLE words (word text) ${rest}; INSERT INTO words SELECT 'ä' || n FROM generate_series(1, 20) n;
      UPDATE pg_collation SET collversion = '1.0', colliculocale = 'sv-u-ks-level1' WHERE collname = 'changing'; END $$`);
    const { text } = await reindex('--force');
    expect(await outdated()).toEqual(['1.0 (reindex unfinished)']);
    const statements = text.match(/(UPDATE|SELECT \*) .* -- .*: \d+$/gm) ?? [];
    for (const one of statements) await inDatabase(one.replace('SELECT *', 'DELETE'));
    succeeded(await reindex('--force'));
    expect(await outdated()).toEqual([]);
    const findable = `SELECT count(*)::int FROM generate_series(1, 20) n
      WHERE (SELECT true FROM words WHERE word = ('ä' || n) COLLATE changing)`;
    expect(await inDatabase(findable)).toEqual([rest.includes('PARTITION') ? 20 : 0]);
  });

  it('finds the versions of a machine without data, as join needs them', async () => {
    const [icu, major] = await inDatabase(
      `SELECT pg_collation_actual_version('"sv-x-icu"'::regcollation) AS icu, current_setting('server_version_num')::int / 10000 AS major`,
    );
    const { bin_dir: binDir = '' } = await readMachine(db1.layout);
    const needed = { 'ICU sv': String(icu), 'ICU de': '1.0', libc: '1.0' };
    expect(await collationDifferences(needed, { binDir, version: Number(major), clock })).toEqual([
      expect.stringMatching(/^libc is 2\.\d+ here and 1\.0 in the cluster$/),
      expect.stringMatching(/^ICU de is 153\.[\d.]+ here and 1\.0 in the cluster$/),
    ]);
  });
});
