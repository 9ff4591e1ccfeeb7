/** tenurectl on two real sites with the same scope, each with its own etcd and REST password. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { runUserQuery } from '../../../src/postgres/sql/user-query.ts';
import { everyRow } from '../../e2e/cluster/rows.ts';
import { CHECKOUT, Etcd, HAProxy, Lab, Node, SteadyWriter } from '../../support/lab/index.ts';

type Site = readonly [Node, Node];

const EVENTUALLY = { timeout: 60_000, interval: 250 };
const LONG = 240_000;
const labs: Lab[] = [];
let a: Site;
let b: Site;

function openLab(): Lab {
  const lab = Lab.open();
  labs.push(lab);
  return lab;
}

const hosts = (site: Site): string =>
  site.map((node) => `${node.address}:${node.postgresPort}`).join(',');
const stateOf = async (node: Node): Promise<unknown> => (await node.rest('/patroni')).json;
const reaches = async (node: Node, state: object): Promise<void> =>
  await vi.waitFor(
    async () => expect(await stateOf(node)).toMatchObject({ state: 'running', ...state }),
    EVENTUALLY,
  );

async function startSite(prefix: string, remote?: Site): Promise<Site> {
  const lab = openLab();
  const options = {
    scope: 'shop',
    etcdHosts: (await Etcd.start(lab, 1)).hosts,
    config: {
      restapi: { authentication: { username: 'admin', password: `secret-${prefix}` } },
      postgresql: {
        pg_hba: [
          'host all app 127.0.0.1/32 scram-sha-256',
          'host all,replication all 127.0.0.1/32 trust',
        ],
      },
    },
    dcs: {
      ttl: 30,
      retry_timeout: 10,
      slots: { other_site: { type: 'physical', cluster_type: 'primary' } },
      ...(remote && { standby_cluster: { host: hosts(remote), primary_slot_name: 'other_site' } }),
    },
  };
  const leader = await Node.create(lab, { ...options, name: `${prefix}1` });
  const replica = await Node.create(lab, { ...options, name: `${prefix}2` });
  await leader.start();
  await reaches(leader, { role: remote ? 'standby_leader' : 'primary' });
  await replica.start();
  await reaches(replica, { replication_state: 'streaming' });
  return [leader, replica];
}

function ctl(site: Site, args: readonly string[], input = '') {
  // As in a member's container; these must not apply to the other site.
  const env = { PATRONI_ETCD3_HOSTS: (site[0].config.etcd3 as { hosts: string }).hosts };
  const all = ['--strict', '-c', site[0].configFile, ...args];
  return execa(join(CHECKOUT, 'bin', 'tenurectl'), all, {
    reject: false,
    input,
    env,
    timeout: 120_000,
  });
}

async function output(command: ReturnType<typeof ctl>): Promise<string> {
  const { exitCode, stdout, stderr } = await command;
  expect(exitCode, `${stdout}\n${stderr}`).toBe(0);
  return stdout;
}

function move(from: Site, to: Site, ...more: string[]): ReturnType<typeof ctl> {
  const options = ['--force', '--primary-slot-name', 'other_site', '--timeout', '90', ...more];
  return ctl(from, ['switchover-site', '--to-config-file', to[0].configFile, ...options]);
}

async function readyToMove(from: Site, to: Site): Promise<void> {
  await expect
    .poll(() => output(move(from, to, '--dry-run')), EVENTUALLY)
    .toContain('Next step: Demoting');
}

beforeAll(async () => {
  a = await startSite('a');
}, LONG);
afterAll(() => Promise.all(labs.map((lab) => lab.close())));

describe('query', () => {
  const query = (sql: string, ...more: string[]) =>
    ctl(a, ['query', '-U', 'postgres', '-c', sql, ...more]);

  it('prints the last result exactly, with default session settings', async () => {
    const sql = `SELECT 1; SELECT 9007199254740993 AS n, pg_is_in_recovery() AS r, current_setting('synchronous_commit') AS s`;
    expect(await output(query(sql, '-r', 'replica', '--format', 'json'))).toBe(
      '[{"n": 9007199254740993, "r": true, "s": "on"}]',
    );
  });

  it('logs in with the password from the prompt', async () => {
    expect(await output(query("CREATE USER app PASSWORD ' pw '"))).toBe('');
    const args = ['query', '-U', 'app', '-d', 'postgres', '--password', '-c', 'SELECT user'];
    expect(await output(ctl(a, args, ' pw \n'))).toBe('user\napp');
    expect(await ctl(a, args, 'wrong\n')).toMatchObject({
      exitCode: 1,
      stdout: expect.stringContaining('ERROR, SQLSTATE: 28P01'),
    });
  });

  it.each([
    [{ inRecovery: true }, 'wrong-role'],
    [{ sql: 'COPY (SELECT 1) TO STDOUT' }, 'COPY TO STDOUT is not supported'],
    [{ username: 'app' }, 'use --password'],
  ])('fails for %j', async (change, cause) => {
    const login = { username: 'postgres', password: undefined, database: 'postgres' };
    const request = {
      ...login,
      host: a[0].address,
      port: a[0].postgresPort,
      sql: 'SELECT',
      inRecovery: null,
    };
    expect(JSON.stringify(await runUserQuery({ ...request, ...change }, {}))).toContain(cause);
  });
});

describe('with a standby cluster', { timeout: LONG }, () => {
  beforeAll(async () => {
    b = await startSite('b', a);
  }, LONG);

  it('the other commands work on it', async () => {
    const run = (command: string): Promise<string> => output(ctl(b, command.split(' ')));
    expect(await run('topology')).toMatch(/b1 .*Standby Leader.*\n.*\+ b2/);
    expect(await run('dsn -r standby-leader')).toContain(`port=${b[0].postgresPort}`);
    await expect
      .poll(() => run('why'), EVENTUALLY)
      .toMatch(/standby.leader.*Failover candidate: b2/is);
    await expect
      .poll(
        async () => JSON.parse((await ctl(b, ['doctor', '-f', 'json'])).stdout).findings,
        EVENTUALLY,
      )
      .not.toContainEqual(expect.objectContaining({ severity: 'error' }));
    expect(await run('switchover --force')).toContain('Successfully switched over to "b2"');
    await reaches(b[0], { role: 'replica', replication_state: 'streaming' });
    expect(await run('restart shop -r standby-leader --force')).toContain(
      'Success: restart on member b2',
    );
    expect(await run('reinit shop b1 --force --wait')).toContain('Success: reinitialize');
    expect(await run('list')).toMatch(/b2 .*Standby Leader/);
  });

  it('moves there and back under a writer, killed once, without a lost row or a clone', async () => {
    const nodes = [...a, ...b];
    await readyToMove(a, b);
    const haproxy = await HAProxy.start(openLab(), nodes);
    const writer = await SteadyWriter.start({ port: haproxy.ports.primary, everyMs: 20 });
    onTestFinished(() => writer.stop());
    // A clone and a rewind both write this file again.
    const copies = (): number[] =>
      nodes.map(({ dataDir }) => statSync(join(dataDir, 'base/1/pg_filenode.map')).ctimeMs);
    const before = copies();

    expect(await output(move(a, b))).toContain('Success');
    await writer.acknowledges(20);
    expect(await output(move(a, b))).toContain('Nothing to do');

    await readyToMove(b, a);
    const killed = move(b, a);
    killed.stdout.on('data', (text) => String(text).includes('Waiting') && killed.kill('SIGKILL'));
    expect(await killed).toMatchObject({ signal: 'SIGKILL' });
    const resumed = await output(move(b, a));
    expect(resumed).toMatch(/Promoting the target.*Success/s);
    expect(resumed).not.toContain('Demoting');
    await writer.acknowledges(20);
    await writer.stop();

    const sites = writer.acknowledged.map(
      ({ server }) => nodes.find((node) => node.postgresPort === server)?.name[0],
    );
    expect(sites.join('')).toMatch(/^a+b+a+$/);
    for (const node of nodes) await everyRow(writer, node, 60_000);
    expect(copies()).toEqual(before);
  });

  const demote = (): ReturnType<typeof ctl> =>
    ctl(a, ['demote-cluster', '--force', '--host', hosts(b)]);

  it('backs out of a demotion when source and target are swapped', async () => {
    expect(await output(demote())).toContain('cluster is successfully demoted');
    expect(await output(move(b, a))).toContain('Success: a1 of the target is the primary');
  });

  it('refuses to promote after a crash during the demotion; promote-cluster backs out', async () => {
    await readyToMove(a, b);
    await a[0].killEverything();
    await output(ctl(a, ['edit-config', '--force', '-s', `standby_cluster.host=${hosts(b)}`]));
    await a[0].start();
    expect(await move(a, b)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/no clean shutdown.*To back out/),
    });
    expect(await output(ctl(a, ['promote-cluster', '--force']))).toContain(
      'cluster is successfully promoted',
    );
    await readyToMove(a, b);
  });
});
