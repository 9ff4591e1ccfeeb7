/** PgBouncer refuses clients after a failed server login, until a later one succeeds. */
import { expect, it, onTestFinished } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import type { Context } from '../../src/poolers/context.ts';
import { checkLookup } from '../../src/poolers/lookup-check.ts';
import { PgBouncer as Console, type Endpoint } from '../../src/poolers/pgbouncer.ts';
import { Lab, PostgresServer, query } from '../support/lab/index.ts';
import { PgBouncer, POOLER_ADMIN } from '../support/lab/pgbouncer.ts';

it('reports no cached failure, and lets the server login finish that clears it', async () => {
  const lab = Lab.open();
  onTestFinished(() => lab.close());
  const server = await PostgresServer.start(lab, { name: 'server' });
  const { username, password } = POOLER_ADMIN;
  const { host, port } = await PgBouncer.start(lab, server.port, {
    settings: {
      auth_user: username,
      min_pool_size: 0,
      server_login_retry: 0,
      query_wait_timeout: 3,
    },
  });
  const clock = new RealClock();
  const url = { host, port, user: POOLER_ADMIN, passwordFile: null, databases: [] };
  const pooler = new Console(clock, { url, host } as unknown as Endpoint);
  onTestFinished(() => pooler.close());
  const logins = async () => ({ databases: ['postgres'], roles: [] });
  const check = () => checkLookup({ clock, logins } as unknown as Context, pooler, []);
  const soon = { timeout: 20_000 };
  await expect.poll(check, soon).toMatchObject({ failed: [{ database: 'postgres' }] });
  // While a client waits, PgBouncer retries by itself.
  const pool = async () => (await pooler.show('POOLS')).find(({ user }) => user === username);
  await expect.poll(pool, soon).toMatchObject({ cl_waiting: '0', sv_login: '0' });

  await server.query(`CREATE ROLE ${username} LOGIN SUPERUSER PASSWORD '${password}'`);
  await server.query("CREATE ROLE app LOGIN PASSWORD 'secret'");

  expect(await check()).toMatchObject({ failed: [] });
  await expect.poll(check, soon).toMatchObject({ failed: [], unchecked: [] });
  const app = { host, port, user: 'app', password: 'secret' };
  expect(await query(app, 'SELECT user')).toEqual([{ user: 'app' }]);
});
