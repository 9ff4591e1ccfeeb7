/** Types docs/recovery/discarded-commits.md after an asynchronous failover that has lost commits. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { processTitle } from '../../src/base/proc.ts';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import { fill, match, type Step, stepsUnder } from '../e2e/containers/transcript.ts';
import { flushArchiver, untilNothingIsKeptAside } from '../support/lab/archive.ts';
import { binDir } from '../support/lab/binaries.ts';
import { Etcd } from '../support/lab/etcd.ts';
import { guarantee } from '../support/lab/failures.ts';
import { Lab, waitFor } from '../support/lab/index.ts';
import { CHECKOUT } from '../support/lab/lab.ts';
import { Node } from '../support/lab/node.ts';
import { ACCOUNTS } from '../support/lab/postgres.ts';
import { type Receiver, startReceiver } from '../support/lab/receiver.ts';

const DEADLINE_MS = 180_000;
vi.setConfig({ testTimeout: 2 * DEADLINE_MS, hookTimeout: 2 * DEADLINE_MS });

const PAGE = readFileSync(join(CHECKOUT, 'docs/recovery/discarded-commits.md'), 'utf8').replaceAll(
  'sudo -u postgres',
  `sudo -u ${userInfo().username}`,
);

let lab: Lab;
let receiver: Receiver;
let db1: Node;
let db2: Node;
let secrets: string;
const values: Record<string, string> = {};
const terminals: ReturnType<typeof spawn>[] = [];

/** The test's user owns everything, and the members have their own files and ports. */
function terminal(line: string, configFile = db1.configFile) {
  const command = line
    .replace(/^sudo (-u \S+ )?/, '')
    .replace(/^tenurectl/, `${join(CHECKOUT, 'bin/tenurectl')} -c ${configFile}`)
    .replace('-p 5432', `-p ${db1.postgresPort}`);
  const { username, password } = ACCOUNTS.superuser;
  const env = {
    ...process.env,
    PATH: `${binDir()}:${process.env.PATH}`,
    PGPASSWORD: password,
    DATABASE_URL: `postgres://${username}@${db2.address}:${db2.postgresPort}/shop`,
  };
  const child = spawn('sh', ['-c', `exec 2>&1; exec ${command}`], { cwd: lab.folder, env });
  terminals.push(child);
  const shown = { text: '' };
  child.stdout.on('data', (chunk) => {
    shown.text += chunk;
  });
  return { child, shown, code: once(child, 'close').then(([code]) => code) };
}

async function typed(line: string, configFile?: string) {
  const { code, shown } = terminal(line, configFile);
  return { code: await code, text: shown.text };
}

async function serving(line: string) {
  const started = terminal(line);
  await waitFor('the separate server', DEADLINE_MS, (seen) => {
    seen(started.shown.text);
    return started.shown.text.includes('Ctrl-C') || started.child.exitCode !== null;
  });
  return started;
}

function expectShown(step: Step, text: string): void {
  const found = match(step, text);
  expect(found, text).toBeDefined();
  Object.assign(values, found);
}

async function inShop(node: Node, ...statements: string[]): Promise<unknown[]> {
  const client = await node.connect({ database: 'shop' });
  try {
    let rows: unknown[] = [];
    for (const statement of statements) ({ rows } = await client.query(statement));
    return rows;
  } finally {
    await client.end();
  }
}

const answers = (node: Node, path: string) =>
  waitFor(
    `${path} of ${node.name}`,
    DEADLINE_MS,
    async () => (await node.rest(path)).status === 200,
  );

