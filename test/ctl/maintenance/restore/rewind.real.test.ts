/**
 * The standby that is rewound after a restore in place, on three members with a tablespace and a linked pg_wal. n1 and n2
 * take turns as the source, and n3 is rewound. Each test continues where the previous one ended.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  ACCOUNTS,
  binDir,
  type Cluster,
  guarantee,
  Lab,
  type Node,
} from '../../../support/lab/index.ts';
import { run } from '../../../support/lab/run.ts';
import { Ctl, DEADLINE_MS, rolesIn, until } from '../site.ts';
import { amcheck, succeeds } from '../upgrade/site.ts';
import { backUp, mark, primaryOf, RESTORE, startWithBackups } from './site.ts';

const TABLES = `ALTER TABLE marks SET TABLESPACE far;
  CREATE TABLE ballast AS SELECT repeat('x', 900) FROM generate_series(1, 25000);
  CREATE TABLE near AS SELECT g AS id, md5(g::text) AS note FROM generate_series(1, 2000) g;
  CREATE TABLE distant TABLESPACE far AS TABLE near; ALTER TABLE distant ADD PRIMARY KEY (id);
  CREATE TABLE doomed AS TABLE near;
  CREATE UNLOGGED TABLE scratch TABLESPACE far AS TABLE near; ALTER TABLE scratch ADD PRIMARY KEY (id)`;
const MISTAKES = `UPDATE distant SET note = 'wrong' WHERE id % 3 = 0; DELETE FROM near; DROP TABLE doomed;
  CREATE TABLE later TABLESPACE far AS TABLE distant; ALTER TABLE scratch SET LOGGED`;

describe('a standby after a restore in place', { timeout: 600_000 }, () => {
  let lab: Lab;
  let cluster: Cluster;
  let n1: Node;
  let n2: Node;
  let n3: Node;

  const ctl = (...args: string[]) => succeeds(lab, n1, ...RESTORE, ...args, '--force');
  const logOf = (node: Node) => readFileSync(node.log, 'utf8');
  const rewindsOf = (node: Node) => logOf(node).split('created from its rewound data').length - 1;
  const state = ({ dataDir }: Node, name: string): string => {
    try {
      return readFileSync(`${dataDir}.tenure/${name}`, 'utf8');
    } catch {
      return '';
    }
  };

  async function dump({ address, postgresPort }: Node): Promise<string> {
    const login = ['-h', address, '-p', String(postgresPort), '-U', ACCOUNTS.superuser.username];
    const command = [
      join(binDir(), 'pg_dump'),
      ...login,
      '--no-unlogged-table-data',
      '-T',
      'ballast',
    ];
    const text = await run([...command, 'postgres'], { deadlineMs: DEADLINE_MS });
    // The key of these lines is random.
    return text.replace(/^\\(un)?restrict .*/gm, '');
  }

  async function expectSound(node: Node, wanted: string): Promise<void> {
    const found = await dump(node);
    await guarantee('bad restore', () => expect(found).toBe(wanted));
    const links = ['pg_wal', `pg_tblspc/${readdirSync(join(node.dataDir, 'pg_tblspc'))}`];
    expect(links.map((link) => readlinkSync(join(node.dataDir, link)))).toEqual(
      ['wal', 'space'].map((name) => join(node.folder, name)),
    );
  }

  async function switchOver(from: Node, to: Node): Promise<void> {
    await rolesIn(cluster);
    const roles = ['--leader', from.name, '--candidate', to.name];
    await succeeds(lab, n1, 'switchover', '--force', ...roles);
  }

  /** Restores on the standby that is not n3 to the present data, and cuts n3's power at each moment. */
  async function restoreWithLosses(
    moments: readonly (() => boolean | Promise<boolean>)[],
    afterTarget?: (primary: Node) => Promise<void>,
  ): Promise<string> {
    const primary = await primaryOf(cluster);
    await cluster.healthy(DEADLINE_MS);
    const time = await mark(cluster, `mark ${Date.now()}`);
    const wanted = await dump(primary);
    await primary.query("UPDATE distant SET note = 'wrong'");
    await afterTarget?.(primary);
    const source = primary === n1 ? n2 : n1;
    const args = [...RESTORE, '--time', time, '--member', source.name, '--force'];
    const command = await Ctl.start(lab, n1, args);
    await command.prints(/n3 will be rewound/);
    for (const moment of moments) {
      await until('the step', () => !command.process.isAlive() || moment(), 2);
      expect(command.process.isAlive(), command.output).toBe(true);
      await n3.killEverything();
      await n3.start();
    }
    const { code, output } = await command.ended();
    expect(code, output).toBe(0);
    await cluster.healthy(DEADLINE_MS);
    await expectSound(n3, wanted);
    return output;
  }

  beforeAll(async () => {
    lab = Lab.open();
    const first = join(lab.path('n1'), 'space');
    mkdirSync(first);
    const script = `${join(binDir(), 'psql')} -c "CREATE TABLESPACE far LOCATION '${first}'"`;
    cluster = await startWithBackups(lab, { haproxy: false, pgbouncer: false }, (node) => {
      const waldir = { waldir: join(node.folder, 'wal') };
      const mapped = [waldir, { 'tablespace-mapping': `${first}=${join(node.folder, 'space')}` }];
      const initdb = ['data-checksums', { 'wal-segsize': 1 }, waldir];
      const isFirst = node.name === 'n1';
      node.configure({
        bootstrap: isFirst ? { initdb, post_bootstrap: script } : undefined,
        postgresql: { basebackup: [{ checkpoint: 'fast' }, ...(isFirst ? [] : mapped)] },
        tenure: { backup: { create_replicas: isFirst } },
      });
    });
    [n1, n2, n3] = [cluster.node('n1'), cluster.node('n2'), cluster.node('n3')];
    await n1.query(TABLES);
    await n1.query('VACUUM (FREEZE, ANALYZE)');
    await backUp(lab, n1);
  }, 600_000);
  afterAll(() => lab.close());

  it('is rewound to an earlier timeline with WAL from the archive, and is sound as a primary', async () => {
    const time = await mark(cluster, 'a');
    const wanted = await dump(n1);
    await n1.query(MISTAKES);
    await n1.query('VACUUM near');
    await switchOver(n1, n2);
    await switchOver(n2, n1);
    await rolesIn(cluster);
    await n3.query("ALTER SYSTEM SET work_mem = '7MB'");
    await ctl('--time', time, '--member', 'n2', '--preview');
    // As if they had been recycled.
    const wal = join(n3.dataDir, 'pg_wal');
    for (const name of readdirSync(wal)) if (/^00000001\w{16}$/.test(name)) rmSync(join(wal, name));
    expect(await ctl('--clone', '--dry-run')).toContain('n1, n3 will be cloned');
    const output = await ctl();
    expect(output).toMatch(/n3 will be rewound.*\nn1 will be cloned/);
    expect(rewindsOf(n3), output).toBe(1);
    for (const node of cluster.nodes) await expectSound(node, wanted);
    expect(await n3.query('SHOW work_mem')).toEqual([{ work_mem: '7MB' }]);
    await n2.query("INSERT INTO scratch VALUES (1, 'only on n2')");
    await switchOver(n2, n3);
    await amcheck(n3);
    await expectSound(n3, wanted);
    expect(await n3.query("INSERT INTO scratch VALUES (1, '') RETURNING id")).toHaveLength(1);
    await switchOver(n3, n2);
    await rolesIn(cluster);
    await n3.stop(DEADLINE_MS);
    const checksums = [join(binDir(), 'pg_checksums'), '--check', n3.dataDir];
    expect(await run(checksums, { deadlineMs: DEADLINE_MS })).toMatch(/Bad checksums: +0/);
    await n3.start();
    await ctl('--finish');
  });

  it('is cloned if its queries may have marked an undone transaction as committed', async () => {
    await cluster.healthy(DEADLINE_MS);
    const primary = await primaryOf(cluster);
    await primary.query('CREATE TABLE hinted WITH (autovacuum_enabled = off) AS TABLE near');
    const client = await primary.connect();
    await client.query('BEGIN; DELETE FROM hinted');
    await primary.query('CHECKPOINT');
    const time = await mark(cluster, 'b');
    await client.query('COMMIT').finally(() => client.end());
    await until('the deletion on n3', async () => (await n3.query('TABLE hinted')).length === 0);
    const output = await ctl('--time', time, '--member', primary === n1 ? 'n2' : 'n1');
    const rows = await n3.query('TABLE hinted');
    await guarantee('bad restore', () => expect(rows).toHaveLength(2000));
    expect(output).toMatch(/Warning: n3 is cloned instead of rewound: transaction \d+ was open/);
    await ctl('--finish');
  });

  it('is rewound despite power losses while it waits, and at its first start', async () => {
    const before = rewindsOf(n3);
    const output = await restoreWithLosses([
      () => state(n3, 'restore.json').includes('"due"'),
      () => rewindsOf(n3) > before && existsSync(join(n3.dataDir, 'postmaster.pid')),
    ]);
    expect(output).not.toContain('instead of rewound');
    await ctl('--finish');
  });

  it('is sound after a power loss while the rewound data move into place', async () => {
    const before = rewindsOf(n3);
    // A busy machine may miss that moment.
    await restoreWithLosses([
      () => state(n3, 'work.json').includes('elsewhere') || rewindsOf(n3) > before,
    ]);
    await ctl('--finish');
  });

  it('is cloned after a power loss during pg_rewind, and the rollback still works', async () => {
    const isCopying = async () =>
      (await n3.rest('/api/db/status')).text.includes('pg_rewind: copying');
    const output = await restoreWithLosses([isCopying], async (primary) => {
      const [file] = await primary.query("SELECT pg_relation_filepath('doomed') AS path");
      const path = join(n3.dataDir, file?.path);
      await primary.query('DROP TABLE doomed');
      await until('the deletion on n3', () => !existsSync(path));
      // pg_rewind hangs when it brings this file back.
      await run(['mkfifo', path], { deadlineMs: DEADLINE_MS });
    });
    expect(output).toContain('n3 is cloned instead of rewound: the rewind was interrupted');
    await ctl('--rollback');
    for (const node of cluster.nodes)
      expect(await node.query('SELECT DISTINCT note FROM distant')).toEqual([{ note: 'wrong' }]);
  });
});
