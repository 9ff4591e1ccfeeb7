/** Three machines, each with one small file system for PostgreSQL, state_dir and etcd. Each test continues the previous one. */
import {
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { parseDocument } from 'yaml';
import { Lab, waitFor } from '../support/lab/index.ts';
import { needs } from '../support/needs.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from './site.ts';
import { canMount, type SmallDisks, smallDisks } from './small-disks.ts';

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });
const POLL = { timeout: 120_000, interval: 500 };
const WRITABLE = 'SET default_transaction_read_only = off';
const JUNK = "INSERT INTO junk SELECT repeat('x', 1000) FROM generate_series(1, 4000)";
const SWITCH = 'SELECT pg_switch_wal()';
const UNLIMITED = 'SET temp_file_limit = -1';
const ENDLESS = "SELECT repeat('x', 999) || generate_series(1, 2000000) AS filler";
/** How long ext4 took to free the files of a failed sort. */
const SLOW_DELETION_MS = 2500;
/** From 1.26 on, PgBouncer keeps default_transaction_read_only for each client. */
const NEWER_PGBOUNCER = process.env.TENURE_LAB_NEWER_PGBOUNCER_DIR;

describe('a full disk', needs(canMount, 'mount namespaces'), () => {
  let lab: Lab;
  let disks: SmallDisks;
  let db1: TestMachine;
  let all: TestMachine[];
  let archive: string;
  let broken: string;
  const acknowledged: number[] = [];
  let attempts = 0;
  const diskOf = ({ layout }: TestMachine): string => join(layout.root, 'var/lib');
  const walOf = ({ layout }: TestMachine): string =>
    disks.path(join(layout.databases, 'shop/pg_wal'));
  const logOf = ({ layout }: TestMachine): string =>
    readFileSync(join(layout.root, 'tenure.log'), 'utf8');

  const daemonOf = ({ layout }: TestMachine): number =>
    JSON.parse(readFileSync(disks.path(join(layout.databases, 'shop.tenure/daemon.json')), 'utf8'))
      .pid;

  /** Commits a numbered row together with `sql`. @returns the error, or `done` */
  async function write(sql = 'SELECT', begin = 'BEGIN'): Promise<string> {
    const id = ++attempts;
    try {
      const client = await (await primary()).connect(PORTS.postgres);
      await client
        .query(`${begin}; INSERT INTO t VALUES (${id}); ${sql}; COMMIT`)
        .finally(() => client.end());
      acknowledged.push(id);
      return 'done';
    } catch (error) {
      return String(error);
    }
  }

  const writeUntil = (error: string, sql: string, begin?: string) =>
    expect.poll(() => write(sql, begin), { ...POLL, interval: 100 }).toContain(error);

  /** As `sudo -u postgres psql` on that machine. */
  async function asOperator({ layout }: TestMachine, ...commands: string[]) {
    const client = new pg.Client({
      host: layout.sockets,
      port: PORTS.postgres,
      user: userInfo().username,
      database: 'postgres',
    });
    client.on('error', () => undefined);
    await client.connect();
    try {
      let rows: unknown[] = [];
      for (const command of commands)
        rows = (await client.query(command)).rows.flatMap(Object.values);
      return rows;
    } finally {
      await client.end();
    }
  }

  const primary = () =>
    waitFor(
      'a primary',
      POLL.timeout,
      async () => {
        for (const one of all)
          if ((await asOperator(one, 'SELECT NOT pg_is_in_recovery()').catch(() => []))[0])
            return one;
        return undefined;
      },
      500,
    );

  /** A client of db1's PgBouncer that logs in again only when it is disconnected, as an application's pool does. */
  function pooled(database = 'postgres'): () => Promise<unknown> {
    let client: pg.Client | undefined;
    const end = (): void => {
      void client?.end();
      client = undefined;
    };
    onTestFinished(end);
    return async () => {
      try {
        if (client === undefined) {
          client = new pg.Client({ ...db1.login(PORTS.pgbouncer), database });
          await client.on('error', () => undefined).connect();
        }
        return (await client.query('SHOW transaction_read_only')).rows[0].transaction_read_only;
      } catch (error) {
        end();
        return String(error);
      }
    };
  }

  /** In turn, so that they share a server connection. */
  async function allHave(mode: 'on' | 'off', clients: (() => Promise<unknown>)[]): Promise<void> {
    const modes = async (): Promise<unknown[]> => {
      const seen = [];
      for (const ask of clients) seen.push(await ask());
      return seen;
    };
    await expect.poll(modes, { ...POLL, timeout: 60_000 }).toEqual(clients.map(() => mode));
  }

  async function fullDisks(): Promise<string> {
    const { findings } = await db1.doctor();
    return JSON.stringify(findings.filter(({ id }) => id === 'disk.full'));
  }

  async function recovers(failovers: number): Promise<void> {
    for (const one of all)
      await expect
        .poll(() => one.values('SHOW default_transaction_read_only'), POLL)
        .toEqual(['off']);
    await expect.poll(() => write(), POLL).toBe('done');
    for (const one of all)
      await expect
        .poll(() => one.values('SELECT id FROM t'), POLL)
        .toEqual(expect.arrayContaining(acknowledged));
    await expect.poll(fullDisks, POLL).toBe('[]');
    const histories = readdirSync(walOf(await primary())).filter((name) =>
      name.endsWith('.history'),
    );
    expect(histories.length).toBeLessThanOrEqual(failovers);
  }

  beforeAll(async () => {
    if (NEWER_PGBOUNCER) vi.stubEnv('PATH', `${NEWER_PGBOUNCER}:${process.env.PATH}`);
    lab = Lab.open();
    const machine = siteIn(lab);
    db1 = machine('db1');
    all = [db1, machine('db2'), machine('db3')];
    disks = await smallDisks(lab, 768, [...all.map(diskOf), lab.path('wal')]);
    [archive, broken] = [lab.path('archive'), join(lab.folder, 'broken')];
    const token = await found([db1], '--pgbouncer');
    const command = `archive_command=test ! -e ${broken} && touch ${archive}/%f`;
    await db1.edit('-p', 'archive_mode=on', '-p', command);
    succeeded(await db1.ctl('restart', 'shop', '--force'));
    await db1.admit(token, ...all.slice(1));
    await asOperator(db1, 'CREATE TABLE t (id int)');
  });
  afterAll(() => lab.close());

  // PgBouncer reads the setting only at its start, so the first pgbouncer.ini must suit its version.
  it(
    'begins with a PgBouncer that tracks extra_float_digits',
    needs(NEWER_PGBOUNCER, 'a newer PgBouncer'),
    async () => {
      for (const one of all) {
        const lines = readFileSync(one.layout.pgbouncer, 'utf8').match(/^\w+_parameters.*/gm);
        expect
          .soft(lines, one.name)
          .toEqual(['track_extra_parameters = IntervalStyle, extra_float_digits']);
        expect(await one.values('SELECT 1', PORTS.pgbouncer)).toEqual([1]);
      }
    },
  );

  it('is not caused by a dead consumer or a huge sort', async () => {
    await db1.values("SELECT pg_create_physical_replication_slot('dead', true)");
    const status = "SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'dead'";
    for (let segment = 0; segment < 30; segment++) {
      await writeUntil('done', SWITCH);
      await db1.values('CHECKPOINT');
      if ((await db1.values(status))[0] === 'lost') break;
    }
    expect(await db1.values(status)).toEqual(['lost']);
    expect(
      await write("SELECT repeat('x', 999) || g FROM generate_series(1, 900000) g ORDER BY 1"),
    ).toContain('temp_file_limit');
    await db1.values("SELECT pg_drop_replication_slot('dead')");
  });

  it.each([
    ['a sort', 0, [`${ENDLESS} ORDER BY 1`]],
    ['a sort on a standby', 1, [`${ENDLESS} ORDER BY 1`]],
    [
      'a temporary table',
      0,
      [
        'CREATE TEMP TABLE scratch (filler text)',
        ...Array.from({ length: 200 }, () => `INSERT INTO scratch ${ENDLESS} LIMIT 4000`),
      ],
    ],
    ['a new table that rolls back', 0, [`CREATE UNLOGGED TABLE built AS ${ENDLESS}`]],
  ])('ends only the session that fills it with %s', async (_what, index, commands) => {
    const machine = all[index] ?? db1;
    const disk = diskOf(machine);
    await expect.poll(() => machine.values('SELECT count(*) >= 0 FROM t'), POLL).toEqual([true]);
    const from = logOf(machine).length;
    const filler = await disks.fill(disk, 200);
    onTestFinished(() => rmSync(filler));
    const bystander = await db1.connect(PORTS.postgres);
    onTestFinished(() => bystander.end());
    await bystander.query('CREATE TEMP TABLE small AS SELECT 1');
    await bystander.query('BEGIN; INSERT INTO t VALUES (0)');
    const error = await asOperator(machine, UNLIMITED, ...commands).catch(String);
    expect(error).toMatch(/administrator command|No space left|terminated|ECONNRESET|EPIPE/);
    const log = () => logOf(machine).slice(from);
    // A query can fill the disk, fail and free its files between two measurements. The daemon then releases nothing.
    const isUnnoticed = () =>
      error.includes('No space left') && Math.abs(disks.free(disk) / 1024 ** 2 - 200) < 32;
    await waitFor(
      "the daemon's verdict",
      POLL.timeout,
      () => /has room again|this member refuses/.test(log()) || isUnnoticed(),
    );
    expect(log()).not.toMatch(/this member refuses|requested a switchover/);
    await bystander.query('COMMIT');
    expect(await write()).toBe('done');
    expect((await primary()).name).toBe('db1');
  });

  /**
   * A sort fails for lack of space while db1's daemon is stopped. A tmpfs frees a deleted file at once, so an open
   * descriptor stands for a file system that takes longer.
   * @returns the function that frees the space
   */
  async function failUnobserved(): Promise<() => void> {
    const folder = disks.path(join(db1.layout.databases, 'shop/base/pgsql_tmp'));
    const daemon = daemonOf(db1);
    // In a pause, the primary stays.
    succeeded(await db1.ctl('pause', '--wait'));
    onTestFinished(async () => void succeeded(await db1.ctl('resume', '--wait')));
    process.kill(daemon, 'SIGSTOP');
    try {
      const failure = asOperator(db1, UNLIMITED, `${ENDLESS} ORDER BY 1`).catch(String);
      const name = await waitFor(
        'the temporary file',
        POLL.timeout,
        () => readdirSync(folder)[0],
        5,
      );
      const file = openSync(join(folder, name), 'r');
      expect(await failure).toContain('No space left');
      return () => closeSync(file);
    } finally {
      process.kill(daemon, 'SIGCONT');
    }
  }

  it('refuses no write for a query that has failed by itself', async () => {
    const from = logOf(db1).length;
    const free = await failUnobserved();
    await setTimeout(SLOW_DELETION_MS).then(free);
    const log = () => logOf(db1).slice(from);
    await expect.poll(log, POLL).toMatch(/has room again|this member refuses/);
    expect(log()).not.toContain('this member refuses');
  });

  it('ends a refusal as soon as the space of such a query is back', async () => {
    const from = logOf(db1).length;
    const free = await failUnobserved();
    const log = () => logOf(db1).slice(from);
    await expect.poll(log, POLL).toContain('this member refuses').finally(free);
    expect.soft(log()).toMatch(/is full of deleted files or files outside PostgreSQL/);
    // Half of the time for which a disk that stays nearly full is refused.
    await expect.poll(() => write(), { ...POLL, timeout: 10_000 }).toBe('done');
  });

  it("makes PgBouncer's clients read-only, and writable again", async () => {
    const clients = Array.from({ length: 4 }, () => pooled());
    await allHave('off', clients);
    // In a pause, the primary stays.
    succeeded(await db1.ctl('pause', '--wait'));
    const filler = await disks.fill(diskOf(db1), 20);
    try {
      await writeUntil('read-only transaction', 'SELECT');
      clients.push(pooled('template1'));
      await allHave('on', clients);
    } finally {
      rmSync(filler);
      succeeded(await db1.ctl('resume', '--wait'));
    }
    await recovers(0);
    await allHave('off', [...clients, pooled('template1')]);
  });

  it('keeps the WAL and the primary while the archive fails', async () => {
    writeFileSync(broken, '');
    await writeUntil('read-only transaction', SWITCH);
    await expect.poll(fullDisks, POLL).toMatch(/db1.*unarchived WAL.*refuses writes/);
    await expect.poll(() => logOf(db1), POLL).toMatch(/is full of .*unarchived WAL/);
    expect((await db1.ctl('doctor')).text).not.toContain('autovacuum');
    const waiting = readdirSync(join(walOf(db1), 'archive_status')).filter((name) =>
      name.endsWith('.ready'),
    );
    expect(waiting.length).toBeGreaterThan(10);
    rmSync(broken);
    await recovers(0);
    expect(
      waiting.filter((name) => !existsSync(join(archive, name.replace('.ready', '')))),
    ).toEqual([]);
  });

  it('stops a runaway table on all machines, even if its writer overrides read-only mode', async () => {
    await asOperator(db1, 'CREATE TABLE junk (filler text)');
    const open = await db1.connect(PORTS.postgres);
    await open.query(`BEGIN; ${JUNK}`);
    const ended = new Promise((resolve) => open.once('error', resolve));
    await writeUntil('read-only transaction', JUNK);
    expect(String(await ended)).toContain('administrator command');
    await writeUntil('pg_hba.conf rejects', JUNK, 'BEGIN READ WRITE');
    await expect.poll(fullDisks, POLL).toMatch(/junk in postgres.*DROP TABLE/);
    await asOperator(db1, WRITABLE, 'DROP TABLE junk');
    await recovers(0);
  });

  it('switches over when other files fill only the primary', async () => {
    // The pause holds back the switchover until the pooled clients are read-only.
    succeeded(await db1.ctl('pause', '--wait'));
    const filler = await disks.fill(diskOf(db1), 20);
    const clients = [pooled(), pooled()];
    await allHave('on', clients);
    succeeded(await db1.ctl('resume', '--wait'));
    await expect.poll(async () => (await primary()).name, POLL).not.toBe('db1');
    await expect.poll(() => write(), POLL).toBe('done');
    await allHave('off', clients);
    rmSync(filler);
    await recovers(1);
  });

  it('has a primary again after all disks had no byte left', async () => {
    const former = await primary();
    const pids = all.map(daemonOf);
    const from = logOf(former).length;
    writeFileSync(broken, '');
    // Stopped daemons stand for a writer that is faster than their measurements.
    for (const pid of pids) process.kill(pid, 'SIGSTOP');
    const fillers = await Promise.all(all.map((one) => disks.fill(diskOf(one), 0)));
    const crash = asOperator(
      former,
      "SELECT pg_create_restore_point('p'), pg_switch_wal() FROM generate_series(1, 50)",
    );
    const error = await crash.catch(String);
    for (const pid of pids) process.kill(pid, 'SIGCONT');
    // The checkpointer may be the first to fail, and the session is then only disconnected.
    expect(error).toMatch(/No space left|terminated/);
    await expect.poll(() => logOf(former).slice(from), POLL).toMatch(/PANIC: .*No space left/);
    const waiting = readdirSync(join(walOf(former), 'archive_status')).filter((name) =>
      name.endsWith('.ready'),
    );
    await expect
      .poll(
        async () => asOperator(await primary(), WRITABLE, 'CREATE TABLE IF NOT EXISTS probe ()'),
        POLL,
      )
      .toEqual([]);
    for (const file of [broken, ...fillers]) rmSync(file);
    await recovers(3);
    await expect
      .poll(
        () => waiting.filter((name) => !existsSync(join(archive, name.replace('.ready', '')))),
        POLL,
      )
      .toEqual([]);
  });

  it('holds a reserve on a separate WAL disk, also through a clone', async () => {
    const leader = await primary();
    const standby = all.findLast((one) => one !== leader) ?? db1;
    const disk = lab.path('wal');
    const config = parseDocument(readFileSync(standby.layout.tenure, 'utf8'), { version: '1.1' });
    config.addIn(['postgresql', 'basebackup'], { waldir: join(disk, 'shop') });
    writeFileSync(standby.layout.tenure, String(config));
    await standby.stop('main.yml');
    await standby.start('main.yml');
    const reinit = ['reinit', 'shop', standby.name, '--force', '--wait'];
    const clone = () =>
      expect.poll(async () => (await leader.ctl(...reinit)).text, POLL).toContain('Success');
    await clone();
    const record = disks.path(join(standby.layout.databases, 'shop.tenure/reserve.wal'));
    await expect.poll(() => existsSync(record), POLL).toBe(true);
    await clone();
    const filler = await disks.fill(disk, 0);
    await expect.poll(fullDisks, POLL).toContain(`"subject":"${disk}"`);
    await writeUntil('done', SWITCH);
    rmSync(filler);
    await recovers(3);
  });
});