beforeAll(async () => {
  lab = Lab.open();
  receiver = await startReceiver();
  secrets = lab.path('secrets');
  writeFileSync(join(secrets, 'notify-webhook'), receiver.url);
  const etcd = await Etcd.start(lab);
  const schedule = { full: 0, incremental: 0, verify: 0 };
  const member = (name: string) =>
    Node.create(lab, {
      scope: 'shop',
      name,
      etcdHosts: etcd.hosts,
      dcs: {
        ...{ ttl: 20, retry_timeout: 9, synchronous_mode: false, maximum_lag_on_failover: 2 ** 30 },
        postgresql: { parameters: { autovacuum: 'off', max_prepared_transactions: 1 } },
      },
      config: {
        bootstrap: { initdb: ['data-checksums', { 'wal-segsize': 1 }] },
        tenure: {
          secrets_dir: secrets,
          backup: { repository: join(lab.folder, 'repository'), schedule },
        },
      },
    });
  [db1, db2] = [await member('db1'), await member('db2')];
  await db2.start();
  await answers(db2, '/primary');
  await db2.query('CREATE DATABASE shop');
  await inShop(
    db2,
    'CREATE TABLE orders (id int PRIMARY KEY, item text)',
    'CREATE TABLE carts (id int PRIMARY KEY, item text)',
    "INSERT INTO orders VALUES (1, 'in the backup'), (2, 'in the backup')",
  );
  expect(await typed('tenurectl backup create', db2.configFile)).toMatchObject({ code: 0 });
  await db1.start();
  await answers(db1, '/replica');
  // The backup is then from an earlier timeline than the lost commits.
  await db2.switchOver(DEADLINE_MS);
  await answers(db1, '/primary');
  await answers(db2, '/replica');
  await inShop(db1, "INSERT INTO orders VALUES (3, 'in the archive')");
  await flushArchiver(db1);
  // Its transaction id is lower than that of a commit which the cluster keeps.
  await inShop(db1, "BEGIN; INSERT INTO orders VALUES (5, 'prepared'); PREPARE TRANSACTION 'p'");
  await inShop(db1, "INSERT INTO orders VALUES (4, 'replicated')");
  await waitFor(
    'the replay',
    DEADLINE_MS,
    async () => (await inShop(db2, 'TABLE orders')).length === 4,
  );
  await db2.killEverything();
  // db2 would replay what reaches the archive.
  const archiver = db1.postgresProcesses().find(({ pid }) => /archiver/.test(processTitle(pid)));
  if (archiver === undefined) throw new Error('db1 has no archiver');
  process.kill(archiver.pid, 'SIGSTOP');
  await inShop(
    db1,
    "COMMIT PREPARED 'p'",
    'SELECT pg_switch_wal()',
    "UPDATE orders SET item = 'updated' WHERE id = 2",
    "BEGIN; SAVEPOINT s; INSERT INTO orders VALUES (6, 'in a subtransaction'); TRUNCATE carts; COMMIT",
    "BEGIN; INSERT INTO orders VALUES (8, 'rolled back'); PREPARE TRANSACTION 'undone'",
    "ROLLBACK PREPARED 'undone'",
    'SELECT pg_switch_wal()',
    "BEGIN; INSERT INTO orders VALUES (9, 'only prepared'); PREPARE TRANSACTION 'it''s\n open'",
  );
  await db1.killEverything();
  await db2.start();
  await answers(db2, '/primary');
  await inShop(db2, "ROLLBACK PREPARED 'p'", "INSERT INTO orders VALUES (7, 'after the failover')");
  await flushArchiver(db2);
  await db1.start();
  await answers(db1, '/replica');
});
afterAll(async () => {
  for (const child of terminals) child.kill('SIGKILL');
  receiver.close();
  await lab.close();
});

it('names the commits in tenurectl why and in a notification', async () => {
  const [step] = stepsUnder(PAGE, 'See what was discarded') as [Step];
  const text = await waitFor('the commits in why', DEADLINE_MS, async (seen) => {
    const { text } = await typed(step.command);
    seen(text);
    return text.includes('Table public.orders') ? text : undefined;
  });
  expectShown(step, text);
  expect(text).toContain('db1 had 4 commits that db2 lacks');
  expect(text.match(/(Table|An unnamed) .*/g)).toEqual([
    'Table public.carts in database shop was dropped, truncated or rewritten.',
    expect.stringMatching(
      /^Table public.orders in database shop had (at least )?2 inserts, 1 update and 0 d/,
    ),
  ]);
  const message = await waitFor('the notification', DEADLINE_MS, () =>
    receiver.messages.find(({ event }) => event === 'discarded'),
  );
  expect(message.discarded).toMatchObject({ member: 'db1', commits: 4, keptCommits: 4 });
  expect(message.text).toContain(`tenurectl backup restore-discarded ${values.id}`);
});

it('has their number in the history and in the status of the new primary', async () => {
  const history = async () => (await typed('tenurectl history', db2.configFile)).text;
  await expect.poll(history, { timeout: 30_000 }).toMatch(/\d s \| none +\|\n.*\| 4 commits \|/);
  const lastFailover = async () =>
    ((await db2.rest('/api/db/status')).json as ClusterStatus).failovers[0];
  await expect.poll(lastFailover, { timeout: 30_000 }).toMatchObject({
    discarded: { member: 'db1', id: values.id },
    loss: { state: 'commits', text: 'db1 had 4 commits that db2 lacks.' },
  });
});

