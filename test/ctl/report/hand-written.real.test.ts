/** `tenurectl report` on a cluster without tenure-machine. The tests build on each other. */
import { existsSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PATRONI, patroniIsInstalled } from '../../e2e/cluster/patroni.ts';
import { CHECKOUT, Cluster, Lab, type Node } from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { extract, occurrences, parametersWith, QUERY, SECRET } from './reports.ts';

const SOON = { timeout: 90_000, interval: 500 };
const TENURECTL = join(CHECKOUT, 'bin/tenurectl');

describe('the report of a hand-written cluster', { timeout: 240_000 }, () => {
  let lab: Lab;
  let cluster: Cluster;
  let [n1, n2] = [] as unknown as [Node, Node];
  let count = 0;
  const newFile = () => join(lab.path('reports'), `${++count}.tar.gz`);
  const ctl = (...args: string[]) =>
    execa(TENURECTL, ['-c', n1.configFile, ...args], { reject: false });

  async function report(globals: string[], env: Record<string, string> = {}) {
    const file = newFile();
    await execa(TENURECTL, [...globals, 'report', '-o', '-'], {
      env,
      stdout: { file },
      encoding: 'buffer',
    });
    const files = extract(file);
    expect.soft(occurrences(files, [SECRET, QUERY, ...Object.values(env)])).toEqual([]);
    return files;
  }

  beforeAll(async () => {
    lab = Lab.open();
    const parameters = { ...parametersWith('dcs'), logging_collector: 'on' };
    cluster = await Cluster.create(lab, {
      nodes: 2,
      haproxy: false,
      env: { PATRONI_REPLICATION_PASSWORD: `${SECRET}-variable` },
      dcs: { ttl: 30, retry_timeout: 10, postgresql: { parameters } },
      config: {
        log: { dir: lab.path('daemons') },
        restapi: {
          authentication: { username: 'admin', password: `${SECRET}"rest` },
          http_extra_headers: { 'X-Own': `${SECRET}-header` },
        },
        postgresql: {
          callbacks: { on_start: `false ${SECRET}-callback` },
          recovery_conf: { restore_command: `KEY=${SECRET}-restore false %f` },
          create_replica_methods: ['own', 'basebackup'],
          own: { command: 'false', login: `${SECRET}-method` },
        },
      },
    });
    [n1, n2] = cluster.nodes as [Node, Node];
    await n1.start();
    await cluster.waitForPrimary({ deadlineMs: SOON.timeout });
    await n2.start();
    await cluster.healthy(SOON.timeout);
  }, 240_000);
  afterAll(() => lab?.close());

  it('shows a crash without its statement', async () => {
    const sql = `SELECT pg_sleep(200), '${QUERY}'`;
    const sleeping = n2.query(sql).catch(() => undefined);
    const backends = () =>
      n2.query<{ pid: number }>('SELECT pid FROM pg_stat_activity WHERE query = $1', [sql]);
    await expect.poll(backends, SOON).toHaveLength(1);
    for (const { pid } of await backends()) process.kill(pid, 'SIGKILL');
    await sleeping;
    const log = () =>
      globSync(join(n2.dataDir, 'log/*'))
        .map((path) => readFileSync(path))
        .join('');
    await expect.poll(log, SOON).toContain(`Failed process was running: ${sql}`);
    const files = await report(['-c', n1.configFile]);
    expect(files['members/n2/logs/postgresql.log']).toContain('was terminated by signal 9');
    expect(files['members/n2/logs/log-dir.log']).toContain('starting member n2');
  });

  it.each(['admin', 'viewer'])(
    'works through the REST API alone, as far as %s may',
    async (role) => {
      const [token = ''] = (await ctl('token', 'create', role, '--role', role)).stdout.split('\n');
      const files = await report(['-d', `tenure+http://${n1.address}:${n1.restPort}`], {
        TENURE_CTL_TOKEN: token,
      });
      expect(files['members/n1/api/node.json']).toContain('"decisions"');
      expect('members/n1/config/tenure.json' in files).toBe(role === 'admin');
      expect(/n1, configuration and logs: .*403/.test(files['README.txt'] ?? '')).toBe(
        role === 'viewer',
      );
    },
  );

  it('overwrites no file, and leaves none for an unknown cluster', async () => {
    const [present, absent] = [newFile(), newFile()];
    writeFileSync(present, 'mine');
    expect((await ctl('report', '-o', present)).stderr).toContain('already exists');
    expect(readFileSync(present, 'utf8')).toBe('mine');
    expect((await ctl('report', 'other', '-o', absent)).stderr).toContain(
      'cluster other not found',
    );
    expect(existsSync(absent)).toBe(false);
  });

  it('names a member that has left etcd, and then fails with --strict', async () => {
    await n2.stop();
    const { exitCode, stdout } = await ctl('--strict', 'report', '-o', newFile());
    expect(stdout).toContain('n2, configuration and logs: run tenurectl report on that machine');
    expect(exitCode).toBe(1);
  });

  it("has what Patroni's API shows", needs(patroniIsInstalled(), 'Patroni'), async () => {
    n2.useDaemon([PATRONI]);
    await n2.start();
    await expect.poll(async () => (await n2.rest('/replica')).status, SOON).toBe(200);
    const files = await report(['-c', n1.configFile]);
    expect(files['members/n2/api/patroni.json']).toContain('"replica"');
    expect(files['README.txt']).toContain(
      'n2, configuration and logs: its daemon: it runs Patroni',
    );
  });
});
