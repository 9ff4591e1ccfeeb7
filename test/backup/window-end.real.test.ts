/** The end of a restore window, as `backup list` prints it, is a valid target of a restore. */
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { flushArchiver } from '../support/lab/archive.ts';
import { Etcd } from '../support/lab/etcd.ts';
import { guarantee } from '../support/lab/failures.ts';
import { Lab, waitFor } from '../support/lab/index.ts';
import { CHECKOUT } from '../support/lab/lab.ts';
import { Node } from '../support/lab/node.ts';
import { run } from '../support/lab/run.ts';

const DEADLINE_MS = 180_000;
vi.setConfig({ testTimeout: 2 * DEADLINE_MS });

let lab: Lab;
let etcd: Etcd;
let repository: string;

const backup = (node: Node, ...args: string[]) =>
  run([join(CHECKOUT, 'bin/tenurectl'), '-c', node.configFile, 'backup', ...args], {
    deadlineMs: DEADLINE_MS,
  });
const newMember = (scope: string) =>
  Node.create(lab, {
    scope,
    name: scope,
    etcdHosts: etcd.hosts,
    dcs: {
      ttl: 30,
      retry_timeout: 10,
      postgresql: { parameters: { max_prepared_transactions: 1 } },
    },
    config: {
      bootstrap: { initdb: [{ 'wal-segsize': 1 }] },
      tenure: { backup: { repository, schedule: { full: 0, incremental: 0, verify: 0 } } },
    },
  });

async function start(node: Node) {
  await node.start();
  const leads = async () => (await node.rest('/primary')).status === 200;
  await waitFor(`${node.name} to lead`, DEADLINE_MS, leads, 250);
}

beforeAll(async () => {
  lab = Lab.open();
  repository = join(lab.folder, 'repository');
  etcd = await Etcd.start(lab);
});
afterAll(() => lab.close());

it('restores everything before a gap, and names that target when --end fails', async () => {
  const source = await newMember('main');
  await start(source);
  await source.query('CREATE TABLE t (n int)');
  await source.query("BEGIN; INSERT INTO t VALUES (0); PREPARE TRANSACTION 'open'");
  await backup(source, 'create');
  const files: string[] = [];
  for (const n of [1, 2, 3]) {
    const [{ file } = {}] = await source.query(
      `INSERT INTO t VALUES (${n}) RETURNING pg_walfile_name(pg_current_wal_insert_lsn()) AS file`,
    );
    files.push(file);
    await flushArchiver(source);
  }
  await source.killEverything();
  const archive = join(repository, 'archive/main');
  for (const path of readdirSync(archive, { recursive: true }).map(String))
    if (path.includes(`${files[1]}-`)) rmSync(join(archive, path));

  const copy = await newMember('copy');
  const [, end = ''] = / to (\w+\/\w+)\)/.exec(await backup(copy, 'list', 'main')) ?? [];
  const refusal = await backup(copy, 'restore', '--from', 'main', '--end').catch(String);
  const report = await backup(copy, 'restore', '--from', 'main', '--lsn', end);
  expect(report).toMatch(/The last restored transaction ended at \d{4}-/);
  await start(copy);
  await guarantee('bad restore', async () => {
    expect(await copy.query('TABLE t')).toEqual([{ n: 1 }]);
  });
  expect(refusal).toContain(`lacks WAL file ${files[1]}; a restore with --lsn ${end} `);
  expect(report).toContain("prepared transaction 'open'");
});
