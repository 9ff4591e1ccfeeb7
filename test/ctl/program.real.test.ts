/**
 * The real `tenurectl` and a real cluster of two: one member runs Tenure, the other one Patroni where there is one,
 * as in the middle of a change-over.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PATRONI, patronictl, patroniIsInstalled } from '../e2e/cluster/patroni.ts';
import {
  CHECKOUT,
  Cluster,
  guarantee,
  Lab,
  type Node,
  TENURE,
  waitFor,
} from '../support/lab/index.ts';
import { needs } from '../support/needs.ts';

const DEADLINE_MS = 45_000;
const CTL = join(CHECKOUT, 'bin', 'tenurectl');
let lab: Lab;
let cluster: Cluster;
let first: Node;
let second: Node;

beforeAll(async () => {
  lab = Lab.open();
  // Nothing here waits for a lease to end, and Patroni's ttl is 20 or more.
  const dcs = { ttl: 60, loop_wait: 1, retry_timeout: 10 };
  // Whoever asks for a change has to show this.
  const authentication = { username: 'operator', password: 'secret' };
  const config = { restapi: { authentication } };
  cluster = await Cluster.create(lab, { scope: 'operated', nodes: 2, haproxy: false, dcs, config });
  [first, second] = cluster.nodes as [Node, Node];
  second.useDaemon(patroniIsInstalled() ? [PATRONI] : TENURE);
  await first.start();
  await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });
  await second.start();
  await leads(first);
}, 90_000);
afterAll(() => lab?.close());

interface Run {
  readonly args: readonly string[];
  readonly input?: string;
  readonly env?: Readonly<Record<string, string>>;
}

function run({ args, input = '', env = {} }: Run) {
  const { status, stdout, stderr } = spawnSync(CTL, args, {
    input,
    encoding: 'utf8',
    timeout: DEADLINE_MS,
    env: { PATH: process.env.PATH, ...env },
  });
  return { status, stdout, stderr };
}

/** What it prints with the file of the first member; it has to succeed without a warning. */
function ctl(...args: readonly string[]): string {
  const { status, stdout, stderr } = run({ args: ['--strict', '-c', first.configFile, ...args] });
  expect({ args, status, stderr, stdout }).toMatchObject({ status: 0, stderr: '' });
  return stdout;
}

/** By PostgreSQL's own account: Patroni 3.0 does not say that a replica streams. */
function leads(node: Node): Promise<unknown> {
  const led = waitFor(
    `${node.name} to lead, and the other one to stream`,
    DEADLINE_MS,
    async (seen) => {
      const senders = await node.query("SELECT FROM pg_stat_replication WHERE state = 'streaming'");
      const leader = await cluster.leader();
      seen(`${leader} leads, ${senders.length} stream from ${node.name}`);
      return leader === node.name && senders.length === 1;
    },
  );
  return guarantee('no recovery', () => led);
}

function pending(node: Node, wanted: boolean): Promise<unknown> {
  return waitFor(`a restart of ${node.name} to be pending: ${wanted}`, DEADLINE_MS, async () => {
    const { json } = await node.rest('/patroni');
    return ((json as { pending_restart?: boolean }).pending_restart ?? false) === wanted;
  });
}

async function startedAt(node: Node): Promise<string> {
  const [row] = await node.query<{ at: string }>('SELECT pg_postmaster_start_time()::text AS at');
  return row?.at ?? '';
}

