/** A promoted copy of a running cluster backs up into that cluster's stanza. */
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { flushArchiver } from '../support/lab/archive.ts';
import { CHECKOUT, Etcd, guarantee, Lab, Node, waitFor } from '../support/lab/index.ts';
import { run } from '../support/lab/run.ts';

const DEADLINE_MS = 120_000;

let lab: Lab;
let repository: string;
let shop: Node;
let west: Node;

const shell = (line: string, ...args: string[]) =>
  run(['sh', '-c', line, '-', ...args], { deadlineMs: DEADLINE_MS });
const ctl = (node: Node, ...args: string[]) =>
  shell('"$@" 2>&1', join(CHECKOUT, 'bin/tenurectl'), '-c', node.configFile, ...args);
const backUp = (node: Node) => ctl(node, 'backup', 'create', '--type', 'full');
const stored = (pattern: string) => globSync(pattern, { cwd: repository }).sort();
const backups = () => stored('backup/shop/2*F');
const walOfShop = () => stored('archive/shop/*/00000001*/*');
const answers = (node: Node, path: string) =>
  waitFor(path, DEADLINE_MS, async () => (await node.rest(path)).status === 200, 250);

beforeAll(async () => {
  lab = Lab.open();
  repository = lab.path('repository');
  const { hosts } = await Etcd.start(lab);
  const schedule = { full: 0, incremental: 0, verify: 0 };
  const member = async (scope: string, dcs: object) => {
    const node = await Node.create(lab, {
      scope,
      name: scope,
      etcdHosts: hosts,
      dcs: { ttl: 60, retry_timeout: 20, ...dcs },
      config: {
        bootstrap: { initdb: [{ 'wal-segsize': 1 }] },
        tenure: { backup: { repository, stanza: 'shop', retention: 1, schedule } },
      },
    });
    await node.start();
    return node;
  };
  shop = await member('shop', {});
  await answers(shop, '/primary');
  await backUp(shop);
  west = await member('west', { standby_cluster: { host: shop.address, port: shop.postgresPort } });
  await answers(west, '/standby-leader');
  await ctl(west, 'promote-cluster', '--force');
});
afterAll(() => lab.close());

it('expires nothing on either side, and names the command that does', async () => {
  const keepsAll = async (node: Node) => {
    const before = [...backups(), ...walOfShop()];
    const said = await backUp(node);
    await guarantee('bad restore', () =>
      expect([...backups(), ...walOfShop()]).toEqual(expect.arrayContaining(before)),
    );
    return said;
  };
  // An idle cluster shows no sign of life in the archive.
  expect(await keepsAll(west)).toContain('nothing expires, because cluster shop took backup');
  for (const name of ['a', 'b']) {
    await shop.query(`CREATE TABLE ${name} ()`);
    await flushArchiver(shop);
  }
  expect(await keepsAll(west)).toMatch(/WAL file 00000001\w+ is not in this cluster's history/);
  const said = await keepsAll(shop);
  expect(said).toContain('another server has archived timeline');

  const [, label, command = ''] =
    /give up backup (\S+) anyway, run as postgres: (.*)/.exec(said) ?? [];
  const [before, wal] = [backups(), walOfShop()];
  await shell(command);
  expect(before.filter((one) => !backups().includes(one))).toEqual([`backup/shop/${label}`]);
  expect(walOfShop()).toEqual(wal);
});
