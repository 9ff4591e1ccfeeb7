/** `tenurectl report` on two database machines and a witness, of which less and less runs. The tests build on each other. */
import { appendFileSync, globSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { INIT, PORTS, siteIn, succeeded, type TestMachine } from '../../machines/site.ts';
import { Lab } from '../../support/lab/index.ts';
import {
  extract,
  type Files,
  HBA_RULE,
  occurrences,
  parametersWith,
  QUERY,
  SECRET,
  STATEMENTS,
} from './reports.ts';

const SOON = { timeout: 60_000, interval: 500 };
const read = (path: string) => readFileSync(path, 'utf8');

describe('the report of three machines', { timeout: 300_000 }, () => {
  let lab: Lab;
  let [db1, db2, witness] = [] as unknown as [TestMachine, TestMachine, TestMachine];
  const secrets = [SECRET];
  let count = 0;

  const edit = async (parameters: object, ...more: string[]) => {
    const pairs = Object.entries(parameters).flatMap((pair) => ['-p', pair.join('=')]);
    await db1.edit('--no-check', ...pairs, ...more);
  };
  const serverLog = () => globSync(join(db1.layout.databases, 'shop/log/*')).map(read).join('');

  /** Every report is searched for all that was planted. */
  async function report(on: TestMachine, ...args: string[]): Promise<Files> {
    const file = join(lab.path('reports'), `${++count}.tar.gz`);
    const text = succeeded(await on.ctl('report', '-o', file, ...args));
    expect(statSync(file).mode & 0o777).toBe(0o600);
    const files = extract(file);
    const planted = args.includes('--query-text') ? secrets : [...secrets, QUERY];
    expect.soft(occurrences({ ...files, text }, planted)).toEqual([]);
    return files;
  }

  beforeAll(async () => {
    lab = Lab.open();
    const machine = siteIn(lab);
    [db1, db2, witness] = [machine('db1'), machine('db2'), machine('w')];
    await db1.setUp(...INIT, '--pgbouncer');
    await edit({ logging_collector: 'on' });
    succeeded(await db1.ctl('restart', 'shop', '--force'));
    const token = await db1.newToken('--uses', '3');
    await db1.admit(token, db2, witness);
    await edit(parametersWith('former'), '--append', `postgresql.pg_hba=${HBA_RULE}`);
    await edit(parametersWith('present'));
    const file = join(lab.path('reports'), 'secrets');
    writeFileSync(
      file,
      `repo1-s3-key-secret=${SECRET}-s3\nnotify-command=false ${SECRET}-notify\n`,
    );
    succeeded(await db1.run('secret', 'set', '--secrets-file', file));
    const created = succeeded(await db1.ctl('token', 'create', 'alice', '--role', 'viewer'));
    secrets.push(
      token,
      created.split('\n')[0] ?? '',
      ...Object.values<string>(parse(read(db1.layout.passwords))),
    );
    for (const key of [db1.layout.caKey, db1.layout.key, db2.layout.key, witness.layout.key])
      secrets.push(read(key).split('\n')[2] ?? '');
    appendFileSync(db1.layout.tenure, `# was ${SECRET}-comment\n`);
    appendFileSync(
      db1.layout.haproxy,
      `userlist own\n  user a insecure-password ${SECRET}-haproxy\n`,
    );
    appendFileSync(
      db1.layout.pgbouncer,
      `; ${SECRET}\n[databases]\nown = host=${db1.address} password=${SECRET}\n`,
    );
    const client = await db1.connect(PORTS.postgres);
    for (const sql of STATEMENTS) await client.query(sql).catch(() => undefined);
    await client.query('SELECT $1::text, $2::text, $3::text', [
      QUERY,
      `${SECRET}-s3`,
      db1.login(0).password,
    ]);
    await client.end();
  }, 600_000);
  afterAll(() => lab?.close());

  it("begins with the planted texts in PostgreSQL's log", async () => {
    for (const text of ['-s3', '-role', '-custom-former', '-argument-former'])
      await expect.poll(serverLog, SOON).toContain(SECRET + text);
    expect(serverLog()).toContain(QUERY);
  });

  it("has each machine's files, and no secret or query text", async () => {
    const files = await report(db2);
    expect(files['cluster/doctor.txt']).toContain('Cluster shop: ');
    expect(files['cluster/why.txt']).toMatch(/db1.*leader/is);
    expect(files['cluster/history.txt']).toContain('New Leader');
    expect(files['cluster/etcd.json']).toContain('"archive_command": "true ***"');
    expect(files['cluster/config-history.json']).toContain('"app.signing": "***"');
    for (const member of ['members/db1', 'members/db2']) {
      expect(files[`${member}/decisions.jsonl`]).toContain('"observation"');
      expect(files[`${member}/versions.json`]).toContain('postgres (PostgreSQL) ');
      expect(files[`${member}/config/pg_hba.conf`]).toContain('ldapbindpasswd=***');
      expect(files[`${member}/logs/daemon.log`]).toContain('starting member');
      expect(files[`${member}/logs/postgresql.log`]).toContain('database system is ready');
    }
    expect(files['members/w/config/machine.json']).toContain('"witness": true');
    // No systemd runs these services.
    expect(
      files['README.txt']?.match(/^ {2}\w+, (?!the services' output|the journal).*/gm),
    ).toBeNull();
  });

  it('has query text on request, but still no password', async () => {
    const files = await report(db2, '--query-text');
    expect(files['members/db1/logs/postgresql.log']).toContain(`${QUERY}-second-line`);
    expect(files['README.txt']).toContain('Query text is included');
  });

  it("gets a stopped daemon's files from tenure-machine", async () => {
    await db2.stop('main.yml');
    const files = await report(db1);
    expect(files['members/db2/logs/postgresql.log']).toContain('database system is shut down');
    expect(files['README.txt']).toContain("db2, the daemon's status: ");
  });

  it('finds the others without etcd and the local daemon, and names a machine that is off', async () => {
    await witness.powerOff();
    await db2.stop('etcd.yml');
    const files = await report(db2);
    expect(files['members/db1/logs/daemon.log']).toContain('starting member db1');
    expect(files['members/db1/api/config.json']).toContain('"ttl"');
    expect(files['README.txt']).toContain('cluster, etcd.json: ');
    expect(files['README.txt']).toContain('w, configuration and logs: ');
  });

  it('has the local files when nothing runs and main.yml is broken', async () => {
    await Promise.all([db1.powerOff(), db2.powerOff()]);
    appendFileSync(db1.layout.tenure, `broken: [${SECRET}-yaml\n`);
    const files = await report(db1);
    expect(files['members/db1/pg_controldata.txt']).toContain('Database cluster state');
    expect(files['README.txt']).toContain("db1, the daemon's present configuration: ");
    expect(files['README.txt']).toContain('db2, configuration and logs: ');
  });
});
