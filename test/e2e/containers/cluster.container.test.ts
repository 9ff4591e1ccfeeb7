/**
 * docker-compose.yml in real containers, under a steady writer with the default settings: writes go on after
 * each fault, and in the end every row that was acknowledged is there.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { CHECKOUT, guarantee, SteadyWriter, waitFor } from '../../support/lab/index.ts';
import { expectSafeDefaults } from '../defaults/checks.ts';
import { printStepTimes } from './cluster-checks.ts';
import { Composed, NODES, told } from './composed.ts';
import { expectOnlyTls } from './encryption-checks.ts';

printStepTimes();

describe('docker-compose.yml', () => {
  let cluster: Composed;
  let writer: SteadyWriter;

  beforeAll(async () => {
    cluster = await Composed.up();
  });
  afterAll(async () => {
    await writer?.stop();
    await cluster?.down();
  });
  afterEach(async ({ task }) => {
    if (task.result?.state !== 'fail') return;
    for (const node of NODES) {
      const log = await cluster.logs(node).catch((error: Error) => error.message);
      process.stderr.write(`--- ${node}\n${log.slice(-8000)}\n`);
    }
  });

  /** Nothing that is acknowledged by now is missing on the primary; the writer goes on meanwhile. */
  const nothingLost = async (): Promise<void> => {
    const leader = await cluster.whole();
    const acknowledged = writer.acknowledged.map(({ id }) => id);
    const client = await cluster.connect(leader);
    try {
      const there = await writer.ids(client);
      await guarantee('lost commit', () =>
        expect(acknowledged.filter((id) => !there.has(id))).toEqual([]),
      );
    } finally {
      await client.end();
    }
  };

  const startWriter = async (table = 'steady'): Promise<void> => {
    await writer?.stop();
    const login = await cluster.login('haproxy', 5000);
    writer = await SteadyWriter.start({ ...login, table, everyMs: 50, connectMs: 2000 });
  };

  const onlyTls = async (): Promise<void> =>
    expectOnlyTls({
      postgres: [await cluster.login('haproxy', 5000), await cluster.login('pgbouncer', 6432)],
      member: await cluster.address(await cluster.whole()),
      etcd: await cluster.address('etcd1'),
    });

  it('forms a cluster that takes writes through HAProxy', async () => {
    const leader = await cluster.whole();
    expect((await cluster.rest(leader, '/config')).json).toMatchObject({
      synchronous_mode: 'quorum',
      tenure: { takeover_after: '1s' },
    });
    await waitFor('a synchronous standby', 30_000, async () => {
      const statuses = await Promise.all(NODES.map((node) => cluster.rest(node, '/quorum')));
      return statuses.some(({ status }) => status === 200);
    });
    await startWriter();
    await writer.acknowledges(20);
    const page = await fetch(`http://${await cluster.address('haproxy')}:7000/`);
    expect(await page.text()).toContain('Statistics Report');
  });

  it('refuses plain text, and admits nobody to etcd without a certificate', onlyTls);

  it('has the safe defaults', async () => {
    const member = async (node: string) => {
      const login = await cluster.login(node);
      return { apis: [`https://${login.host}:8008`], login };
    };
    const leader = await cluster.whole();
    const standby = await member(leader === 'node1' ? 'node2' : 'node1');
    await expectSafeDefaults({ primary: await member(leader), standby, remote: {} });
  });

  it('has PostgreSQL in its log, secrets in nobody’s environment, and tini as process 1', async () => {
    const leader = await cluster.whole();
    expect(await cluster.logs(leader)).toContain('database system is ready to accept connections');
    const { output } = await cluster.exec(
      leader,
      'sh',
      '-c',
      'id -un; cat /proc/1/comm; cat /proc/[0-9]*/environ /proc/[0-9]*/cmdline 2>/dev/null',
    );
    expect(output).toMatch(/^postgres\ntini\n/);
    expect(output).toContain('TENURE_SUPERUSER_PASSWORD_FILE');
    expect(output).not.toContain(cluster.secret('superuser'));
    expect(output).not.toContain(cluster.secret('restapi'));
  });

  it('verifies its first backup, and backs up from a replica in another container', async () => {
    const leader = await cluster.whole();
    await expect
      .poll(async () => (await cluster.rest(leader, '/api/db/status')).json, {
        timeout: 180_000,
        interval: 500,
      })
      .toMatchObject({ backup: { running: null, verified: { label: expect.any(String) } } });
    const { output } = await cluster.exec(leader, 'tenurectl', 'backup', 'create', '--type=incr');
    expect(output).toMatch(/created on node\d \(a healthy replica\)/);
  });

  it('passes doctor', async () => {
    const { code, output } = await cluster.exec(await cluster.whole(), 'tenurectl', 'doctor');
    expect(code, output).toBe(0);
  });

  it('lets the unprivileged application role write through PgBouncer', async () => {
    const client = new pg.Client({
      ...(await cluster.login('pgbouncer', 6432)),
      user: 'app',
      password: cluster.secret('application/password'),
    });
    await client.connect();
    onTestFinished(() => client.end());
    await client.query('CREATE TABLE orders (id int)');
    await expect(client.query('CREATE ROLE other')).rejects.toThrow('permission denied');
  });

  it('pauses PgBouncer for a switchover, and its client stays connected', async () => {
    const before = await cluster.whole();
    // PgBouncer refuses the statement_timeout that cluster.connect() sends.
    const client = new pg.Client({
      ...(await cluster.login('pgbouncer', 6432)),
      user: 'postgres',
    }).on('error', () => {});
    await client.connect();
    const server = async () => (await client.query('SELECT inet_server_addr() AS a')).rows[0].a;
    expect(await server()).toBe(await cluster.address(before));
    const moved = await cluster.exec(before, 'tenurectl', 'switchover', '--force');
    expect(moved.output).toContain('Successfully switched over');
    expect(await server()).toBe(await cluster.address(await cluster.primary(before)));
    await client.end();
    await expect.poll(() => cluster.logs(before), { timeout: 30_000 }).toMatch(/resumed .*6432/);
  });

  it('goes on when the primary loses its network, and takes that node back after a kill', async () => {
    const before = await cluster.whole();
    // A local session outlives the cut. It prints each id once the commit is acknowledged.
    await cluster.exec(before, 'psql', '-c', 'CREATE TABLE connected (id serial)');
    const session = cluster.exec(
      before,
      'sh',
      '-c',
      "yes 'INSERT INTO connected DEFAULT VALUES RETURNING id; SELECT pg_sleep(0.02);' | psql -qAt -v ON_ERROR_STOP=1",
    );
    const ids = ({ output }: { output: string }): string[] => output.match(/^\d+$/gm) ?? [];
    const stored = async (node: string) =>
      ids(await cluster.exec(node, 'psql', '-Atc', 'TABLE connected'));
    await waitFor(
      'rows of the local session',
      30_000,
      async () => (await stored(before)).length > 5,
    );
    await cluster.cut(before);
    await cluster.primary(before);
    await writer.acknowledges(20);
    const acknowledged = ids(await session);
    expect(acknowledged).not.toEqual([]);
    const kept = await stored(await cluster.primary(before));
    await guarantee('lost commit', () =>
      expect(acknowledged.filter((id) => !kept.includes(id))).toEqual([]),
    );
    const written = await cluster.exec(before, 'psql', '-c', 'CREATE TABLE astray (id int)');
    expect(written.code).not.toBe(0);
    await cluster.kill(before);
    await cluster.join(before);
    await cluster.start(before);
    await nothingLost();
  });

  it('hands the lease over when the primary’s container is stopped, and clones it into a new volume', async () => {
    const before = await cluster.whole();
    await cluster.compose(['stop', before]);
    const { State, Mounts } = await cluster.inspect(before);
    expect(State.ExitCode).toBe(0);
    expect(await cluster.logs(before)).toMatch(/released the lease; node\d has received all WAL/);
    await cluster.primary(before);
    await writer.acknowledges(20);
    await cluster.compose(['rm', '--force', before]);
    await cluster.removeVolume(
      Mounts.find((one) => one.Destination === '/var/lib/postgresql')?.Name ?? '',
    );
    await cluster.compose(['up', '-d', '--no-build', '--no-deps', before]);
    await nothingLost();
    expect(await cluster.logs(before)).toContain('replica has been created from');
  });

  // `npm run test:upgrade` runs this test alone, and selects it by its title.
  it('updates the previous release one container at a time, and then encrypts it as the guide says', async () => {
    const config = async () => (await cluster.rest(await cluster.whole(), '/config')).json;
    const guide = readFileSync(join(CHECKOUT, 'docs/guide/containers.md'), 'utf8');
    const [, record, recreate = ''] =
      /```sh\nstage=offered\n(.*)\n([^`]*)```/.exec(guide) ?? expect.fail('the guide has no steps');
    await writer?.stop();
    await cluster.compose(['down', '--volumes', '--timeout', '0']);
    await cluster.script('docker compose up -d --no-build', 'previous');
    await cluster.followEncryption();
    const edit = { postgresql: { parameters: { work_mem: '7MB' } } };
    const { json: earlier } = await cluster.rest(await cluster.whole(), '/config', 'PATCH', edit);
    await startWriter();

    await cluster.script(recreate);
    expect((await cluster.inspect('node1')).Config.Image).toBe(told('TENURE_IMAGE'));
    // An ordinary start must not take these volumes for a new cluster's.
    await cluster.compose(['up', '-d', '--no-build']);
    expect(await cluster.logs('encryption')).toContain('the encryption stage none');
    await expect(cluster.script(`stage=required\n${record}`)).rejects.toThrow('one at a time');

    for (const stage of ['offered', 'preferred', 'required']) {
      await writer.acknowledges(20);
      await nothingLost();
      if (stage === 'required') await startWriter('encrypted');
      await cluster.script(`stage=${stage}\n${record}\n${recreate}`);
      await cluster.followEncryption();
    }
    await writer.acknowledges(20);
    await nothingLost();
    await onlyTls();
    expect(await config()).toEqual(earlier);
  }, 1_200_000);
});
