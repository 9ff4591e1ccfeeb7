/** The client gate on a real primary (field D39): who can connect, how it is detected, and that it always opens. */
import { existsSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Client } from 'pg';
import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  type Node,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  standby,
  until,
} from '../lab.ts';

const lab = new PostgresLab();
let node: Node;

beforeAll(async () => {
  node = await primary(lab, 'a');
  await lab.ask(node, 'CREATE ROLE app LOGIN');
}, 60_000);
afterAll(async () => await lab.close());

/** An ordinary client's connection error, or null if it connects. */
async function app(): Promise<string | null> {
  const client = new Client({
    host: '127.0.0.1',
    port: node.port,
    user: 'app',
    database: 'postgres',
  });
  client.on('error', () => undefined);
  try {
    await client.connect();
    return null;
  } catch (error) {
    return String((error as { code?: unknown }).code);
  } finally {
    client.end().catch(() => undefined);
  }
}

async function shut(of = node): Promise<boolean> {
  const { doorShut, sql } = await of.postgres.observe({ searchWalEnd: false });
  expect(sql.known).toBe(true);
  return doorShut === true;
}

async function restart(door: boolean): Promise<void> {
  await node.postgres.stop('immediate', { becomeStandby: false, timeoutMs: 20_000 });
  await node.postgres.start('primary', null, 20_000, noProgress, never, door);
}

const stateDir = (): string => join(dirname(node.dataDir), 'a.tenure');
const doors = (): string[] => readdirSync(stateDir()).filter((name) => name.includes('hba'));
const conf = (): string => readFileSync(join(node.dataDir, 'postgresql.conf'), 'utf8');
const hba = (): string => join(node.dataDir, 'pg_hba.conf');

test("follows tenure.client_networks while it is closed, and leaves the operator's file as it was", async () => {
  const rules = readFileSync(hba(), 'utf8');
  const rejected = async (): Promise<unknown> =>
    await lab.ask(node, "SELECT address FROM pg_hba_file_rules WHERE auth_method = 'reject'");
  const admit = async (...admittedNetworks: string[]): Promise<unknown> =>
    await node.postgres.configure(settings({ admittedNetworks }));
  await admit('0.0.0.0/1', '::/0');
  await restart(true);
  expect(await rejected()).toEqual([{ address: '128.0.0.0' }]);
  await admit('0.0.0.0/1', '128.0.0.0/2', '::/0');
  expect(await rejected()).toEqual([{ address: '192.0.0.0' }]);
  expect(await app()).toBe('28000');
  await node.postgres.openClientGate();
  expect(await rejected()).toEqual([{ address: '192.0.0.0' }]);
  await node.postgres.configure(settings({}));
  expect(readFileSync(hba(), 'utf8')).toBe(rules);
}, 60_000);

test('rejects clients but not the daemon or standbys, and the next daemon opens it', async () => {
  const rules = readFileSync(hba(), 'utf8');
  await restart(true);
  expect(await shut()).toBe(true);
  expect(await app()).toBe('28000');
  const b = await standby(lab, 'b', node);
  expect(await shut(b)).toBe(false);

  node = lab.restarted(node);
  expect(await shut()).toBe(true);
  await node.postgres.configure(settings({ parameters: { work_mem: '5MB' } }));
  await node.postgres.setSynchronousNames(null, 20_000);
  expect(await app()).toBe('28000');

  await node.postgres.openClientGate();
  await until('the client gets in', async () => (await app()) === null);
  expect(await shut()).toBe(false);
  expect(await shut(lab.restarted(node))).toBe(false);
  expect(readFileSync(hba(), 'utf8')).toBe(rules);
  const { sql } = await node.postgres.observe({ searchWalEnd: false });
  expect(sql.known && sql.value.pendingRestart).toEqual([]);
  await node.postgres.openClientGate();
  expect(await app()).toBeNull();
}, 60_000);

