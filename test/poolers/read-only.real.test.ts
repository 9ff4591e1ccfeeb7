/** The clients of real PgBouncers when the server's default_transaction_read_only changes. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { isAtLeast } from '../../src/base/program-versions.ts';
import { PgBouncer as Console, type Endpoint } from '../../src/poolers/pgbouncer.ts';
import { Renewal } from '../../src/poolers/renewal.ts';
import { connect, Lab, PostgresServer } from '../support/lab/index.ts';
import { PgBouncer, POOLER_ADMIN } from '../support/lab/pgbouncer.ts';
import { needs } from '../support/needs.ts';

const NEWER = process.env.TENURE_LAB_NEWER_PGBOUNCER_DIR;
const SOON = { timeout: 60_000, interval: 100 };
const FOUND = {
  routes: [{ address: '', databases: ['postgres'], check: 'delay' as const }],
  unidentified: [],
  misrouted: [],
};

async function start(program?: string) {
  const lab = Lab.open();
  onTestFinished(() => lab.close());
  const server = await PostgresServer.start(lab, { name: 'server' });
  const { host, port } = await PgBouncer.start(lab, server.port, program ? { program } : {});
  const url = { host, port, user: POOLER_ADMIN, passwordFile: null, databases: [] };
  const pooler = new Console(new RealClock(), { url, host } as unknown as Endpoint);
  onTestFinished(() => pooler.close());
  return {
    pooler,
    login: async (database = 'postgres') => {
      const client = await connect({ host, port, database });
      // Since version 1.23, PgBouncer stops only after its clients have left.
      onTestFinished(() => client.end());
      const mode = () =>
        client.query('SHOW transaction_read_only').then(
          ({ rows }) => rows[0].transaction_read_only,
          () => 'disconnected',
        );
      return { client, mode };
    },
    /** @returns a function that advances the renewal, and tells whether it is complete */
    async turn(value: 'on' | 'off') {
      await server.query(`ALTER SYSTEM SET default_transaction_read_only = ${value}`);
      await server.query('SELECT pg_reload_conf()');
      await expect
        .poll(() => server.query('SHOW transaction_read_only'), SOON)
        .toEqual([{ transaction_read_only: value }]);
      const renewal = new Renewal({ log: () => undefined }, value === 'on');
      return () => renewal.advance(pooler, async () => FOUND).then(() => renewal.isComplete);
    },
  };
}

it(
  "disconnects this cluster's clients of PgBouncer 1.26, after their open transactions",
  needs(NEWER, 'a newer PgBouncer', { timeout: 120_000 }),
  async () => {
    const { login, turn } = await start(join(NEWER ?? '', 'pgbouncer'));
    const [idle, busy, foreign] = [await login(), await login(), await login('template1')];
    await busy.client.query('BEGIN');
    const advance = await turn('on');
    await expect.poll(() => advance().then(idle.mode), SOON).toBe('disconnected');
    expect(await advance()).toBe(false);
    await busy.client.query('COMMIT');
    await expect.poll(advance, SOON).toBe(true);
    const meanwhile = await login();
    expect([await busy.mode(), await meanwhile.mode()]).toEqual(['disconnected', 'on']);

    await expect.poll(await turn('off'), SOON).toBe(true);
    expect([await meanwhile.mode(), await (await login()).mode()]).toEqual(['disconnected', 'off']);
    expect(await foreign.mode()).not.toBe('disconnected');
  },
);

it('leaves the clients of an earlier version connected', { timeout: 120_000 }, async ({ skip }) => {
  const { pooler, login, turn } = await start();
  skip(isAtLeast(await pooler.version(), '1.26'), 'needs a PgBouncer before 1.26');
  const { mode } = await login();
  for (const value of ['on', 'off'] as const) {
    await expect.poll(await turn(value), SOON).toBe(true);
    await expect.poll(mode, SOON).toBe(value);
  }
});
