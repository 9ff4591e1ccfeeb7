/** What PostgreSQL makes of the generated postgresql.conf. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { binDir } from '../../support/lab/binaries.ts';
import { guarantee } from '../../support/lab/failures.ts';
import {
  granted,
  type Node,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  standby,
  streaming,
  until,
} from '../lab.ts';

vi.setConfig({ testTimeout: 90_000 });

const lab = new PostgresLab();
let leader: Node;
beforeAll(async () => {
  leader = await primary(lab, 'leader', { binDir: binDir() });
}, 90_000);
afterAll(() => lab.close());

async function show(node: Node, name: string): Promise<unknown> {
  return (await lab.ask(node, `SELECT current_setting('${name}', true) AS value`))[0]?.value;
}

test('a primary keeps the default wal_retrieve_retry_interval', async () => {
  expect(await show(leader, 'wal_retrieve_retry_interval')).toBe('5s');
});

test("custom_conf overrides Tenure's defaults", async () => {
  const customConf = join(lab.folder, 'custom.conf');
  const method = (await show(leader, 'recovery_init_sync_method')) === null ? null : 'fsync';
  const more = method === null ? '' : `recovery_init_sync_method = ${method}\n`;
  writeFileSync(customConf, `wal_retrieve_retry_interval = 2s\n${more}`);
  const node = await standby(lab, 'custom', leader, { customConf, binDir: binDir() });
  expect(await show(node, 'wal_retrieve_retry_interval')).toBe('2s');
  expect(await show(node, 'recovery_init_sync_method')).toBe(method);
});

test('the file contains no errors after a promotion, nor after a reload by the next daemon', async () => {
  const errors = 'SELECT name, error FROM pg_file_settings WHERE error IS NOT NULL';
  const recoveryConf = { restore_command: 'false' };
  const node = await lab.node('promoted', { binDir: binDir() });
  await node.postgres.configure(settings({ recoveryConf }));
  await node.postgres.clone(leader.upstream, noProgress, never);
  await node.postgres.start('standby', leader.upstream, 60_000, noProgress, never);
  await streaming(node);
  expect(await show(node, 'wal_retrieve_retry_interval')).toBe('250ms');
  await guarantee('no recovery', () => node.postgres.promote(null, 60_000, granted));
  expect(await lab.ask(node, errors)).toEqual([]);
  const parameters = { work_mem: '7MB' };
  await lab.restarted(node).postgres.configure(settings({ recoveryConf, parameters }));
  await until('the reload', async () => (await show(node, 'work_mem')) === '7MB');
  expect(await lab.ask(node, errors)).toEqual([]);
  expect(await show(node, 'wal_retrieve_retry_interval')).toBe('5s');
});
