/** Logins that are slow, expensive or restricted, and the signs of life of such a server (rule S11). */
import { createHash, createHmac, pbkdf2Sync } from 'node:crypto';
import type { Client } from 'pg';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { PostgresFacts } from '../../../src/core/model/model.ts';
import { binDir } from '../../support/lab/binaries.ts';
import { guarantee } from '../../support/lab/failures.ts';
import { clock, type Node, never, PostgresLab, primary, settings, standby, until } from '../lab.ts';

const lab = new PostgresLab();
let a: Node;
let b: Node;
let admin: Client;

beforeAll(async () => {
  a = await primary(lab, 'a', { binDir: binDir() });
  b = await standby(lab, 'b', a, { binDir: binDir() });
  admin = await lab.sql(a);
  await admin.query('CREATE TABLE t (x int)');
});
afterEach(async () => await delayLogins(0));
afterAll(async () => await lab.close());

async function delayLogins(
  seconds: number,
  more: Parameters<typeof settings>[0] = {},
): Promise<void> {
  await a.postgres.configure(settings({ ...more, parameters: { pre_auth_delay: `${seconds}` } }));
  await until('the delay to be in force', async () => {
    const { rows } = await admin.query('SHOW pre_auth_delay');
    return Number.parseInt(rows[0].pre_auth_delay, 10) === seconds;
  });
}

const observe = (node: Node): Promise<PostgresFacts> =>
  node.postgres.observe({ searchWalEnd: false });

/** Every observation up to the first that satisfies `done`. */
async function observeUntil(
  node: Node,
  done: (facts: PostgresFacts) => boolean | Promise<boolean>,
): Promise<PostgresFacts[]> {
  const all: PostgresFacts[] = [];
  const look = async (): Promise<boolean> => {
    const facts = await observe(node);
    all.push(facts);
    return await done(facts);
  };
  await until(String(done), look, 25_000, 100);
  return all;
}

function freeze(pid: number): void {
  process.kill(pid, 'SIGSTOP');
  onTestFinished(() => void process.kill(pid, 'SIGCONT'));
}

test('a server with slow logins is unresponsive only once its postmaster is frozen', async () => {
  await delayLogins(5);
  const node = lab.restarted(a);
  const all = await observeUntil(node, ({ sql }) => sql.known);
  expect(all.length).toBeGreaterThan(1);
  expect(all.filter(({ silent, ready }) => silent || ready !== 'accepting')).toEqual([]);
  const { postmaster } = await observe(node);
  if (postmaster.kind !== 'alive') throw new Error('no postmaster');
  freeze(postmaster.pid);
  await observeUntil(node, ({ silent }) => silent === 'it does not accept connections');
  process.kill(postmaster.pid, 'SIGCONT');
  await observeUntil(node, ({ silent }) => silent === undefined);
});

test('a server whose logins exceed stall_timeout is alive while it commits', async () => {
  await delayLogins(30);
  const node = lab.restarted(a);
  const slow = settings({ parameters: { pre_auth_delay: '30' } });
  await node.postgres.configure({ ...slow, timeouts: { stallMs: 1500 } });
  await observeUntil(node, ({ silent }) => silent === 'it does not answer queries');
  await observeUntil(node, async ({ silent, sql }) => {
    await admin.query('INSERT INTO t VALUES (1)');
    return silent === undefined && !sql.known;
  });
});

test('a committing server is up even if the daemon cannot negotiate TLS with it', async () => {
  const superuser = { ...a.options.superuser, sslmode: 'require' } as const;
  const node = lab.agent({ ...a.options, superuser }, a.port, []);
  const all = await observeUntil(node, async ({ ready }) => {
    await admin.query('INSERT INTO t VALUES (1)');
    return ready === 'accepting';
  });
  expect(all.at(-1)?.sql).toEqual({ known: false, why: expect.stringMatching(/SSL|TLS/) });
});

test('a session survives a late answer, and needs no new login', async () => {
  const node = lab.restarted(a);
  await observeUntil(node, ({ sql }) => sql.known);
  await delayLogins(50);
  const { rows } = await admin.query(
    "SELECT pid FROM pg_stat_activity WHERE application_name = 'Tenure' ORDER BY backend_start DESC",
  );
  freeze(rows[0].pid);
  await observeUntil(node, ({ silent }) => silent === 'it does not answer queries');
  process.kill(rows[0].pid, 'SIGCONT');
  await observeUntil(node, ({ sql }) => sql.known);
});

