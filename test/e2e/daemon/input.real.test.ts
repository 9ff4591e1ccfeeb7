/** Bad input to a running primary: whoever types it is told, and the server keeps what it had. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { CHECKOUT, Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';
import { logged, logMark } from './watching.ts';

const DEADLINE_MS = 45_000;
let lab: Lab;
let node: Node;

beforeAll(async () => {
  lab = Lab.open();
  const parameters = { work_mem: '64MB', max_connections: 120 };
  const dcs = { ttl: 60, loop_wait: 1, retry_timeout: 10, postgresql: { parameters } };
  const cluster = await Cluster.create(lab, { scope: 'typed', nodes: 1, haproxy: false, dcs });
  [node] = cluster.nodes as [Node];
  await node.start();
  await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });
}, 90_000);
afterAll(() => lab?.close());

function run(program: string, ...args: readonly string[]) {
  const result = spawnSync(join(CHECKOUT, 'bin', program), args, {
    encoding: 'utf8',
    timeout: DEADLINE_MS,
  });
  expect(result.status, result.stderr).toBe(0);
  return result;
}
const edit = (...args: readonly string[]): string =>
  run('tenurectl', '-c', node.configFile, 'edit-config', '--force', ...args).stderr;
const patch = (body: object) => node.rest('/config', { method: 'PATCH', body });
const show = async (name: string): Promise<unknown> =>
  (await node.query<Record<string, string>>(`SHOW ${name}`))[0]?.[name];

let reloads = 0;
/** Returns when PostgreSQL has read these parameters, and everything set before. */
async function apply(parameters: object = {}): Promise<void> {
  const mark = `${++reloads}min`;
  await patch({ postgresql: { parameters: { ...parameters, lock_timeout: mark } } });
  await waitFor('the reload', DEADLINE_MS, async () => (await show('lock_timeout')) === mark);
}

test('a slot without a value is created', async () => {
  edit('-s', 'slots={backup: }');
  const slots =
    "SELECT FROM pg_replication_slots WHERE slot_name = 'backup' AND slot_type = 'physical'";
  await waitFor('the slot', DEADLINE_MS, async () => (await node.query(slots)).length === 1);
});

test('edit-config --no-check warns of bad values, and the previous ones stay, also over a restart', async () => {
  const said = edit(
    '--no-check',
    '-p',
    'work_mem=128mb',
    '-p',
    'max_connections=20',
    '-s',
    'synchronous_mod=on',
  );
  await apply();
  expect(await show('work_mem')).toBe('64MB');
  expect(await node.query('SELECT name FROM pg_file_settings WHERE error IS NOT NULL')).toEqual([]);
  expect(said).toMatch(/invalid value for parameter "work_mem".*Valid units/);
  expect(said).toMatch(/max_connections will not be applied: "20" is not an integer from 25/);
  expect(said).toContain('did you mean synchronous_mode?');
  await apply({ work_mem: '32MB' });
  await apply({ work_mem: '128mb' });
  await node.stop();
  await node.start();
  await guarantee('no recovery', async () =>
    waitFor('the primary', DEADLINE_MS, async () => (await node.rest('/primary')).status === 200),
  );
  expect([await show('work_mem'), await show('max_connections')]).toEqual(['32MB', '120']);
  await apply({ work_mem: null });
  expect(await show('work_mem')).toBe('4MB');
}, 180_000);

test('concurrent patches of parameters all succeed', async () => {
  const patches = ['a', 'b', 'c'].map((name) =>
    patch({ postgresql: { parameters: { [`my.${name}`]: 1 } } }),
  );
  expect((await Promise.all(patches)).map(({ status }) => status)).toEqual([200, 200, 200]);
});

test('--validate-config warns of parameters that will not be applied', () => {
  const path = join(node.folder, 'other.yml');
  const postgresql = {
    ...(node.config.postgresql as object),
    data_dir: lab.path('other'),
    parameters: { shared_bufers: '1GB', work_mem: '8mb', temp_buffers: '8MB' },
  };
  const bootstrap = { dcs: { postgresql: { parameters: { wal_level: 'minimal' } } } };
  writeFileSync(path, JSON.stringify({ ...node.config, postgresql, bootstrap }));
  const { stdout, stderr } = run('tenure', '--validate-config', '-i', '-p', path);
  expect(stderr.match(/\w+(?= will not be applied)/g)).toEqual([
    'wal_level',
    'shared_bufers',
    'work_mem',
  ]);
  expect(stdout).toMatch(/work_mem: .*see the warning/);
});

test('a REST body may have 64 levels and no more', async () => {
  const nested = (levels: number): object => ({ a: levels === 1 ? 1 : nested(levels - 1) });
  expect(await patch(nested(65))).toMatchObject({
    status: 400,
    text: expect.stringContaining('64 levels'),
  });
  expect((await patch(nested(64))).status).toBe(200);
});

test('a host name in the allowlist is resolved', async () => {
  for (const [entry, status] of [
    ['127.0.0.99', 403],
    ['localhost', 200],
  ] as const) {
    node.configure({ restapi: { allowlist: [entry] } });
    process.kill(Number(node.daemon?.pid), 'SIGHUP');
    await waitFor(
      `status ${status}`,
      DEADLINE_MS,
      async () => (await patch({ a: null })).status === status,
    );
  }
});

test('a bad file at SIGHUP changes nothing', async () => {
  const good = readFileSync(node.configFile, 'utf8');
  const bad = [
    [`${good}\nx:\n${'- one of very many long lines\n'.repeat(200_000)}`, /limit of 1 MB/],
    [`${good}\nx: [${'1,'.repeat(500_000)}]`, /limit of 150000 YAML tokens/],
    [JSON.stringify({ ...node.config, tags: { failover_priority: 'low' } }), /new invalid values/],
  ] as const;
  for (const [text, message] of bad) {
    const mark = logMark(node);
    writeFileSync(node.configFile, text);
    process.kill(Number(node.daemon?.pid), 'SIGHUP');
    await logged(node, mark, message);
    await guarantee('no recovery', async () =>
      expect((await node.rest('/primary')).status).toBe(200),
    );
  }
});
