/** Which site is the primary one. Two machines share a repository, and each test begins with shop as the primary site. */
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { parse } from 'yaml';
import { guarantee, Lab, waitFor } from '../../support/lab/index.ts';
import { canCreateNamespaces } from '../../support/lab/namespaces.ts';
import { run } from '../../support/lab/run.ts';
import { needs } from '../../support/needs.ts';
import { found, PORTS, succeeded, type TestMachine } from '../site.ts';
import { NO_SCHEDULE } from '../storage.ts';
import { isWritable, twoSites, valuesOn } from './distant-sites.ts';
import { fromGuide, remediesAt, siteFindings } from './guide.ts';

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });
const POLL = { timeout: 90_000, interval: 500 };

describe('the roles of two sites', needs(await canCreateNamespaces(), 'network namespaces'), () => {
  let lab: Lab;
  let link: Awaited<ReturnType<typeof twoSites>>;
  let [db1, dr1] = [] as unknown as [TestMachine, TestMachine];
  let repository: string;

  const stored = (pattern: string) => globSync(pattern, { cwd: repository }).sort();
  const insert = (machine: TestMachine, note: string) =>
    valuesOn(machine, `INSERT INTO t VALUES ('${note}')`);
  const runAtShop = (command: readonly string[], env = {}) => {
    const { superuser } = parse(readFileSync(db1.layout.passwords, 'utf8'));
    return run([...db1.enter, ...command], {
      env: { PGUSER: userInfo().username, PGPASSWORD: superuser, ...env },
    });
  };
  /** From db1, to the first of the machines that libpq takes for a primary. */
  const insertThrough = (hosts: readonly TestMachine[], note: string) => {
    const host = hosts.map(({ address }) => address).join();
    const target = `host=${host} port=${PORTS.postgres} dbname=postgres sslmode=require target_session_attrs=read-write`;
    return runAtShop(['psql', target, '-c', `INSERT INTO t VALUES ('${note}')`]);
  };
  const insertThroughLibrary = (hosts: readonly TestMachine[], note: string, env = {}) => {
    const addresses = hosts.map(({ address }) => `${address}:${PORTS.postgres}`).join();
    const program = join(import.meta.dirname, 'application.ts');
    return runAtShop([process.execPath, program, addresses, note], env);
  };
  const insertAsTester = () =>
    run(
      [
        'psql',
        '-h',
        dr1.layout.sockets,
        '-p',
        `${PORTS.postgres}`,
        '-d',
        'postgres',
        '-c',
        "INSERT INTO t VALUES ('drill')",
      ],
      { env: { PGUSER: userInfo().username, PGOPTIONS: '-c default_transaction_read_only=off' } },
    );
  const notes = (machine: TestMachine) => valuesOn(machine, 'SELECT note FROM t ORDER BY note');
  const walFile = async (machine: TestMachine) =>
    String((await valuesOn(machine, 'SELECT pg_walfile_name(pg_switch_wal())'))[0]);
  const timelineOf = async (machine: TestMachine) =>
    Number.parseInt((await walFile(machine)).slice(0, 8), 16);
  const becomes = (machine: TestMachine, writable: boolean) =>
    expect
      .poll(() => valuesOn(machine, 'SELECT NOT pg_is_in_recovery()'), POLL)
      .toEqual([writable]);
  const streams = () => expect.poll(() => siteFindings(dr1), POLL).toEqual([]);
  const type = async (machine: TestMachine, name: string, heading: string) => {
    const { words, check } = fromGuide(name, heading);
    return check(succeeded(await machine.ctl(...words, '--force')));
  };

  beforeAll(async () => {
    lab = Lab.open();
    link = await twoSites(lab, { db1: '10.0.0.11', dr1: '10.0.1.11' });
    [db1, dr1] = [link.machine('db1'), link.machine('dr1')];
    repository = lab.path('repository');
    const token = await found([db1], '--backup-repository', repository);
    await valuesOn(db1, 'CREATE TABLE t (note text)');
    await dr1.setUp('init', '--standby-of', db1.contact, '--token', token, '--scope', 'west');
    await waitFor('a backup', POLL.timeout, () => stored('backup/shop/latest').length > 0);
    await db1.edit(...NO_SCHEDULE, '-s', 'tenure.backup.retention=1');
  });
  afterAll(() => lab.close());

  it('passes secrets from the primary site to the standby site, and not back', async () => {
    const file = `${lab.path('secret')}/value`;
    writeFileSync(file, 'value');
    const names = async (machine: TestMachine) => succeeded(await machine.run('secret', 'list'));
    succeeded(await dr1.run('secret', 'set', 'of-west', '--file', file));
    succeeded(await db1.run('secret', 'set', 'of-shop', '--file', file));
    await expect.poll(() => names(dr1), POLL).toContain('of-shop');
    const isCurrent = async () => (await db1.doctor()).otherSite;
    await expect.poll(isCurrent, POLL).toMatchObject({ current: true });
    expect(await names(db1)).not.toContain('of-west');
  });

  it('refuses a repeated init with the address and token of a cluster that it does not follow', async () => {
    const repeat = async (first: TestMachine) =>
      await dr1.run('init', '--standby-of', first.contact, '--token', await first.newToken());
    expect(succeeded(await repeat(db1))).toContain('Nothing was changed');
    expect(await repeat(dr1)).toMatchObject({
      code: 1,
      text: expect.stringContaining(`is linked with shop, but ${dr1.contact} and the token have`),
    });
  });

  it('rehearses beside the primary site, through a crash and a cut, and returns', async () => {
    const heading = 'Rehearse the loss of a site';
    const backups = stored('backup/shop/*');
    await valuesOn(dr1, "ALTER SYSTEM SET archive_command = 'false'");
    expect((await dr1.ctl('promote-cluster', '--drill', '--force')).text).toContain(
      'dr1 has archive_command from ALTER SYSTEM',
    );
    await valuesOn(dr1, 'ALTER SYSTEM RESET archive_command');
    const roleSettings = () =>
      valuesOn(dr1, 'SELECT 1 FROM pg_db_role_setting WHERE setdatabase <> 0');
    await valuesOn(db1, 'CREATE ROLE "App"');
    await valuesOn(
      db1,
      'ALTER ROLE "App" IN DATABASE postgres SET default_transaction_read_only = 0',
    );
    await expect.poll(roleSettings, POLL).toEqual([1]);
    const refusal = (await dr1.ctl('promote-cluster', '--drill', '--force')).text;
    expect(refusal).toContain('production could write to the drill');
    await valuesOn(db1, /ALTER ROLE .* RESET \w+/.exec(refusal)?.[0] ?? '');
    await expect.poll(roleSettings, POLL).toEqual([]);
    await type(dr1, 'promote-cluster', heading);
    expect(succeeded(await dr1.run('connection', '--driver', 'libpq'))).toContain(
      `@${db1.address}:`,
    );
    await insertAsTester();
    const last = await walFile(dr1);
    await expect
      .poll(() => valuesOn(dr1, 'SELECT last_archived_wal FROM pg_stat_archiver'), POLL)
      .toEqual([last]);
    expect((await dr1.ctl('backup', 'create')).text).toContain('this site is in a drill');
    expect((await dr1.ctl('edit-config', '--force', '-s', 'tenure.drill=null')).code).toBe(1);
    expect((await dr1.ctl('promote-cluster', '--force')).text).toContain('is in a drill');

    await link.cut();
    await dr1.powerOff();
    await dr1.powerOn();
    await becomes(dr1, true);
    await insertAsTester();
    await walFile(dr1);
    await link.mend();
    for (const machine of [db1, dr1])
      await expect.poll(() => siteFindings(machine), POLL).toMatchObject([{ id: 'sites.drill' }]);
    expect((await dr1.doctor()).findings.filter(({ severity }) => severity === 'error')).toEqual(
      [],
    );
    await expect(insert(dr1, 'astray')).rejects.toThrow('read-only transaction');
    await insertThrough([dr1, db1], 'during the drill');
    await insertThroughLibrary([dr1, db1], 'through the library');
    const optIn = { PGOPTIONS: '-c default_transaction_read_only=off' };
    await insertThroughLibrary([dr1], 'tester', optIn);
    expect(await notes(dr1)).toContain('tester');

    const [remedy = []] = await remediesAt(dr1);
    fromGuide('rejoin-site', heading).check(succeeded(await dr1.tenurectl([...remedy, '--force'])));
    await expect.poll(() => notes(dr1), POLL).toEqual(['during the drill', 'through the library']);
    await guarantee('bad restore', () => {
      expect(stored('archive/shop/*/*').filter((one) => !/\/00000001\w{8}$/.test(one))).toEqual([]);
      expect(stored('backup/shop/*')).toEqual(backups);
    });
    expect(await timelineOf(db1)).toBe(1);
  });

  it('ends a move by itself after its command is killed', async () => {
    await streams();
    await insert(db1, 'before the move');
    const args = ['-c', db1.layout.tenure, 'switchover-site', '--force'];
    expect((await db1.killWhen(args, (text) => text.includes('Waiting'))).code).toBeNull();
    await becomes(dr1, true);
    expect(db1.logs()).toContain('the move of the primary site was interrupted');
    await guarantee('two writers', async () => expect(await isWritable(db1)).toBe(false));
    expect(await notes(dr1)).toContain('before the move');
    await insert(dr1, 'after the move');
    // A restore finds the latest timeline by counting up, so the drill must have left no number out.
    const timeline = await timelineOf(dr1);
    await expect.poll(() => stored('archive/shop/*/*.history').length, POLL).toBe(timeline - 1);
    await streams();
    expect(succeeded(await db1.ctl('switchover-site', '--force'))).toContain('Nothing to do');
    succeeded(await db1.ctl('switchover-site', '--force'));
  });

  it('stops one site after an edit has promoted the other during a cut', async () => {
    await streams();
    await link.cut();
    const said = await dr1.edit('-s', 'standby_cluster=null', '--no-wait');
    await becomes(dr1, true);
    // tenure-machine judges the edit only after it has waited for shop.
    const isPrimaryHere = async () => (await dr1.doctor()).otherSite?.isPrimaryHere;
    await expect.poll(isPrimaryHere, POLL).toBe(true);
    await link.mend();
    await guarantee('two writers', () => becomes(db1, false));
    expect(said).toContain('Warning: this promotes the site');
    succeeded(await db1.ctl('promote-cluster', '--stop-other-site', '--force'));
    succeeded(await dr1.ctl('rejoin-site', '--force'));
  });

  it.each(['runs', 'is stopped'])(
    'stops a paused site whose daemon %s, once it reaches its successor',
    async (daemon) => {
      await streams();
      succeeded(await db1.ctl('pause', '--wait'));
      if (daemon === 'is stopped') await db1.stop('main.yml');
      await link.cut();
      succeeded(await dr1.ctl('promote-cluster', '--force'));
      await insert(db1, `paused, and the daemon ${daemon}`);
      await link.mend();
      await guarantee('two writers', () => expect.poll(() => isWritable(db1), POLL).toBe(false));
      if (daemon === 'is stopped') await db1.start('main.yml');
      await expect.poll(async () => (await db1.ctl('resume')).text, POLL).toContain('Success');
      await becomes(db1, false);
      await guarantee('lost commit', async () =>
        expect(await notes(db1)).toContain(`paused, and the daemon ${daemon}`),
      );
      await expect.poll(async () => (await db1.ctl('list')).text, POLL).toContain('Standby Leader');
      succeeded(await db1.ctl('promote-cluster', '--stop-other-site', '--force'));
      succeeded(await dr1.ctl('rejoin-site', '--force'));
    },
  );

  it('undoes a mistaken promotion without losing a commit of the primary site', async () => {
    await streams();
    await link.cut();
    const said = succeeded(await dr1.ctl('promote-cluster', '--force'));
    await insert(dr1, 'mistake');
    const mistaken = await timelineOf(dr1);
    for (const note of ['production', 'more']) await insert(db1, note);
    await link.mend();
    await guarantee('two writers', () => becomes(db1, false));
    const { check } = fromGuide('doctor', 'Choose which site to keep');
    const report = await waitFor('the choice', POLL.timeout, async () =>
      check((await db1.ctl('doctor')).text.replace(/tenurectl -c \S+/g, 'sudo tenurectl')),
    );
    expect(report).toMatch(/Only west has \d+ commits?, from/);
    expect(report).not.toContain('pg_drop_replication_slot');
    expect(said).toContain('This will stop shop');

    const [, keepShop = []] = await remediesAt(db1);
    fromGuide('promote-cluster', 'Undo the promotion').check(
      succeeded(await db1.tenurectl([...keepShop, '--force'])),
    );
    await guarantee('two writers', async () => expect(await isWritable(dr1)).toBe(false));
    const timeline = await timelineOf(db1);
    expect(timeline).toBeGreaterThan(mistaken);
    await type(dr1, 'rejoin-site', 'Undo the promotion');
    for (const machine of [db1, dr1]) {
      await guarantee('lost commit', () =>
        expect.poll(() => notes(machine), POLL).toContain('production'),
      );
      expect(await notes(machine)).not.toContain('mistake');
    }
    await expect.poll(() => stored('archive/shop/*/*.history').length, POLL).toBe(timeline - 1);
    expect(succeeded(await db1.ctl('config-history'))).toContain('tenurectl promote-cluster');
  });

  it('gives a site that was promoted before remove-site a stanza of its own', async () => {
    await streams();
    await link.cut();
    await type(dr1, 'promote-cluster', 'If the primary site is lost');
    expect(succeeded(await db1.ctl('remove-site', '--force'))).not.toContain('stanza');
    const said = succeeded(await dr1.ctl('remove-site', '--force'));
    const backups = stored('backup/shop/*');
    succeeded(await dr1.ctl('backup', 'create', '--type', 'full'));
    await guarantee('bad restore', () => expect(stored('backup/shop/*')).toEqual(backups));
    const stanza = /now has the stanza (\S+)\./.exec(said)?.[1];
    expect(stored(`backup/${stanza}/2*F`).length).toBeGreaterThan(0);
  });
});
