/** The time that `join` gives to the logins to many databases. */
import { expect, it, vi } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import { readNeeds } from '../../../src/machines/postgres/read-needs.ts';

const time = vi.hoisted(() => ({ now: 0 }));
vi.mock('../../../src/machines/postgres/sql.ts', () => ({
  localSql: async () => async (sql: string, database?: string) => {
    time.now += 100;
    if (database === 'd499') return [['extension', 'postgis']];
    const row = { datcollate: 'C', datctype: 'C', datallowconn: true, datconnlimit: -1 };
    const length = sql.includes('pg_database d') ? 500 : 0;
    return Array.from({ length }, (_, n) => [JSON.stringify({ ...row, datname: `d${n}` })]);
  },
}));

async function read(limitMs?: number) {
  vi.spyOn(clock, 'now').mockImplementation(() => time.now);
  const machine = { cluster: {}, layout: { tenure: '/nonexistent' } };
  return (
    await readNeeds(machine as never, { view: { config: {}, members: [] } } as never, limitMs)
  ).postgres;
}

it('reads every database for a machine that waits', async () => {
  expect(await read(600_000)).toMatchObject({ extensions: [{ name: 'postgis' }], unknown: [] });
});

it('answers an earlier release in time, and names what it left out', async () => {
  expect((await read()).unknown).toContain('the database d499 (there was no time left)');
});
