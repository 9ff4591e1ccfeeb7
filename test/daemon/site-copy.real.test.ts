/**
 * The clone of a whole standby site. Each test has a standby cluster of its own, and writes the order as `rejoin-site`
 * of 0.5.0 does. `upgraded` has another system identifier, and a newer version if one is installed.
 */
import { randomUUID } from 'node:crypto';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { NEW_BIN_DIR } from '../ctl/maintenance/upgrade/site.ts';
import { tellOnFailure } from '../e2e/daemon/watching.ts';
import { Etcd } from '../support/lab/etcd.ts';
import { guarantee, Lab, Node, waitFor } from '../support/lab/index.ts';

vi.setConfig({ testTimeout: 180_000 });
const poll = <T>(probe: () => T) => expect.poll(probe, { timeout: 90_000, interval: 100 });

let lab: Lab;
let etcd: Etcd;
let shop: Node;
let upgraded: Node;

const value = async (node: Node, sql: string): Promise<unknown> =>
  Object.values((await node.query(sql))[0] ?? {})[0];
const origin = (node: Node) => value(node, 'SELECT name FROM origin');
const streams = (node: Node) =>
  poll(() => value(node, 'SELECT status FROM pg_stat_wal_receiver')).toBe('streaming');
const live = async (node: Node) =>
  (await node.rest('/patroni')).json as { state: string; tenure: { why: string } };
const says = (node: Node, text: string) =>
  poll(async () => (await live(node)).tenure.why).toContain(text);
const hasData = (folder: string): boolean => existsSync(join(folder, 'global', 'pg_control'));
const kept = ({ dataDir }: Node): string => `${dataDir}.rejoin-site`;
const incarnation = ({ dataDir }: Node): string =>
  readFileSync(join(`${dataDir}.tenure`, 'incarnation'), 'utf8');

async function runs(primary: Node): Promise<void> {
  if (!primary.isRunning()) await primary.start();
  const isPrimary = () => value(primary, 'SELECT NOT pg_is_in_recovery()').catch(() => false);
  await waitFor(`${primary.name} as a primary`, 90_000, isPrimary, 200);
}

async function configure(node: Node, section: object | null): Promise<void> {
  const body = { standby_cluster: section };
  expect((await node.rest('/config', { method: 'PATCH', body })).status).toBe(200);
}

const following = ({ address, postgresPort }: Node) => ({ host: `${address}:${postgresPort}` });

/** Members that stream from `shop`, with the first as the leader. A clone takes some seconds. */
async function site(scope: string, count: number, walApart = false) {
  await runs(shop);
  const nodes: Node[] = [];
  for (let index = 1; index <= count; index++) {
    const name = `${scope}${index}`;
    const waldir = walApart ? [{ waldir: join(lab.path(name), 'wal') }] : [];
    const node = await Node.create(lab, {
      scope,
      name,
      etcdHosts: etcd.hosts,
      dcs: { standby_cluster: following(shop) },
      config: { postgresql: { basebackup: [{ 'max-rate': '6M' }, ...waldir] } },
    });
    nodes.push(node);
    onTestFinished(() => node.killEverything());
    await node.start();
    await streams(node);
    await poll(() => etcd.get(`/service/${scope}/config`)).toBeDefined();
  }
  tellOnFailure(nodes);
  const order = async (source: Node, more = {}): Promise<void> => {
    await runs(source);
    const system = await value(source, 'SELECT system_identifier::text FROM pg_control_system()');
    const version = await value(
      source,
      "SELECT current_setting('server_version_num')::int / 10000",
    );
    const members = nodes.map(({ name }) => name);
    const programs = source === upgraded && { binDir: NEW_BIN_DIR };
    const copy = { id: randomUUID(), system, version, members, ...programs, ...more };
    const registry = { machines: [], site: { other: { scope: 'shop', machines: [] }, copy } };
    const changes = [
      `put /service/${scope}/tenure/machines ${JSON.stringify(JSON.stringify(registry))}`,
      `put /service/${scope}/initialize ${system}`,
      `del /service/${scope}/status`,
    ];
    await etcd.etcdctl(['txn'], undefined, `\n${changes.join('\n')}\n\n\n`);
  };
  return { nodes: nodes as [Node, Node], order };
}

async function losesPowerDuringClone(source: Node, member: Node): Promise<void> {
  await poll(async () => (await live(member)).state).toBe('creating replica');
  await source.killEverything();
}