describe('looking', () => {
  it('finds the cluster by a file, by a variable and by the address of etcd alone', () => {
    expect(JSON.parse(ctl('list', '-f', 'json'))).toMatchObject([
      { Cluster: 'operated', Member: 'n1', Role: 'Leader', State: 'running', TL: 1 },
      { Cluster: 'operated', Member: 'n2', Role: 'Replica' },
    ]);
    const wanted = ctl('dsn');
    expect(wanted).toBe(`host=127.0.0.1 port=${first.postgresPort}\n`);
    const [host = ''] = cluster.etcd.hosts.split(',');
    expect(run({ args: ['dsn'], env: { PATRONICTL_CONFIG_FILE: second.configFile } }).stdout).toBe(
      wanted,
    );
    expect(
      run({ args: ['dsn', 'operated'], env: { DCS_URL: `etcd3://${host}/service` } }).stdout,
    ).toBe(wanted);
  });

  it('shows the same as patronictl', needs(patroniIsInstalled(), 'Patroni'), async () => {
    // Cluster, member, host and role: the state and the positions may change in between.
    const shown = (text: string): string[] =>
      text.split('\n').map((line) => line.split('\t').slice(0, 4).join());
    const theirs = await patronictl(first, 'list', '-f', 'tsv');
    expect(shown(ctl('list', '-f', 'tsv'))).toEqual(shown(theirs));
  });

  it('tells what the daemons decided, and their versions', () => {
    expect(ctl('why', 'n1')).toMatch(/\| n1 +\| primary \| running \| lead\.\S+ +\| \S/);
    expect(ctl('version', 'operated')).toMatch(/\nn1: Tenure \d+\.\d+\.\d+ PostgreSQL \d+\.\d+\n/);
  });

  it('is content with somebody who reads no more, and says in one line what is wrong', () => {
    const shell = `"$0" -c "$1" list | true; echo "$\{PIPESTATUS[0]}"`;
    const closed = spawnSync('bash', ['-c', shell, CTL, first.configFile], { encoding: 'utf8' });
    expect(closed).toMatchObject({ stdout: '0\n', stderr: '' });
    for (const [args, why] of [
      [['-c', '/nowhere', 'list'], 'Provided config file /nowhere not existing'],
      [['-d', 'consul://a', 'list'], '-d/--dcs-url: found "consul://a", allowed: etcd3://'],
      [['-c', first.configFile, 'dsn', '-m', 'n9'], 'Can not find a suitable member'],
    ] as const) {
      const { status, stdout, stderr } = run({ args });
      expect({ status, stdout, lines: stderr.split('\n').length }).toEqual({
        status: 1,
        stdout: '',
        lines: 2,
      });
      expect(stderr).toContain(`Error: ${why}`);
    }
    expect(run({ args: ['list', '--nonsense'] }).status).toBe(2);
  });
});

describe('operating', () => {
  it('changes parameters, and restarts every member that it takes, replicas first', async () => {
    const before = await Promise.all([startedAt(first), startedAt(second)]);
    ctl('edit-config', '--force', '-p', 'max_connections=70');
    await Promise.all([pending(first, true), pending(second, true)]);
    expect(ctl('list')).toMatch(/max_connections: 60->70/);
    await guarantee('no recovery', () => ctl('restart', 'operated', '--pending', '--force'));
    const after = await Promise.all([startedAt(first), startedAt(second)]);
    expect(after.map((at, index) => at === before[index])).toEqual([false, false]);
    await Promise.all([pending(first, false), pending(second, false)]);
    expect(await first.query('SHOW max_connections')).toEqual([{ max_connections: '70' }]);
  });

  it('pauses and resumes, and schedules and withdraws', () => {
    expect(ctl('pause', '--wait')).toContain('Success: cluster management is paused');
    expect(ctl('resume', '--wait')).toContain('Success: cluster management is resumed');
    const tomorrow = new Date(Date.now() + 86_400_000).toISOString();
    ctl('switchover', '--force', '--scheduled', tomorrow);
    expect(ctl('list')).toContain(' Switchover scheduled at: ');
    expect(ctl('flush', 'operated', 'switchover')).toContain('Success: ');
  });

  it('switches over there with typed answers, and back', async () => {
    await leads(first);
    const args = ['-c', first.configFile, 'switchover'];
    const { status, stdout } = run({ args, input: '\nn2\n\ny\n' });
    await guarantee('no recovery', () =>
      expect({ status, stdout }).toMatchObject({
        status: 0,
        stdout: expect.stringContaining('Successfully switched over to "n2"'),
      }),
    );
    await leads(second);
    await guarantee('no recovery', () =>
      expect(ctl('switchover', '--force', '--candidate', 'n1')).toContain('to "n1"'),
    );
    await leads(first);
    expect(
      ctl('history', '-f', 'tsv')
        .split('\n')
        .map((line) => line.split('\t').at(-1)),
    ).toEqual(['New Leader', 'n2', 'n1', '']);
  });

  it('makes a replica anew, reloads, and removes what etcd has of another cluster', async () => {
    await guarantee('no recovery', () =>
      expect(ctl('reinit', 'operated', 'n2', '--force', '--wait')).toContain('completed on: n2'),
    );
    expect(ctl('reload', 'operated', '--force')).toContain('member n2');
    await cluster.etcd.put('/service/gone/config', '{}');
    const args = ['-c', first.configFile, 'remove', 'gone'];
    expect(run({ args, input: 'gone\nYes I am aware\n' }).status).toBe(0);
    expect(await cluster.etcd.get('/service/gone/config')).toBeUndefined();
    await guarantee('lost commit', async () =>
      expect(await cluster.etcd.get('/service/operated/config')).toBeDefined(),
    );
  });
});
