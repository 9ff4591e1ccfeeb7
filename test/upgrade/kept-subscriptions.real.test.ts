/** The data that a rollback returns to are those of a stopped standby, whose primary has a subscription. */
import { appendFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import type { Parts } from '../../src/postgres/parts.ts';
import { disable } from '../../src/replacement/logged-files.ts';
import { disableKeptSubscriptions } from '../../src/upgrade/kept-subscriptions.ts';
import { OLD } from '../ctl/maintenance/upgrade/site.ts';
import { binDir, Lab, PostgresServer } from '../support/lab/index.ts';

const STATE = `SELECT subenabled, current_setting('max_logical_replication_workers')::int > 0 AS "hasWorkers"
  FROM pg_subscription`;

let lab: Lab;
let primary: PostgresServer;

beforeAll(async () => {
  lab = Lab.open();
  primary = await PostgresServer.start(lab, { name: 'primary' });
  await primary.query('CREATE DATABASE closed');
  const client = await primary.connect({ database: 'closed' });
  await client.query(`CREATE SUBSCRIPTION feed CONNECTION 'host=127.0.0.1 port=${await lab.port()}'
    PUBLICATION feed WITH (connect = false); ALTER SUBSCRIPTION feed ENABLE`);
  await client.end();
  await primary.query('ALTER DATABASE closed ALLOW_CONNECTIONS false');
});
afterAll(() => lab.close());

async function keptData(name: string): Promise<PostgresServer> {
  const standby = await primary.standby(name, { slot: false });
  await standby.stop();
  await disable(standby.dataDir, () => undefined);
  return standby;
}

/** @returns the log */
async function disableIn({ dataDir, port }: PostgresServer): Promise<string> {
  const lines: string[] = [];
  const parts = {
    clock: new RealClock(),
    log: (_level: string, text: string) => lines.push(text),
    options: { scope: 'test', binNames: {} },
    listen: { port },
    configuration: { settings: { parameters: {} } },
  } as unknown as Parts;
  const work = { parts, signal: new AbortController().signal, onProgress: () => undefined };
  await disableKeptSubscriptions(work, dataDir, { version: OLD, system: '', binDir: binDir() });
  return lines.join('\n');
}

it('disables a subscription in a closed database despite ALTER SYSTEM, and can be repeated', async () => {
  const kept = await keptData('repeated');
  const settings = "default_transaction_read_only = on\nsynchronous_standby_names = '*'\n";
  await appendFile(join(kept.dataDir, 'postgresql.auto.conf'), settings);
  expect(await disableIn(kept)).toContain('disabled the subscription feed');
  expect(await disableIn(kept)).not.toContain('subscription');
  await kept.start();
  expect(await kept.query(STATE)).toEqual([{ subenabled: false, hasWorkers: true }]);
});

it('takes the workers away instead of ending a recovery that has a later timeline ahead', async () => {
  const kept = await keptData('behind');
  await writeFile(join(kept.dataDir, 'pg_wal', '000000020000000000000009'), '');
  expect(await disableIn(kept)).toMatch(/cannot disable .* not replayed.*ALTER SYSTEM RESET/);
  await kept.start();
  expect(await kept.query(STATE)).toEqual([{ subenabled: true, hasWorkers: false }]);
});