beforeAll(async () => {
  lab = Lab.open();
  etcd = await Etcd.start(lab, 1);
  const primary = async (name: string, postgresql = {}): Promise<Node> => {
    const options = { scope: name, name, etcdHosts: etcd.hosts, config: { postgresql } };
    const node = await Node.create(lab, options);
    await runs(node);
    await node.query(`CREATE TABLE origin AS SELECT text '${name}' AS name`);
    return node;
  };
  [shop, upgraded] = await Promise.all([
    primary('shop'),
    primary('upgraded', { bin_dir: NEW_BIN_DIR }),
  ]);
}, 180_000);
afterAll(() => lab.close());

it('loses no copy when the primary site is lost during the clone, and can be promoted', async () => {
  const { nodes, order } = await site('lost', 2);
  const [first, late] = nodes;
  await late.stop();
  await order(shop);
  await losesPowerDuringClone(shop, first);
  await late.start();
  await says(late, `${first.name}`);
  await guarantee('lost commit', () =>
    expect([hasData(kept(first)), hasData(late.dataDir)]).toEqual([true, true]),
  );

  await first.killEverything();
  await says(late, 'the primary site has no primary that answers');
  expect(hasData(late.dataDir)).toBe(true);
  await configure(late, null);
  await runs(late);
  await guarantee('lost commit', async () => expect(await origin(late)).toBe('shop'));
});

it('replaces one copy at a time, by the data of another system, and deletes the former ones afterwards', async () => {
  const { nodes, order } = await site('turns', 2);
  const [first, second] = nodes;
  await order(upgraded);
  await configure(first, following(upgraded));
  await poll(async () => (await live(first)).state).toBe('creating replica');
  await says(second, `${first.name} is cloned first`);
  expect([hasData(kept(first)), hasData(second.dataDir)]).toEqual([true, true]);
  await poll(async () => (await live(second)).state).toBe('creating replica');
  expect([await origin(first), hasData(kept(second))]).toEqual(['upgraded', true]);
  await streams(second);
  expect(await origin(second)).toBe('upgraded');
  await poll(() => nodes.map(kept).filter(existsSync)).toEqual([]);
});

it("keeps the WAL of the site's own commits", async () => {
  const { nodes, order } = await site('own', 1);
  const [only] = nodes;
  await configure(only, null);
  await runs(only);
  await only.query('CREATE TABLE only_here ()');
  const body = { standby_cluster: following(shop), postgresql: { use_pg_rewind: false } };
  expect((await only.rest('/config', { method: 'PATCH', body })).status).toBe(200);
  await poll(() => value(only, 'SELECT pg_is_in_recovery()')).toBe(true);
  const discarded = `${only.dataDir}.tenure/discarded`;
  expect(existsSync(discarded)).toBe(false);
  await order(shop);
  await streams(only);
  expect(globSync(`${discarded}/*/${'?'.repeat(24)}`)).not.toEqual([]);
});

it('puts the former data back for a promotion, also those of another system', async () => {
  const { nodes, order } = await site('single', 1);
  const [only] = nodes;
  await order(upgraded);
  await configure(only, following(upgraded));
  await losesPowerDuringClone(upgraded, only);
  await configure(only, null);
  await runs(only);
  await guarantee('lost commit', async () => expect(await origin(only)).toBe('shop'));
});

it('deletes a last copy that cannot be kept only if the order says so', async () => {
  const { nodes, order } = await site('full', 1, true);
  const [only] = nodes;
  const before = incarnation(only);
  await order(shop);
  await says(only, 'tenurectl rejoin-site --delete-first');
  expect([hasData(only.dataDir), incarnation(only)]).toEqual([true, before]);
  await order(shop, { deleteFirst: true });
  await poll(() => incarnation(only)).not.toBe(before);
  await streams(only);
});

it('takes an order for expired on a member that was off until the site had its new copy', async () => {
  const { nodes, order } = await site('expired', 2);
  const [first, late] = nodes;
  const [former, before] = nodes.map(incarnation);
  await late.stop();
  await order(shop);
  await poll(() => incarnation(first)).not.toBe(former);
  await streams(first);
  await late.start();
  await poll(async () => (await live(late)).state).toBe('running');
  expect(incarnation(late)).toBe(before);
});
