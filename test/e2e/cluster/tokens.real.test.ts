/** API tokens on a cluster with protected reads: tenurectl, the dashboard, the client library, and etcd away. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { createCluster } from '../../../src/client/index.ts';
import type { ClusterStatus } from '../../../src/protocol/cluster-status.ts';
import { CHECKOUT, Cluster, Lab, type Node, waitFor } from '../../support/lab/index.ts';
import { saidBy, tellOnFailure } from '../daemon/watching.ts';
import { launchChromium } from '../dashboard/browser.ts';

const LOGIN = { username: 'admin', password: 'change-me-4' };
const POLL = { timeout: 60_000, interval: 200 };

let lab: Lab;
let cluster: Cluster;
let n1: Node;
let n2: Node;
const tokens = { viewer: '', operator: '', admin: '' };

async function tenurectl(args: readonly string[], token?: string) {
  const { all, stdout, exitCode } = await execa(join(CHECKOUT, 'bin', 'tenurectl'), args, {
    all: true,
    reject: false,
    env: { SUDO_USER: 'ann', TENURE_CTL_TOKEN: token, XDG_CONFIG_HOME: lab.path('none') },
  });
  return { all, stdout, exitCode };
}
const onMember = (command: string, token?: string) =>
  tenurectl(['-c', n1.configFile, ...command.split(' ')], token);
/** Without a configuration file, and so without etcd. */
const remotely = (command: string, token?: string) =>
  tenurectl(['-d', `tenure+http://${n1.address}:${n1.restPort}`, ...command.split(' ')], token);

const read = (node: Node, path: string, token: string) =>
  node.rest(path, { headers: { authorization: `Bearer ${token}` }, deadlineMs: 20_000 });
const statusOf = async (node: Node) =>
  (await read(node, '/api/db/status', tokens.viewer)).json as ClusterStatus;
const config = async () => (await cluster.etcd.get('/service/demo/config'))?.value;
const leader = async () => (await cluster.etcd.get('/service/demo/leader'))?.value;

async function streams(): Promise<void> {
  const standby = async () => ((await leader()) === 'n1' ? n2 : n1).rest('/readiness');
  await expect.poll(async () => (await standby()).status, POLL).toBe(200);
  await expect.poll(async () => (await statusOf(n1)).state, POLL).toBe('healthy');
}

beforeAll(async () => {
  lab = Lab.open();
  cluster = await Cluster.start(lab, {
    nodes: 2,
    haproxy: false,
    config: { restapi: { authentication: LOGIN } },
    dcs: { ttl: 15, retry_timeout: 5 },
  });
  [n1, n2] = [cluster.node('n1'), cluster.node('n2')];
  for (const node of cluster.nodes) {
    node.configure({ restapi: { protect_reads: true } });
    node.daemon?.signal('SIGHUP');
    await waitFor(
      'the reload',
      POLL.timeout,
      async () => (await node.rest('/cluster')).status === 401,
    );
  }
  for (const role of ['viewer', 'operator', 'admin'] as const) {
    const { stdout, all } = await onMember(`token create the-${role} --role ${role}`);
    expect(stdout, all).toMatch(/^tenure_[\w-]{43}$/);
    tokens[role] = stdout;
  }
}, 180_000);
afterAll(() => lab.close());
beforeEach(() => tellOnFailure(cluster.nodes));

it('members still collect the full reports of each other', async () => {
  await streams();
  const { members } = await statusOf(n2);
  expect(members.map(({ server }) => server?.slots !== undefined)).toEqual([true, true]);
});

it('a viewer reads with tenurectl, and changes nothing', async () => {
  const before = await config();
  expect((await remotely('list -f tsv', tokens.viewer)).stdout).toMatch(/demo\tn1.*\ndemo\tn2/);
  expect(await remotely('list')).toMatchObject({
    exitCode: 1,
    all: expect.stringMatching(/401.*TENURE_CTL_TOKEN/),
  });
  // On a member too, where tenurectl could write to etcd.
  expect(await onMember('edit-config --force -s loop_wait=3', tokens.viewer)).toMatchObject({
    exitCode: 1,
    all: expect.stringContaining('has the role viewer, but this request needs the role admin'),
  });
  expect(await config()).toBe(before);
  const { text } = await read(n1, '/api/db/keys', tokens.viewer);
  expect(text).toContain('/service/demo/leader');
  expect(text).not.toContain('sha256');
});

