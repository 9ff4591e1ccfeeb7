/** Sound members raise no alarm while their files change. `TENURE_SCAN_ROUNDS` makes the run longer. */
import { expect, it, onTestFinished } from 'vitest';
import { type Node, never, PostgresLab, primary, standby } from '../postgres/lab.ts';
import { withScanners } from './members.ts';

const ROUNDS = Number(process.env.TENURE_SCAN_ROUNDS ?? 2);
const rows = (count: number): string =>
  `SELECT n, n % 9, repeat(md5(n::text), 4), ARRAY[n % 50], point(n, n % 31) FROM generate_series(1, ${count}) n`;
const table = (name: string, kind = ''): string =>
  `CREATE ${kind} TABLE ${name} (n int PRIMARY KEY, few int, word text, list int[], spot point)`;

/** Each list is repeated by a session of its own. */
const WORK: readonly (readonly string[])[] = [
  [
    'UPDATE hot SET few = few + 1, list = list || 1 WHERE n = (SELECT (random() * 3000)::int)',
    'SELECT FROM hot WHERE n % 97 = 0 FOR KEY SHARE',
    'BEGIN; DELETE FROM hot WHERE n % 501 = 0; ROLLBACK',
    `INSERT INTO hot ${rows(20)} ON CONFLICT (n) DO UPDATE SET word = 'again'`,
    "SELECT nextval('counter'), pg_sleep(0.05)",
  ],
  [
    `INSERT INTO shrinking ${rows(3000)}`,
    'VACUUM shrinking',
    'CHECKPOINT',
    'SELECT pg_sleep(1)',
    'DELETE FROM shrinking',
    'VACUUM shrinking',
    'SELECT pg_sleep(1)',
  ],
  [
    table('brief'),
    `INSERT INTO brief ${rows(2000)}`,
    'CREATE INDEX CONCURRENTLY ON brief (few)',
    'VACUUM FULL brief',
    'SELECT pg_sleep(1)',
    'REINDEX TABLE CONCURRENTLY brief',
    'ALTER TABLE brief SET UNLOGGED',
    'ALTER TABLE brief SET LOGGED',
    'TRUNCATE brief',
    'DROP TABLE brief',
    'VACUUM (FREEZE, ANALYZE) hot',
    `TRUNCATE scratch; INSERT INTO scratch ${rows(500)}`,
    'VACUUM FULL pg_class',
    'CREATE DATABASE brief TEMPLATE template0',
    'SELECT pg_sleep(1)',
    'DROP DATABASE brief WITH (FORCE)',
  ],
];

async function work(
  lab: PostgresLab,
  node: Node,
  statements: readonly string[],
  signal: AbortSignal,
) {
  const client = await lab.sql(node);
  while (!signal.aborted)
    for (const sql of statements)
      await client.query(sql).catch((error: { code?: string }) => {
        // Catalogs that are rewritten can deadlock with other DDL, whose later statements then fail too.
        if (!/^(40P01|42P0[147]|3D000|23505|55P03)$/.test(error.code ?? '')) throw error;
      });
}

it('finds nothing under DDL, VACUUM and checkpoints', { timeout: ROUNDS * 300_000 }, async () => {
  const lab = new PostgresLab();
  onTestFinished(() => lab.close());
  const first = await primary(lab, 'n1');
  const members = withScanners(first, await standby(lab, 'n2', first));
  onTestFinished(() => members.forEach(({ scanner }) => void scanner.close()));
  await lab.ask(
    first,
    `${table('hot')}; ${table('shrinking')}; ${table('scratch', 'UNLOGGED')}; CREATE SEQUENCE counter;
      CREATE INDEX ON hot (few); CREATE INDEX ON hot USING hash (few); CREATE INDEX ON hot USING brin (n);
      CREATE INDEX ON hot USING gin (list); CREATE INDEX ON hot USING gist (spot);
      CREATE INDEX ON hot USING spgist (spot); INSERT INTO hot ${rows(3000)}`,
  );
  const stop = new AbortController();
  const working = Promise.all(WORK.map((statements) => work(lab, first, statements, stop.signal)));
  working.catch(() => undefined);
  let undecided = 0;
  for (let round = 0; round < ROUNDS; round++)
    for (const { scanner } of members) {
      const result = await scanner.scan({ pace: round % 2 === 0 ? 'full' : 'limited' }, never);
      expect(result, JSON.stringify(result)).toMatchObject({
        outcome: 'passed',
        damagedMembers: [],
      });
      undecided += result.undecided.pages;
    }
  stop.abort();
  await working;
  expect(undecided).toBeGreaterThan(0);
  for (const { scanner, told } of members) {
    const result = await scanner.scan({ pace: 'full' }, never);
    expect([result.outcome, result.notCompared, told]).toEqual(['passed', [], []]);
  }
});
