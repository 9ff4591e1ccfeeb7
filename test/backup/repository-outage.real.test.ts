/** The first of two repositories misses WAL. Each test continues where the previous one ended. */
import { globSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { OFFSET, TestMachine } from '../machines/site.ts';
import { flushArchiver } from '../support/lab/archive.ts';
import { CHECKOUT, Etcd, Lab, Node, waitFor } from '../support/lab/index.ts';
import { run } from '../support/lab/run.ts';

const DEADLINE_MS = 90_000;

let lab: Lab;
let etcd: Etcd;
let source: Node;
let machine: TestMachine;
let [first, away, second] = ['', '', ''];
let missed: string;

const backup = (node: Node, ...args: string[]) =>
  run(
    [
      'sh',
      '-c',
      '"$@" 2>&1',
      '-',
      join(CHECKOUT, 'bin/tenurectl'),
      '-c',
      node.configFile,
      'backup',
      ...args,
    ],
    { deadlineMs: DEADLINE_MS },
  );

const member = (scope: string, repository: string) =>
  Node.create(lab, {
    scope,
    name: scope,
    etcdHosts: etcd.hosts,
    dcs: { ttl: 60, retry_timeout: 20 },
    config: {
      bootstrap: { initdb: [{ 'wal-segsize': 1 }] },
      tenure: {
        backup: {
          repository,
          second: { repository: second },
          options: { 'archive-push-queue-max': '1GB' },
          schedule: { full: 0, incremental: 0, verify: 0 },
        },
      },
    },
  });

async function planOfInit(place: string): Promise<string> {
  const words = ['init', '--port-offset', String(OFFSET), '--scope', 'copy', '--dry-run'];
  return (await machine.run(...words, '--restore-from', place, ...machine.identity)).text;
}

beforeAll(async () => {
  lab = Lab.open();
  [first, away, second] = [lab.path('first'), join(lab.folder, 'away'), lab.path('second')];
  etcd = await Etcd.start(lab);
  machine = new TestMachine(lab, 'new', '127.9.0.1', {});
  source = await member('main', first);
  await source.start();
  const leads = async () => (await source.rest('/primary')).status === 200;
  await waitFor('a primary', DEADLINE_MS, leads, 250);
  await source.query('CREATE TABLE t (n int)');
  await backup(source, 'create');
  renameSync(first, away);
  const [row] = await source.query(
    'INSERT INTO t VALUES (1) RETURNING pg_walfile_name(pg_current_wal_insert_lsn()) AS file',
  );
  missed = row?.file;
  await flushArchiver(source);
});
afterAll(() => lab.close());

it('says in the plan of init that the other repository reaches further', async () => {
  expect(await planOfInit(away)).toMatch(
    new RegExp(
      `repository 2 reaches further .* --restore-from ${second} --repo 2.*Copy cluster`,
      's',
    ),
  );
});

it('names the other repository if it cannot be read', async () => {
  expect(await planOfInit(second)).toMatch(
    /repository 1 may have later commits, but could not be compared.*Copy cluster/s,
  );
});

it('says so before a restore into a hand-written cluster', async () => {
  const said = await backup(await member('copy', away), 'restore', '--from', 'main', '--end');
  expect(said).toMatch(/repository 2 reaches further .* --repo 2.*Restored main/s);
});

it('copies the missed WAL despite archive-push-queue-max, and then warns no more', async () => {
  renameSync(away, first);
  await source.query('INSERT INTO t VALUES (2)');
  await flushArchiver(source);
  await expect
    .poll(() => globSync(`archive/main/*/*/${missed}-*`, { cwd: first }), { timeout: 45_000 })
    .toHaveLength(1);
  await source.killEverything();
  expect(await planOfInit(first)).toMatch(/^(?!.*repository 2).*Copy cluster/s);
});