test('later rule changes apply, and a start without a gate removes its files', async () => {
  const tight = ['host all postgres 127.0.0.1/32 trust', 'host replication all 127.0.0.1/32 trust'];
  await node.postgres.configure(settings({ pgHba: tight }));
  await until('the client is out', async () => (await app()) === '28000');
  await node.postgres.configure(settings());
  await until('the client is in', async () => (await app()) === null);
  expect(conf()).toContain('tenure-hba');
  await restart(false);
  expect(await app()).toBeNull();
  expect(await shut()).toBe(false);
  expect(conf()).not.toContain('tenure-hba');
  expect(doors()).toEqual([]);
}, 60_000);

test('the next daemon finishes opening the gate after a crash', async () => {
  await restart(true);
  // The link points to the user's file, but PostgreSQL has not reloaded.
  const link = join(stateDir(), 'tenure-hba');
  rmSync(link);
  symlinkSync(node.dataDir, link);
  node = lab.restarted(node);
  expect(await shut()).toBe(true);
  expect(await app()).toBe('28000');
  await node.postgres.openClientGate();
  await until('the client gets in', async () => (await app()) === null);
  expect(await shut()).toBe(false);

  await restart(true);
  // The daemon's state is lost.
  rmSync(link);
  rmSync(join(stateDir(), 'tenure-hba.shut'), { recursive: true });
  node = lab.restarted(node);
  expect(await shut()).toBe(true);
  await node.postgres.openClientGate();
  await until('the client gets in', async () => (await app()) === null);
}, 60_000);

test("the user's hba_file and its lists are never changed, and apply again", async () => {
  const own = join(lab.folder, 'rules');
  const list = join(lab.folder, 'people');
  const text = 'host all @people 127.0.0.1/32 trust\nhost replication all 127.0.0.1/32 trust\n';
  writeFileSync(own, text);
  writeFileSync(list, 'postgres\napp\n');
  await node.postgres.configure(settings({ pgHba: null, parameters: { hba_file: own } }));
  await restart(true);
  expect(await app()).toBe('28000');
  expect(await shut()).toBe(true);
  await node.postgres.openClientGate();
  await until('the client gets in', async () => (await app()) === null);
  expect(readFileSync(own, 'utf8')).toBe(text);
  writeFileSync(list, 'postgres\n');
  await lab.ask(node, 'SELECT pg_reload_conf()');
  await until('the list applies', async () => (await app()) === '28000');
  writeFileSync(list, 'postgres\napp\n');
}, 60_000);

test('the gate stays closed until an invalid pg_hba.conf is corrected', async () => {
  const own = join(lab.folder, 'rules');
  await restart(true);
  const text = readFileSync(own, 'utf8');
  writeFileSync(own, `${text}nonsense\n`);
  await expect(node.postgres.openClientGate()).rejects.toThrow(
    /rules, line 3: .*clients are rejected/,
  );
  expect(await shut()).toBe(true);
  writeFileSync(own, text);
  await node.postgres.openClientGate();
  await until('the client gets in', async () => (await app()) === null);
  expect(await shut()).toBe(false);
}, 60_000);

test('no gate is used if it would reject the daemon, and that is logged', async () => {
  await lab.ask(node, 'CREATE ROLE chiefs');
  await lab.ask(node, 'CREATE ROLE boss SUPERUSER LOGIN IN ROLE chiefs');
  const among = ['postgres', '+chiefs', 'app'].map((who) => `host all ${who} 127.0.0.1/32 trust`);
  await node.postgres.configure(settings({ pgHba: among }));
  await restart(false);
  node = lab.agent({ ...node.options, superuser: { username: 'boss' } }, node.port, node.said);
  await node.postgres.configure(settings({ pgHba: among }));
  await restart(true);
  expect(await app()).toBeNull();
  expect(await shut()).toBe(false);
  expect(node.said.at(-1)).toMatch(
    /without the client gate.*: no line of .*pg_hba.conf matches user boss/,
  );

  const elsewhere = ['host all boss 10.1.2.3/32 trust', ...among];
  await node.postgres.configure(settings({ pgHba: elsewhere }));
  await restart(true);
  await until('the client gets in', async () => (await app()) === null);
  expect(await shut()).toBe(false);
  expect(node.said.at(-1)).toContain('opened the client gate early');
  expect(existsSync(join(stateDir(), 'tenure-hba.shut'))).toBe(false);
}, 60_000);
