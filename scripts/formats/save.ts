/**
 * save.ts CHECKOUT FOLDER: runs one machine with the programs in CHECKOUT, and saves what they have stored in FOLDER.
 * test/formats/README.md describes the result. Run it through scripts/env/unprivileged.sh.
 */
import { existsSync, globSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { parse } from 'yaml';
import { layoutOf } from '../../src/machines/layout.ts';
import {
  ADDRESS,
  DATA_DIR,
  KEYS_FILE,
  SCOPE,
  STATE_DIR,
  type StoredKey,
} from '../../test/formats/fixtures.ts';
import { OFFSET, PORTS } from '../../test/machines/site.ts';
import { binDir, Lab, type LabProcess, waitFor } from '../../test/support/lab/index.ts';
import { run } from '../../test/support/lab/run.ts';

const LIMIT_MS = 240_000;
const SAVED = [
  'etc/tenure/**',
  'var/lib/tenure/*',
  `${STATE_DIR}/{*,backup/*}`,
  `${DATA_DIR}/{postgresql.conf,pg_hba.conf,patroni.dynamic.json,pg_wal/*.history}`,
];

const [checkout, target] = process.argv.slice(2).map((path) => resolve(path));
if (checkout === undefined || target === undefined)
  throw new Error('usage: save.ts CHECKOUT FOLDER');

const lab = Lab.open();
const layout = layoutOf(lab.path('db1'));
const root = ['--root', layout.root];
const config = ['-c', layout.tenure];
const tenurectl = (args: readonly string[], input = ''): Promise<string> =>
  run([join(checkout, 'bin/tenurectl'), ...args], { input, deadlineMs: LIMIT_MS });
const start = (command: readonly string[]): Promise<LabProcess> =>
  lab.spawn(command, { name: 'services', cwd: layout.root });
const help = await tenurectl(['--help']);
const has = (command: string): boolean => help.includes(`\n  ${command} `);

/** @returns the daemon */
async function runInit(): Promise<LabProcess | undefined> {
  const init = [
    ...['init', ...root, '--scope', SCOPE, '--name', 'db1', '--address', ADDRESS],
    ...['--memory', '256MB', '--port-offset', String(OFFSET), '--pgbouncer'],
    ...['--backup-repository', lab.path('db1/mnt/backups')],
  ];
  const commands = (await tenurectl(init)).match(/(?<=^ {2})\/.*/gm) ?? [];
  const services = await Promise.all(commands.map((line) => start(line.split(' '))));
  await tenurectl(init);
  return services[commands.findIndex((line) => line.endsWith(layout.tenure))];
}

/** For the release without `init`: its example file, with this machine's addresses, and an etcd without TLS. */
async function runByHand(daemon: readonly string[]): Promise<LabProcess> {
  const etcd = `http://${ADDRESS}:${PORTS.etcdClient}`;
  const example = readFileSync(join(checkout ?? '', 'config.example.yaml'), 'utf8')
    .replace(/^\s*#.*\n/gm, '')
    .replace(/(0\.0\.0\.0|10\.0\.0\.11):8008/g, `${ADDRESS}:${PORTS.rest}`)
    .replace(/(0\.0\.0\.0|10\.0\.0\.11):5432/g, `${ADDRESS}:${PORTS.postgres}`)
    .replace(/( +- )10\.0\.0\.21:2379.*\n.*\n.*/, `$1${ADDRESS}:${PORTS.etcdClient}`)
    .replaceAll('10.0.0.0/24', '127.0.0.0/8')
    .replaceAll(/\bdemo\b/g, SCOPE)
    .replaceAll(' /var/', ` ${layout.root}/var/`)
    .replace(/^postgresql:$/m, `$&\n  bin_dir: ${binDir()}`);
  for (const folder of [layout.etc, layout.sockets]) mkdirSync(folder, { recursive: true });
  writeFileSync(layout.tenure, example, { mode: 0o600 });
  await start([
    ...['etcd', '--data-dir', layout.etcdData, '--listen-peer-urls', 'unix://peer:0'],
    ...['--listen-client-urls', etcd, '--advertise-client-urls', etcd],
  ]);
  return await start(daemon);
}

async function readKeys(): Promise<StoredKey[]> {
  const tls = ['--cacert', layout.caCert, '--cert', layout.cert, '--key', layout.key];
  const endpoint = `--endpoints=${ADDRESS}:${PORTS.etcdClient}`;
  const command = ['etcdctl', endpoint, ...(has('init') ? tls : []), 'get', '--prefix', '/'];
  const { kvs = [] } = JSON.parse(await run([...command, '-w', 'json']));
  const text = (base64 = ''): string => Buffer.from(base64, 'base64').toString();
  return kvs.map((one: { key: string; value?: string; mod_revision: number; lease?: number }) => ({
    key: text(one.key),
    revision: one.mod_revision,
    leased: one.lease !== undefined,
    value: text(one.value),
  }));
}

const awaitKey = (name: string, value: RegExp): Promise<unknown> =>
  waitFor(`${value} in the key ${name}`, LIMIT_MS, async () =>
    (await readKeys()).some((one) => one.key.endsWith(`/${name}`) && value.test(one.value)),
  );

/** Takes out what belongs to this run, and marks the credentials as those of a test. */
function forRepository(text: string): string {
  const passwords = existsSync(layout.passwords)
    ? parse(readFileSync(layout.passwords, 'utf8'))
    : {};
  let result = text.replaceAll(layout.root, '').replaceAll(checkout ?? '', '/usr/lib/tenure');
  result = result.replaceAll(`\\"from\\":\\"${hostname()}\\"`, '\\"from\\":\\"db1\\"');
  for (const [name, password] of Object.entries<string>(passwords))
    result = result.replaceAll(password, `test-only-${name}`);
  return result.replace(/^-----BEGIN .*PRIVATE KEY/gm, '# A test key, which protects nothing.\n$&');
}

function save(path: string, text: string): void {
  const file = join(target ?? '', path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, forRepository(text));
}

const daemonCommand = [join(checkout, 'bin/tenure'), layout.tenure];
const first = has('init') ? await runInit() : await runByHand(daemonCommand);
await awaitKey('members/db1', /"state":"running"/);
const edits = ['-p', 'lock_timeout=7s', '-s', 'slots.archiver.type=physical'];
await tenurectl([...config, 'edit-config', '--force', ...edits]);
if (has('token')) await tenurectl([...config, 'token', 'create', 'grafana', '--role', 'viewer']);
if (has('silence'))
  await tenurectl([...config, 'silence', 'add', 'slots.idle', '--for', '1h', '--reason', 'a test']);
if (has('secret')) await tenurectl(['secret', 'set', 'repo1-s3-key', ...root], 'test-only-secret');
if (has('backup')) await awaitKey('backup', /\d{8}-\d{6}F/);

// The restart of the daemon ends in a promotion, which the state directory and several keys record.
await first?.end('SIGTERM', LIMIT_MS);
const second = await start(daemonCommand);
await awaitKey('members/db1', /^(?=.*"role":"primary")(?=.*"timeline":2)/);
await awaitKey('history', /./);
const leased = (await readKeys()).filter((one) => one.leased);
await second.end('SIGTERM', LIMIT_MS);

const keys = [...(await readKeys()).filter((one) => !one.leased), ...leased];
save(KEYS_FILE, `${JSON.stringify(keys, null, 2)}\n`);
for (const path of globSync(SAVED, { cwd: layout.root, exclude: ['**/journal.jsonl'] })) {
  const file = join(layout.root, path);
  if (statSync(file).isFile()) save(path, readFileSync(file, 'utf8'));
}
await lab.close();
