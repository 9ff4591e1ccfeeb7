/** Queries that a session prepares once for each connection. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import { clientConfig } from '../../../src/postgres/sql/connect.ts';
import { type Prepared, Session } from '../../../src/postgres/sql/session.ts';
import { PostgresLab, primary } from '../lab.ts';

const QUERY_MS = 20_000;
const NAMES: Prepared = {
  name: 'tenure_names',
  sql: 'SELECT name, prepare_time FROM pg_prepared_statements',
};

const lab = new PostgresLab();
let node: Awaited<ReturnType<typeof primary>>;
beforeAll(async () => {
  node = await primary(lab, 'a');
});
afterAll(async () => await lab.close());

function newSession(): Session {
  const config = clientConfig(node.upstream, node.options.superuser, 'postgres');
  return new Session({ clock, target: async () => config, loginMs: () => QUERY_MS });
}

test('a query is prepared once, and again on a new connection', async () => {
  using session = newSession();
  const run = () => session.query(NAMES, QUERY_MS);
  const [[first], second] = await Promise.all([run(), run()]);
  expect(second).toEqual([{ name: NAMES.name, prepare_time: first?.prepare_time }]);
  session.reset();
  expect(await run()).toMatchObject([{ name: NAMES.name }]);
});

test('a PREPARE that has failed is repeated', async () => {
  using session = newSession();
  const query: Prepared = { name: 'tenure_later', sql: 'SELECT count(*) FROM pg_temp.later' };
  await expect(session.query(query, QUERY_MS)).rejects.toThrow('does not exist');
  await session.query('CREATE TEMP TABLE later ()', QUERY_MS);
  expect(await session.query(query, QUERY_MS)).toEqual([{ count: '0' }]);
});

test('a statement that a cancelled PREPARE has left is used', async () => {
  using session = newSession();
  await session.query(`PREPARE ${NAMES.name} AS ${NAMES.sql}`, QUERY_MS);
  expect(await session.query(NAMES, QUERY_MS)).toMatchObject([{ name: NAMES.name }]);
});

test("the HA loop's queries are prepared", async () => {
  await node.postgres.observe({ searchWalEnd: false });
  await node.postgres.activity();
  const rows = await node.postgres.parts.session.query(NAMES.sql, QUERY_MS);
  expect(rows.map(({ name }) => name)).toEqual(
    expect.arrayContaining(['tenure_facts', 'tenure_activity']),
  );
});
