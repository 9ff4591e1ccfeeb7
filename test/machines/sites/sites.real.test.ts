/** Types the guide to a second site under a writer. Each test continues where the previous one ended. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { parse } from 'yaml';
import { NEW, NEW_BIN_DIR, OLD, UPGRADE } from '../../ctl/maintenance/upgrade/site.ts';
import { guarantee, Lab, waitFor } from '../../support/lab/index.ts';
import { canCreateNamespaces } from '../../support/lab/namespaces.ts';
import { identify, signalAll } from '../../support/lab/processes.ts';
import { run } from '../../support/lab/run.ts';
import { needs } from '../../support/needs.ts';
import { found, PORTS, succeeded, type TestMachine, tokenIn } from '../site.ts';
import { isWritable, twoSites, valuesOn, writerOn } from './distant-sites.ts';
import { fromGuide, remediesAt, siteFindings } from './guide.ts';

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });
const POLL = { timeout: 120_000, interval: 500 };
const SITE_SLOT = "FROM pg_replication_slots WHERE slot_name = 'tenure_site'";
/** One that can back up the newer PostgreSQL. */
const PGBACKREST = process.env.TENURE_LAB_NEWER_PGBACKREST_DIR;
const ADDRESSES = { db1: '10.0.0.11', db2: '10.0.0.12', dr1: '10.0.1.11', dr2: '10.0.1.12' };

/** pg_terminate_backend ignores a WAL receiver. */
async function stopReceiver(machine: TestMachine) {
  const pids = await valuesOn(machine, 'SELECT pid FROM pg_stat_wal_receiver');
  signalAll(
    pids.flatMap((pid) => identify(Number(pid)) ?? []),
    'SIGTERM',
  );
}

