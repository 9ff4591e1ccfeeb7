import { expect, it } from 'vitest';
import { reconnect } from '../../../src/machines/pgbouncer/reconnect.ts';
import { PoolerConsole } from '../../../src/postgres/sql/pooler-console.ts';
import { known, UNKNOWN } from '../../ctl/doctor/facts.ts';

it.each([
  ['no password is stale', known([]), ['RECONNECT "crm"', 'RECONNECT "shop"'], ['wiki']],
  [
    "shop's is stale",
    known([{ database: 'shop', role: 'web' }]),
    ['RECONNECT "crm"'],
    ['shop', 'wiki'],
  ],
  ['the stale passwords are unknown', UNKNOWN, [], ['crm', 'shop', 'wiki']],
])('spares a database that is logging in, and more if %s', async (_what, stale, commands, left) => {
  const sent: string[] = [];
  const query = async (sql: string) => {
    if (sql !== 'SHOW POOLS') sent.push(sql);
    return [{ database: 'wiki', sv_login: '1' }];
  };
  const admin = new PoolerConsole({ query, close: () => undefined }, 1000);
  expect(await reconnect(admin, ['crm', 'shop', 'wiki'], stale)).toEqual(left);
  expect(sent).toEqual(commands);
});