it('brings their rows back from a backup and the kept WAL, and leaves nothing behind', async () => {
  const [step] = stepsUnder(PAGE, 'Start a server that has them') as [Step];
  const first = await serving(fill(step.command, values));
  expectShown(step, first.shown.text);
  expect(first.shown.text).toContain('the data with 4 commits');
  expect(await typed('tenurectl backup restore-discarded')).toEqual({
    code: 1,
    text: expect.stringContaining('already serves a copy'),
  });
  const [commit = ''] = /COMMIT PREPARED '.*\n open'/.exec(first.shown.text) ?? [];
  const psql = `psql -h ${values.socket} -p 5432 -U postgres shop -c "${commit}"`;
  expect(await typed(psql)).toEqual({ code: 0, text: 'COMMIT PREPARED\n' });
  for (const next of stepsUnder(PAGE, 'Copy the rows back')) {
    const { code, text } = await typed(fill(next.command, values));
    expect(code, text).toBe(0);
    expectShown(next, text);
  }
  await guarantee('bad restore', async () => {
    expect(await inShop(db2, 'TABLE discarded_orders ORDER BY id')).toEqual([
      { id: 2, item: 'updated' },
      { id: 5, item: 'prepared' },
      { id: 6, item: 'in a subtransaction' },
      { id: 9, item: 'only prepared' },
    ]);
    const ids = await inShop(db2, 'SELECT array_agg(id ORDER BY id) AS ids FROM orders');
    expect(ids).toEqual([{ ids: [1, 2, 3, 4, 7] }]);
  });
  first.child.kill('SIGINT');
  expect(await first.code, first.shown.text).toBe(0);
  expect(readdirSync(`${db1.dataDir}.tenure/backup`).join()).not.toContain('discarded');
});

it('backup list shows that restore, and then a verification', async () => {
  const list = async () => (await typed('tenurectl backup list')).text;
  expect(await list()).toMatch(/\dZ \(restore-discarded\)/);
  expect(await typed('tenurectl backup verify')).toMatchObject({ code: 0 });
  expect(await list()).toMatch(/\dZ \(verification\)/);
  const info = join(lab.folder, 'repository/backup/shop/backup.info');
  expect(readFileSync(info, 'utf8')).toContain('tenure-verified');
});

it('says what is possible without backups, and refuses a wrong member, id or backup', async () => {
  const file = join(lab.folder, 'without-backups.yml');
  writeFileSync(file, JSON.stringify({ ...db1.config, tenure: {} }));
  const [step] = stepsUnder(PAGE, 'Without backups') as [Step];
  const { code, text } = await typed(fill(step.command, values), file);
  expect(code).toBe(1);
  expectShown(step, text);
  const listing = await typed(/sudo .*pg_waldump.*/.exec(text)?.[0] ?? 'false');
  expect(listing.code, listing.text).toBe(0);
  expect(listing.text.match(/desc: COMMIT/g)).toHaveLength(3);

  for (const [words, configFile, cause] of [
    ['', db2.configFile, 'db2 keeps no WAL of discarded commits'],
    ['../backup', db1.configFile, `${values.id}: db1 had 4 commits`],
    ['--backup 20200101-000000F', db1.configFile, 'has no backup 20200101-000000F from before'],
  ] as const)
    expect(await typed(`tenurectl backup restore-discarded ${words}`, configFile)).toEqual({
      code: 1,
      text: expect.stringContaining(cause),
    });
});

it('takes from the archive what is not kept, and names a file that neither has', async () => {
  const folder = `${db1.dataDir}.tenure/discarded/${values.id}`;
  const [first = '', , last = ''] = readdirSync(folder)
    .filter((name) => name.length === 24)
    .sort();
  await untilNothingIsKeptAside([db1]);
  rmSync(join(folder, first));
  const { child, shown, code } = await serving('tenurectl backup restore-discarded');
  child.kill('SIGINT');
  expect([await code, shown.text]).toEqual([0, expect.stringContaining('the data with 4 commits')]);
  rmSync(join(folder, last));
  expect(await typed('tenurectl backup restore-discarded')).toEqual({
    code: 1,
    text: expect.stringContaining(`neither the archive nor the kept WAL has file ${last}`),
  });
});