describe('two sites', needs(await canCreateNamespaces(), 'network namespaces'), () => {
  let lab: Lab;
  let link: Awaited<ReturnType<typeof twoSites>>;
  let [db1, db2, dr1, dr2] = [] as unknown as [TestMachine, TestMachine, TestMachine, TestMachine];
  let writer: ReturnType<typeof writerOn>;
  let repository: string;

  const type = async (machine: TestMachine, name: string, ...more: string[]) => {
    const { words, check } = fromGuide(name);
    return check(succeeded(await machine.ctl(...words, ...more)));
  };
  const idsAt = (machine: TestMachine) => async () =>
    (await siteFindings(machine)).map(({ id }) => id);
  const remedyAt = async (machine: TestMachine) => (await remediesAt(machine))[0] ?? [];
  const primaryOfShop = async () =>
    await waitFor('a primary at shop', POLL.timeout, async () =>
      (await isWritable(db1)) ? db1 : (await isWritable(db2)) && db2,
    );
  const missingOn = async (machine: TestMachine, of = writer, table = 'steady') => {
    const acknowledged = [...of.acknowledged];
    const ids = new Set(await valuesOn(machine, `SELECT id FROM ${table}`));
    return acknowledged.filter(({ id }) => !ids.has(id));
  };
  const reaches = async (machine: TestMachine, of = writer, table = 'steady') => {
    const last = of.acknowledged.at(-1)?.id ?? 0;
    const missing = async () =>
      (await missingOn(machine, of, table)).filter(({ id }) => id <= last);
    await guarantee('lost commit', () => expect.poll(missing, POLL).toEqual([]));
  };
  const atMostOneSiteWrites = () =>
    guarantee('two writers', async () => {
      // The second look at west rules out a move between the first two.
      const seen = [await isWritable(dr1), (await isWritable(db1)) || (await isWritable(db2))];
      expect([...seen, await isWritable(dr1)]).toContain(false);
    });
  const killed = async (machine: TestMachine, words: string[], at: string) => {
    const args = ['-c', machine.layout.tenure, ...words, '--force'];
    expect((await machine.killWhen(args, (text) => text.includes(at))).text).toContain(at);
  };
  const passwordsOf = ({ layout }: TestMachine) => parse(readFileSync(layout.passwords, 'utf8'));
  const backups = () =>
    readdirSync(join(repository, 'backup/shop')).filter((one) => /^\d/.test(one));

  beforeAll(async () => {
    if (PGBACKREST) vi.stubEnv('PATH', `${PGBACKREST}:${process.env.PATH}`);
    lab = Lab.open();
    link = await twoSites(lab, ADDRESSES);
    [db1, db2, dr1, dr2] = Object.keys(ADDRESSES).map(link.machine) as [
      TestMachine,
      TestMachine,
      TestMachine,
      TestMachine,
    ];
    repository = lab.path('repository');
    await found([db1, db2], '--pgbouncer', '--backup-repository', repository);
    await valuesOn(db1, 'CREATE TABLE steady (id int PRIMARY KEY)');
    await valuesOn(db1, 'CREATE TABLE later (id int PRIMARY KEY)');
    writer = writerOn([db1, db2, dr1], 'steady');
  });
  afterAll(async () => {
    vi.unstubAllEnvs();
    await writer?.stop();
    await lab.close();
  });

  it('refuses a wrong token, address or name, and changes nothing', async () => {
    const token = await db1.newToken();
    const refusal = async (contact: string, given: string, ...more: string[]) => {
      const { code, text } = await dr1.run(
        'init',
        '--standby-of',
        contact,
        '--token',
        given,
        ...dr1.identity,
        ...more,
      );
      expect(code).toBe(1);
      return text;
    };
    expect(await refusal(db1.contact, token.replace(/.{8}$/, '00000000'))).toMatch(
      /^Error: .* refused the second site: the token is not valid.*\n$/,
    );
    expect(await refusal(`${db1.address}:1`, token)).toMatch(/^Error: cannot reach .*\n$/);
    expect(await refusal(db1.contact, token, '--name', 'db2')).toMatch(
      /^Error: .*db2 \(10.0.0.12\) of the site shop has this name.*--name.*\n$/,
    );
    expect(existsSync(dr1.layout.etc)).toBe(false);
    expect(succeeded(await db1.ctl('show-config'))).not.toContain('tenure_site');
  });

  it('founds the second site, and each knows the other', async () => {
    const token = tokenIn(succeeded(await db1.run(...fromGuide('join-token').words)));
    const { words, check } = fromGuide('init');
    const typed = words.map(
      (word) =>
        ({ '--token-file': '--token', '-': token, [db1.address]: db1.contact })[word] ?? word,
    );
    const start = performance.now();
    check(await dr1.setUp(...typed));
    process.stdout.write(
      `the second site streamed after ${Math.round(performance.now() - start)} ms\n`,
    );
    await type(dr1, 'list');
    expect(succeeded(await db2.ctl('list'))).toMatch(
      /Other site: west streams from this one\. .* \d+ s/,
    );
    await reaches(dr1);
    const findings = async () =>
      (await dr1.doctor()).findings.filter(({ id }) => id !== 'etcd.version');
    await expect.poll(findings, POLL).toEqual([]);
    expect(succeeded(await db1.ctl('doctor'))).toMatch(
      /Other site: west streams.*Passed: .*sites/s,
    );
    for (const [machine, other] of [
      [db2, 'west'],
      [dr1, 'shop'],
    ] as const) {
      const login = ['-u', `admin:${passwordsOf(machine).api}`, '--cacert', machine.layout.caCert];
      const url = `https://${machine.address}:${PORTS.rest}/metrics`;
      await expect
        .poll(() => run([...machine.enter, 'curl', '-s', ...login, url]), POLL)
        .toMatch(new RegExp(`^tenure_site_loss_seconds\\{.*site="${other}".*\\} \\d+$`, 'm'));
    }
    const third = await dr2.run(
      'init',
      '--standby-of',
      db1.contact,
      '--token',
      await db1.newToken(),
      ...dr2.identity,
    );
    expect(third.text).toContain('shop has the second site west already');
  });

  it('passes a setting on, and keeps one of its own', async () => {
    await dr1.edit('-p', 'work_mem=5MB');
    await db1.edit('-p', 'lock_timeout=77s');
    const settings = "SELECT current_setting('work_mem'), current_setting('lock_timeout') AS other";
    await expect.poll(() => valuesOn(dr1, settings), POLL).toEqual(['5MB', '77s']);
  });

  it('follows a rotation of the passwords and the CA', async () => {
    const before = passwordsOf(db1);
    expect(succeeded(await db1.run('rotate', '--force'))).toContain(
      'The site west follows by itself',
    );
    succeeded(await db1.run('rotate', '--finish', '--force'));
    expect(passwordsOf(db1).replication).not.toBe(before.replication);
    await expect.poll(() => passwordsOf(dr1), POLL).toEqual(passwordsOf(db1));
    await stopReceiver(dr1);
    await writer.acknowledges(10);
    await reaches(dr1);
    await expect.poll(idsAt(dr1), POLL).toEqual([]);
  });

  it('moves there and back without losing a row, also when the command is killed', async () => {
    const { words, check } = fromGuide('connection');
    const url = check(succeeded(await db1.run(...words))).trim();
    const server = () =>
      run([...db2.enter, 'psql', url, '-Atc', 'SELECT inet_server_addr()'], {
        env: { PGPASSWORD: passwordsOf(db1).superuser, PGUSER: userInfo().username },
      });
    expect((await dr1.ctl('promote-cluster', '--force')).text).toMatch(
      /of shop accepts writes, so nothing was changed/,
    );
    const start = performance.now();
    await type(db1, 'switchover-site', '--force');
    await atMostOneSiteWrites();
    await writer.acknowledges(10);
    process.stdout.write(
      `a move stopped writes for ${Math.round(writer.longestGap(start).ms)} ms\n`,
    );
    await reaches(dr1);
    expect(await server()).toBe(`${dr1.address}\n`);
    const before = backups();
    succeeded(await dr1.ctl('backup', 'create'));
    expect(backups().length).toBeGreaterThan(before.length);

    await killed(db2, ['switchover-site'], 'Waiting');
    // The pause keeps tenure-machine from ending the move before doctor has looked.
    succeeded(await db1.ctl('pause'));
    await atMostOneSiteWrites();
    await expect.poll(idsAt(dr1), POLL).toEqual(['sites.no-primary']);
    const remedy = await remedyAt(db2);
    succeeded(await db1.ctl('resume'));
    expect(succeeded(await db2.tenurectl([...remedy, '--force']))).toContain('The source is west');
    await writer.acknowledges(10);
    const primary = await primaryOfShop();
    expect(await server()).toBe(`${primary.address}\n`);
    for (const machine of [db1, db2, dr1]) await reaches(machine);
  });

  it('loses no more in a disaster than it announces, and the first site stops and rejoins', async () => {
    await writer.stop();
    const stranded = writerOn([db1, db2], 'later');
    await stranded.acknowledges(40);
    await link.cut();
    const cutAt = Date.now();
    await expect.poll(idsAt(db1), POLL).toEqual(['sites.link-stalled']);
    expect(await remedyAt(dr1)).toContain('promote-cluster');
    const { check } = fromGuide('promote-cluster', 'If the primary site is lost');
    const text = check(succeeded(await dr1.tenurectl([...(await remedyAt(dr1)), '--force'])));
    const until = Date.parse(/acknowledged until (\S+),/.exec(text)?.[1] ?? '');
    await stranded.acknowledges(10);
    await valuesOn(dr1, 'INSERT INTO later VALUES (-1)');

    await link.mend();
    const writes = async () => (await isWritable(db1)) || (await isWritable(db2));
    await guarantee('two writers', () => expect.poll(writes, POLL).toBe(false));
    await stranded.stop();
    const lost = await missingOn(dr1, stranded, 'later');
    expect(lost.length).toBeGreaterThanOrEqual(10);
    await guarantee('lost commit', () =>
      expect(lost.filter(({ time }) => time < until)).toEqual([]),
    );
    // The first lost commit can be much later, because the promotion may find another segment in the shared archive.
    expect(cutAt - until).toBeLessThan(10_000);

    await expect.poll(idsAt(dr1), POLL).toEqual(['sites.needs-rejoin']);
    const plan = await waitFor('a plan', POLL.timeout, async () => {
      const { text: printed } = await db2.ctl('rejoin-site', '--dry-run');
      return printed.includes('Only it has') && printed;
    });
    expect(Number(/Only it has (\d+) commits/.exec(plan)?.[1])).toBeGreaterThanOrEqual(lost.length);
    const query = /SELECT \* FROM table .*/.exec(plan)?.[0].replace('table', 'later') ?? '';
    expect(await valuesOn(db1, query)).toEqual(expect.arrayContaining(lost.map(({ id }) => id)));
    // After a segment switch, an idle primary's insert LSN lies beyond its WAL.
    await valuesOn(dr1, 'SELECT pg_switch_wal()');
    fromGuide('rejoin-site', 'Keep the promoted site').check(
      succeeded(await db1.tenurectl([...(await remedyAt(db1)), '--force'])),
    );
    const rows = 'SELECT id FROM later ORDER BY id';
    for (const machine of [db1, db2]) {
      await expect.poll(() => valuesOn(machine, rows), POLL).toEqual(await valuesOn(dr1, rows));
      expect(readFileSync(join(machine.layout.root, 'tenure.log'), 'utf8')).toContain(
        'rewinding from',
      );
    }
    await reaches(dr1);
  });

  it('does not accept a write when it returns from a power loss', async () => {
    await dr1.powerOff();
    await killed(db1, ['promote-cluster'], 'cluster is unlocked');
    const primary = await primaryOfShop();
    await valuesOn(primary, 'INSERT INTO later VALUES (-2)');
    const log = () => readFileSync(join(dr1.layout.root, 'tenure.log'), 'utf8');
    const before = log().length;
    await dr1.powerOn();
    await expect.poll(() => valuesOn(dr1, 'SELECT pg_is_in_recovery()'), POLL).toEqual([true]);
    await guarantee('two writers', () =>
      expect(log().slice(before)).not.toContain('ready to accept connections'),
    );
    succeeded(await dr1.ctl('rejoin-site', '--force'));
    await expect.poll(() => valuesOn(dr1, 'SELECT min(id) FROM later'), POLL).toEqual([-2]);
  });

  it('adds a machine to the standby site', async () => {
    const token = await dr1.newToken();
    const clash = await dr2.run(
      'join',
      dr1.contact,
      '--token',
      token,
      ...dr2.identity,
      '--name',
      'db1',
    );
    expect(clash.text).toContain('of the site shop has this name');
    expect(await dr2.join(dr1, token)).toContain('dr2 is a streaming standby of cluster west');
    await reaches(dr2);
    succeeded(await dr2.ctl('restart', '--rolling', '--force'));
  });

  it('stops the standby site again if an edit promotes it by mistake', async () => {
    expect(await dr1.edit('-s', 'standby_cluster=null', '--no-wait')).toContain('this promotes');
    await expect.poll(idsAt(dr2), POLL).toEqual(['sites.needs-rejoin']);
    expect(
      await valuesOn(await primaryOfShop(), 'INSERT INTO later VALUES (0) RETURNING id'),
    ).toEqual([0]);
    await killed(dr1, ['rejoin-site'], 'west');
    succeeded(await dr1.ctl('rejoin-site', '--force'));
    for (const machine of [dr1, dr2])
      await expect
        .poll(() => valuesOn(machine, 'SELECT id FROM later WHERE id = 0'), POLL)
        .toEqual([0]);
  });

  it('catches up by one command after it has fallen too far behind', async () => {
    const primary = await primaryOfShop();
    await primary.edit('-p', 'max_slot_wal_keep_size=16MB', '-p', 'wal_keep_size=16MB');
    await link.cut();
    // Both ends would otherwise notice the cut only after a minute.
    for (const machine of [dr1, dr2]) await stopReceiver(machine);
    await valuesOn(primary, `SELECT pg_terminate_backend(active_pid) ${SITE_SLOT}`);
    const [segment] = await valuesOn(
      primary,
      "SELECT pg_walfile_name(pg_create_restore_point('after the cut'))",
    );
    await waitFor(
      'the removal of that WAL',
      POLL.timeout,
      async () => {
        await valuesOn(primary, "SELECT pg_create_restore_point('p'), pg_switch_wal()");
        const left = `SELECT name FROM pg_ls_waldir() WHERE name = '${segment}'`;
        // The site would also catch up from a standby that still has the segment.
        const lacks = async (machine: TestMachine) => {
          await valuesOn(machine, 'CHECKPOINT');
          return (await valuesOn(machine, left)).length === 0;
        };
        return (await Promise.all([db1, db2].map(lacks))).every(Boolean);
      },
      1000,
    );
    await valuesOn(primary, 'INSERT INTO steady VALUES (-3)');
    await primary.edit('-p', 'max_slot_wal_keep_size=1GB');
    await link.mend();
    await expect
      .poll(async () => (await siteFindings(dr2))[0]?.problem, POLL)
      .toContain('west is too far behind');
    expect(succeeded(await dr2.ctl('rejoin-site', '--force'))).toContain('is cloned from');
    for (const machine of [dr1, dr2])
      await expect.poll(() => valuesOn(machine, 'SELECT min(id) FROM steady'), POLL).toEqual([-3]);
  });

  it(
    'follows a major upgrade by one command',
    needs(NEW > OLD && Boolean(PGBACKREST), 'a newer PostgreSQL and pgBackRest'),
    async () => {
      const output = succeeded(await db1.ctl(...UPGRADE, '--force'));
      // In the plan, and again at the end.
      expect(output.match(/the site west .* rejoin-site/g)).toHaveLength(2);
      expect(output).not.toContain('cannot follow');
      const refused = await dr1.ctl('rejoin-site', '--force');
      expect(refused.text).toContain(`dr2 lacks PostgreSQL ${NEW}`);
      expect(await valuesOn(dr1, 'SELECT min(id) FROM steady')).toEqual([-3]);
      succeeded(await dr1.ctl('rejoin-site', '--force', '--bin-dir', NEW_BIN_DIR));
      const version = "SELECT current_setting('server_version_num')::int / 10000";
      for (const machine of [dr1, dr2]) {
        expect(await valuesOn(machine, version)).toEqual([NEW]);
        await reaches(machine);
      }
      await expect
        .poll(async () => (await dr1.ctl('switchover-site', '--dry-run')).text, POLL)
        .toContain('Warning: a major upgrade is open at the source');
    },
  );

  it('forgets the other site, and takes it back with a token', async () => {
    const slots = async () => valuesOn(await primaryOfShop(), `SELECT slot_name ${SITE_SLOT}`);
    await link.cut();
    succeeded(await db1.tenurectl([...(await remedyAt(db1)), '--force']));
    await expect.poll(slots, POLL).toEqual([]);
    expect(succeeded(await db1.ctl('list'))).not.toContain('Other site');
    await link.mend();
    expect((await dr1.ctl('rejoin-site', '--force')).text).toContain('--with ADDRESS');
    const token = await db1.newToken();
    succeeded(await dr1.ctl('rejoin-site', '--force', '--with', db1.contact, '--token', token));
    await expect.poll(idsAt(db1), POLL).toEqual([]);
  });

  it('stops a replaced site that runs in failsafe mode, without its etcd', async () => {
    const primary = await primaryOfShop();
    await link.cut();
    await db1.stop('tenure-etcd');
    succeeded(await dr1.ctl('promote-cluster', '--force'));
    expect(await isWritable(primary)).toBe(true);
    await link.mend();
    await guarantee('two writers', () => expect.poll(() => isWritable(primary), POLL).toBe(false));
    expect(primary.logs()).toContain('west is the primary site, and etcd does not answer here');
  });
});
