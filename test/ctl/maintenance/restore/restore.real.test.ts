/** A restore in place, its rollback and a second restore. Each test continues where the previous one ended. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  binDir,
  type Cluster,
  guarantee,
  Lab,
  type Node,
  SCALED_TIME,
  SteadyWriter,
} from '../../../support/lab/index.ts';
import { run } from '../../../support/lab/run.ts';
import { Ctl, DEADLINE_MS, rolesIn, tenurectl, until } from '../site.ts';
import { amcheck, succeeds, turnTakeoversOff } from '../upgrade/site.ts';
import {
  backUp,
  expectMarks,
  foldersOf,
  mark,
  primaryOf,
  RESTORE,
  recordOf,
  startWithBackups,
} from './site.ts';

describe('a restore in place', { timeout: 600_000 }, () => {
  let lab: Lab;
  let cluster: Cluster;
  let writer: SteadyWriter | undefined;
  let keeper: Node;
  let source: Node;
  let absent: Node;
  const times = { a: '', b: '', d: '' };
  const labels = { first: '', abandoned: '' };

  const ctl = (...args: string[]) => succeeds(lab, cluster.node('n1'), ...args);
  const outputOf = async (...args: string[]) =>
    (await tenurectl(lab, cluster.node('n1'), ...args)).output;
  /** Runs the printed command, without its sudo. */
  const inPreview = (output: string, sql: string) =>
    run(
      [join(binDir(), 'psql'), '-Atc', sql, ...String(/ psql (.*)/.exec(output)?.[1]).split(' ')],
      { deadlineMs: DEADLINE_MS },
    );

  async function switchOver(from: Node, to: Node): Promise<void> {
    await rolesIn(cluster);
    await ctl('switchover', '--force', '--leader', from.name, '--candidate', to.name);
    await cluster.healthy(DEADLINE_MS);
  }

  async function expectSoundBackups(): Promise<void> {
    await amcheck(await primaryOf(cluster));
    expect(await ctl('backup', 'verify')).toMatch(/Backup \S+ verified/);
    await until(
      'doctor to pass the archive',
      async (seen) => {
        const report = await outputOf('doctor');
        seen(report);
        return report.includes('Passed:') && !/ (archive|backup)\.[a-z]/.test(report);
      },
      2000,
    );
  }

  beforeAll(async () => {
    lab = Lab.open();
    // No standby is to restart for a slot during the restore.
    const tenure = { keep_logical_slots: false };
    const dcs = {
      failsafe_mode: true,
      tenure,
      postgresql: { parameters: { wal_level: 'logical' } },
    };
    const bootstrap = { initdb: ['data-checksums', { 'wal-segsize': 1 }] };
    cluster = await startWithBackups(lab, { dcs, config: { bootstrap } });
    [keeper, source, absent] = await rolesIn(cluster);
    await keeper.query("CREATE ROLE app LOGIN PASSWORD 'former'");
    writer = await SteadyWriter.start({ port: cluster.pgbouncer.port, pooled: true, everyMs: 50 });
    await writer.stop();
    await keeper.query(`TRUNCATE ${writer.table}`);
    labels.first = await backUp(lab, keeper);
    times.a = await mark(cluster, 'a');
    times.b = await mark(cluster, 'b');
    await keeper.query("DELETE FROM marks; ALTER ROLE app PASSWORD 'present'");
  }, 600_000);
  afterAll(async () => {
    await writer?.stop();
    await lab.close();
  });

  it('refuses a target before the oldest backup, and changes nothing', async () => {
    expect(await outputOf(...RESTORE, '--time', '2 days ago', '--force')).toMatch(
      /is before the oldest backup.*Nothing was changed/,
    );
    expect(await recordOf(cluster)).toEqual({});
  });

  it('serves a read-only preview of a time that was not archived yet', async () => {
    const output = await ctl(...RESTORE, '--time', times.a, '--preview', '--member', absent.name);
    expect((await inPreview(output, 'TABLE marks')).trim()).toBe('a');
    await expect(inPreview(output, 'DELETE FROM marks')).rejects.toThrow('read-only');
    expect(await ctl('list')).toContain(`${absent.name} has a preview of`);
    await expectMarks([keeper], []);
  });

  it('replaces the preview with one of a time before a change of the primary', async () => {
    labels.abandoned = await backUp(lab, keeper);
    await switchOver(keeper, absent);
    const output = await ctl(...RESTORE, '--time', times.b, '--preview', '--member', source.name);
    expect((await inPreview(output, 'TABLE marks')).trim()).toBe('a\nb');
    await until('the first copy to be deleted', () => foldersOf(absent).length === 0);
  });

  it('switches to exactly those rows after another change of the primary, with a member off', async () => {
    await switchOver(absent, keeper);
    await mark(cluster, 'c');
    await keeper.query("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')");
    await source.query("ALTER SYSTEM SET work_mem = '7MB'");
    await absent.stop(DEADLINE_MS);
    writer = await SteadyWriter.start({ port: cluster.pgbouncer.port, pooled: true, everyMs: 50 });
    const output = await ctl(...RESTORE, '--force');
    await writer.stop();
    expect(output).toContain('the logical slot feed must start again');
    expect(output).toContain(`${absent.name} is absent`);
    expect(writer.lastError).toBe('none');
    expect(await primaryOf(cluster)).toBe(source);
    await expectMarks([source, keeper], ['a', 'b']);
    const client = await source.connect({ user: 'app', password: 'present' });
    const { rows } = await client.query('SHOW work_mem').finally(() => client.end());
    expect(rows).toEqual([{ work_mem: '7MB' }]);
    const late = writer.acknowledged.filter(({ server }) => server === source.postgresPort);
    const stored = await source.query(`SELECT id::int FROM ${writer.table}`);
    expect(late.length).toBeGreaterThan(0);
    await guarantee('lost commit', () =>
      expect(stored.map(({ id }) => id)).toEqual(expect.arrayContaining(late.map(({ id }) => id))),
    );
    expect(readFileSync(keeper.log, 'utf8')).toContain(
      `renamed ${keeper.dataDir} to ${keeper.dataDir}.restore/${foldersOf(keeper)[0]}`,
    );
  });

  it('never starts the abandoned data of the member that was off, even when it is alone', async () => {
    times.d = await mark(cluster, 'd');
    for (const node of [keeper, source]) await node.stop(DEADLINE_MS);
    const logged = readFileSync(absent.log, 'utf8').length;
    await absent.start();
    const log = () => readFileSync(absent.log, 'utf8').slice(logged);
    await until('its first decision', () => /\[(join|campaign|follow)\./.test(log()));
    expect(log()).not.toMatch(/starting as a standby/);
    expect(foldersOf(absent)).toHaveLength(1);
    for (const node of [source, keeper]) await node.start();
    await cluster.healthy(DEADLINE_MS);
    await expectMarks(cluster.nodes, ['a', 'b', 'd']);
    await until(
      'only the keeper to have abandoned data',
      () => [absent, source].flatMap(foldersOf).length === 0,
    );
  });

  it('keeps every earlier backup restorable, beyond the retention', async () => {
    await expectSoundBackups();
    expect(await ctl('backup', 'list')).toContain('(restore in place)');
    for (const label of Object.values(labels))
      expect(await ctl('backup', 'verify', '--backup', label)).toContain(`${label} verified`);
    const list = await ctl('backup', 'list');
    expect(list).toContain('Restore window (abandoned at');
    expect(list).not.toContain('no WAL');
    expect(await outputOf('doctor')).toContain('failover.restore-open');
  });

  it('rolls back, and then fails over and backs up on the former history', async () => {
    await mark(cluster, 'e');
    await ctl(...RESTORE, '--rollback', '--force');
    expect(await primaryOf(cluster)).toBe(keeper);
    await expectMarks(cluster.nodes, ['c']);
    await rolesIn(cluster);
    await mark(cluster, 'f');
    await keeper.killEverything();
    await expectMarks([await primaryOf(cluster)], ['c', 'f']);
    await keeper.start();
    await cluster.healthy(DEADLINE_MS);
    await expectSoundBackups();
  });

  it('finishes, and restores again to a time on the history that the rollback abandoned', async () => {
    expect(await outputOf(...RESTORE, '--time', times.d, '--force')).toContain('is still open');
    await ctl(...RESTORE, '--finish', '--force');
    await until('all folders to be deleted', () => cluster.nodes.flatMap(foldersOf).length === 0);
    expect(await ctl(...RESTORE, '--time', times.d, '--force')).toContain(
      'is not rewound, because the target is not in its own history',
    );
    await expectMarks(cluster.nodes, ['a', 'b', 'd']);
    await expectSoundBackups();
  });
});