test('a clone and a check for WAL need no superuser login from other nodes', async () => {
  const pgHba = ['host replication replicator all trust', 'host all rewinder all trust'];
  await delayLogins(0, { pgHba });
  await until('the superuser to be rejected', () =>
    lab.sql(a).then(
      () => false,
      () => true,
    ),
  );
  await admin.query('ALTER ROLE replicator SET default_transaction_read_only = on');
  const { inRecovery, lsn } = await b.postgres.askUpstream(a.upstream, 5000);
  expect(inRecovery).toBe(false);
  expect((await a.postgres.askUpstream(b.upstream, 5000)).inRecovery).toBe(true);
  expect((await b.postgres.askUpstream(a.upstream, 5000, { walAt: lsn - 8 })).hasWal).toBe(true);
  await standby(lab, 'c', a, { binDir: binDir() });
});

test('a password with 200,000 SCRAM iterations is accepted', async () => {
  const salted = pbkdf2Sync('super secret', 'salt', 200_000, 32, 'sha256');
  const key = (name: string): Buffer => createHmac('sha256', salted).update(name).digest();
  const stored = createHash('sha256').update(key('Client Key')).digest('base64');
  const secret = `SCRAM-SHA-256$200000:${btoa('salt')}$${stored}:${key('Server Key').toString('base64')}`;
  await admin.query(`ALTER ROLE postgres PASSWORD '${secret}'`);
  await delayLogins(0, { pgHba: ['host all all all scram-sha-256'] });
  await until('a default client to give up', () =>
    lab.sql(a).then(
      () => false,
      () => true,
    ),
  );
  const all = await observeUntil(lab.restarted(a), ({ sql }) => sql.known);
  expect(all.at(-1)?.ready).toBe('accepting');
});

test('transaction_timeout, from PostgreSQL 17 on, does not end a checkpoint', async () => {
  const known = await admin.query("SELECT FROM pg_settings WHERE name = 'transaction_timeout'");
  const name = known.rowCount === 1 ? 'transaction_timeout' : 'statement_timeout';
  await admin.query(`ALTER ROLE postgres SET ${name} = 500`);
  onTestFinished(async () => void (await admin.query('ALTER ROLE postgres RESET ALL')));
  const { rows } = await admin.query(
    "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'",
  );
  freeze(rows[0].pid);
  onTestFinished(clock.after(1500, () => process.kill(rows[0].pid, 'SIGCONT')));
  await expect(a.postgres.checkpoint(30_000)).resolves.toBeUndefined();
});

test('a new restore_command is in force or, on PostgreSQL 13, pending a restart', async () => {
  await b.postgres.configure(settings({ recoveryConf: { restore_command: 'false' } }));
  const client = await lab.sql(b);
  const all = await observeUntil(b, async ({ sql }) => {
    const { rows } = await client.query('SHOW restore_command');
    return (
      sql.known &&
      (rows[0].restore_command.includes("'false'") || sql.value.pendingRestart.length > 0)
    );
  });
  const sql = all.at(-1)?.sql;
  const pending = {
    name: 'restore_command',
    oldValue: '',
    newValue: expect.stringContaining("'false'"),
  };
  const pendingRestart = sql?.known && sql.value.serverVersion < 140_000 ? [pending] : [];
  expect(sql).toMatchObject({ value: { pendingRestart } });
});

test('the WAL comparison waits for a slow login instead of being skipped', async () => {
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  const { walEnd } = await b.postgres.observe({ searchWalEnd: true });
  if (!walEnd.known) throw new Error(walEnd.why);
  await delayLogins(2);
  const answered = async (): Promise<boolean> => {
    const how = { keepMs: 100, walEnd: walEnd.value };
    const facts = await b.postgres.askUpstream(a.upstream, 1500, how).catch(() => null);
    if (facts !== null) expect(facts.sameWal).toBe(true);
    return facts !== null;
  };
  await until('an answer', answered, 25_000, 250);
});

test('a start does not wait out a slow login that began during recovery', async () => {
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  const recoveryConf = { restore_command: 'sleep 0.2; false' };
  await b.postgres.configure(settings({ parameters: { pre_auth_delay: '5' }, recoveryConf }));
  const phases: string[] = [];
  await guarantee('no recovery', () =>
    b.postgres.start('standby', a.upstream, 60_000, (phase) => phases.push(phase), never),
  );
  expect(phases.join()).not.toMatch(/the database system is/);
});