it('an operator switches over, and an admin edits the configuration', async () => {
  const former = cluster.node((await leader()) ?? '');
  expect((await remotely('switchover --force', tokens.operator)).all).toContain('Successfully');
  expect(await leader()).not.toBe(former.name);
  await expect
    .poll(() => saidBy(former), POLL)
    .toMatch(/POST \/switchover from \S+ user "token:the-operator" succeeded/);
  const edit = 'edit-config --force -s maximum_lag_on_failover=4242';
  expect((await remotely(edit, tokens.admin)).all).toContain('Configuration changed');
  expect(await config()).toContain('4242');
  await streams();
  await expect
    .poll(async () => (await remotely('history -f tsv', tokens.viewer)).all, POLL)
    .toMatch(/requested by token:the-operator at \S+ \(tenurectl run by ann\)/);
});

it('the daemon warns about the sample password, and doctor reports it once', async () => {
  expect(saidBy(n1)).toContain('WARNING: the sample passwords are public');
  const { findings } = JSON.parse((await remotely('doctor -f json', tokens.admin)).stdout);
  expect(findings.filter(({ id }: { id: string }) => id.startsWith('api.'))).toMatchObject([
    { id: 'api.sample-password', member: null, problem: expect.stringContaining('n1, n2') },
  ]);
});

it('the client library finds the members with a token', async () => {
  const endpoints = [`http://${n1.address}:${n1.restPort}`];
  const errors = async (endpointToken?: string) => {
    const client = createCluster({ endpoints, endpointToken, user: 'postgres' });
    onTestFinished(() => client.end());
    return () => client.status().endpoints.map(({ error }) => error);
  };
  await expect.poll(await errors(), POLL).toEqual([expect.stringContaining('endpointToken')]);
  await expect.poll(await errors(tokens.viewer), POLL).toEqual([null, null]);
});

it('the dashboard asks for a login, and offers an action only to a role that may use it', async () => {
  const browser = await launchChromium(lab.path('browser'));
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(POLL.timeout);
  const enter = async (secret: string): Promise<void> => {
    await page.getByLabel('Password or token').fill(secret);
    await page.keyboard.press('Enter');
  };
  await page.goto(`http://127.0.0.1:${n1.restPort}/ui`);
  await enter('tenure_wrong');
  await page.getByText('the token is unknown or revoked').waitFor();
  await enter(tokens.viewer);
  await page.getByText('Token the-viewer · role viewer').waitFor();
  expect(await page.getByRole('button', { name: 'Pause' }).count()).toBe(0);
  await page.getByRole('button', { name: 'Log out' }).click();
  await enter(tokens.operator);
  await page.getByRole('button', { name: 'Pause', exact: true }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Pause' }).click();
  await page.getByText('Cluster management was paused on every running member.').first().waitFor();
  expect(await config()).toContain('"pause":true');
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByRole('heading', { name: 'Log in to Tenure' }).waitFor();
});

it('a revoked token is refused everywhere, and the others work after a restart without etcd', async () => {
  expect(await remotely('token revoke the-admin', tokens.admin)).toMatchObject({
    exitCode: 0,
    all: 'Revoked token "the-admin"',
  });
  for (const node of cluster.nodes)
    expect((await read(node, '/cluster', tokens.admin)).status).toBe(401);
  const copy = (): string => readFileSync(`${n1.dataDir}.tenure/tokens.json`, 'utf8');
  await expect.poll(copy, POLL).not.toContain('the-admin');
  const stored = JSON.stringify(await cluster.etcd.list('/')) + copy() + saidBy(n1) + saidBy(n2);
  for (const token of Object.values(tokens)) expect(stored).not.toContain(token);

  await cluster.etcd.member(0).kill();
  await n1.kill();
  await n1.start();
  await expect.poll(async () => (await read(n1, '/metrics', tokens.viewer)).status, POLL).toBe(200);
  expect((await read(n1, '/metrics', tokens.admin)).status).toBe(401);
  expect((await onMember('token list -f tsv')).stdout).toMatch(
    /^Name\t.*\nthe-viewer\tviewer\t.*\tadmin\nthe-operator\toperator\t.*\tadmin$/,
  );
});