describe('what a restore in place reports', { timeout: 600_000 }, () => {
  let lab: Lab;
  let cluster: Cluster;
  let n1: Node;
  let n2: Node;
  let target: string[];
  let output: string;

  beforeAll(async () => {
    lab = Lab.open();
    const postgresql = { parameters: { max_prepared_transactions: 2 } };
    const dcs = { ttl: 15, loop_wait: 2, retry_timeout: 5, postgresql };
    cluster = await startWithBackups(lab, {
      nodes: 2,
      haproxy: false,
      pgbouncer: false,
      dcs,
    });
    n1 = await primaryOf(cluster);
    n2 = cluster.node(n1.name === 'n1' ? 'n2' : 'n1');
    await n1.query("BEGIN; INSERT INTO marks VALUES ('paid'); PREPARE TRANSACTION 'it''s'");
    await backUp(lab, n1);
    target = ['--time', await mark(cluster, 'a'), '--force'];
    await n1.query("COMMIT PREPARED 'it''s'");
    await n1.query("BEGIN; INSERT INTO marks VALUES ('later'); PREPARE TRANSACTION 'later'");
    output = await succeeds(lab, n1, ...RESTORE, ...target);
  }, 600_000);
  afterAll(() => lab.close());

  it('names a prepared transaction that is open again, before and after the switch', () => {
    const parts = output.split('Requesting the switch');
    expect(parts).toEqual(Array(2).fill(expect.stringContaining("prepared transaction 'it''s'")));
    expect(output).not.toContain("'later'");
  });

  it('does not report a second success for the same restore', async () => {
    const again = await tenurectl(lab, n1, ...RESTORE, ...target);
    expect([again.code, again.output]).toEqual([1, expect.stringContaining('already restored')]);
  });

  it('has doctor name the prepared transaction until it has ended', async () => {
    const doctor = () => Ctl.start(lab, n2, ['doctor'], SCALED_TIME);
    const report = async () => (await (await doctor()).ended()).output;
    const patience = { timeout: 100_000, interval: 2000 };
    await expect
      .poll(report, patience)
      .toMatch(/transactions\.prepared.*ROLLBACK PREPARED 'it''s'/s);
    await n2.query("ROLLBACK PREPARED 'it''s'");
    await expect.poll(report, patience).not.toContain('transactions.prepared');
  });

  it("names the same keepers in a rollback's plan and result while the primary is off", async () => {
    // Without a takeover, a dead primary still has the leader key when the rollback is planned.
    await turnTakeoversOff(lab, cluster);
    await n2.killEverything();
    const text = await succeeds(lab, n1, ...RESTORE, '--rollback', '--force');
    const namesIn = (sentence: RegExp) => sentence.exec(text)?.[0].match(/\bn\d/g)?.sort();
    const planned = namesIn(/.* keeps? the abandoned data/) ?? 'no keeper in the plan';
    expect(namesIn(/The abandoned data are on [^.]*/)).toEqual(planned);
    expect(text.split('Success')[1]).toContain("prepared transaction 'later'");
  });
});
