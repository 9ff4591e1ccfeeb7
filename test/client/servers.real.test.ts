/** The client against a primary and a standby without daemons. The last test promotes the standby. */
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { execa } from 'execa';
import pg from 'pg';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Cluster, OutcomeUnknownError } from '../../src/client/index.ts';
import { Authority, CHECKOUT, Lab, PostgresServer } from '../support/lab/index.ts';
import { material } from '../support/lab/rest.ts';
import { at, failure, linkTo, listen, loseAnswer, open, readPort, until } from './support.ts';

const INSERT = 'INSERT INTO t VALUES (1)';
const UPSERT = 'INSERT INTO t SELECT 1 WHERE NOT EXISTS (TABLE t)';
const TERMINATE = 'SELECT pg_terminate_backend(pg_backend_pid())';
const UNKNOWN = { code: 'OUTCOME_UNKNOWN', reason: 'connection_lost' };

let lab: Lab;
let primary: PostgresServer;
let standby: PostgresServer;

beforeAll(async () => {
  lab = Lab.open();
  // Only the role `waits` waits for the synchronous standby, which does not exist.
  const parameters = {
    synchronous_standby_names: 'absent',
    synchronous_commit: 'local',
    client_min_messages: 'error',
  };
  primary = await PostgresServer.create(lab, { name: 'primary', parameters });
  const hba = join(primary.dataDir, 'pg_hba.conf');
  writeFileSync(hba, `host all guarded 127.0.0.1/32 scram-sha-256\n${readFileSync(hba)}`);
  await primary.start();
  await primary.query(`CREATE TABLE t (id int); GRANT ALL ON t TO public; CREATE USER app;
    CREATE USER guarded PASSWORD 'hunter2'; CREATE USER waits; ALTER USER waits SET synchronous_commit = on`);
  standby = await primary.standby('standby');
});
afterAll(() => lab.close());
beforeEach(async () => {
  await primary.query('DELETE FROM t');
  await standby.caughtUpWith(primary);
});

const hosts = (): string[] => [at(standby), at(primary)];
const stored = async (): Promise<number> => (await primary.query('TABLE t')).length;

function signalWaiter(how: 'cancel' | 'terminate', event = 'SyncRep'): Promise<void> {
  const sql = `SELECT pid, pg_${how}_backend(pid) FROM pg_stat_activity WHERE wait_event = $1`;
  return until(`a session in ${event}`, async () => (await primary.query(sql, [event])).length);
}

async function onClient(
  db: Cluster,
  use: (client: pg.PoolClient) => Promise<unknown>,
): Promise<void> {
  const client = await db.getClient();
  await use(client).finally(() => client.release());
}

describe('queries', () => {
  it("takes pg's forms and passes PostgreSQL's errors on", async () => {
    const db = open({
      connectionString: `postgres://guarded@${hosts()}/postgres`,
      password: async () => 'hunter2',
      max: 1,
      types: { getTypeParser: () => (text: string) => `<${text}>` },
    });
    await expect(db.query('SELECT 1/0', { idempotent: true })).rejects.toMatchObject({
      code: '22012',
    });
    await expect(db.query({ text: 'SELECT 1/0', rows: 1 } as never)).rejects.toMatchObject({
      code: '22012',
    });
    await expect(db.query('SELECT $1::json', [{ big: 1n }])).rejects.toThrow('BigInt');
    await expect(db.query(`BEGIN; ${INSERT}`)).rejects.toThrow('left a transaction open');
    await expect(db.query(INSERT, [], { idempotant: true } as never)).rejects.toThrow(
      'did you mean idempotent?',
    );
    await onClient(db, (client) => client.query(`BEGIN; ${INSERT}`));
    const config = {
      name: 'n',
      text: 'SELECT $1::int, count(*) FROM t',
      rowMode: 'array',
    } as const;
    expect((await db.query(config, [7])).rows).toEqual([['<7>', '<0>']]);
    expect(db.metrics()).toMatchObject({ retries: 0, connections: 1, idleConnections: 1 });
  });

  it('reports a wrong password without waiting, and does not show it', async () => {
    const db = open({ hosts: hosts(), user: 'guarded', password: 'hunter3' });
    const error = await failure(db.query('SELECT 1'));
    expect(error).toMatchObject({ code: '28P01' });
    expect(inspect([error, db, db.status()], { depth: null, showHidden: true })).not.toContain(
      'hunter3',
    );
  });

  it('repeats a query whose answer was lost only if it is idempotent', async () => {
    const link = await linkTo(primary);
    const db = open({ hosts: at(link), user: 'app' });
    loseAnswer(link, 'INSERT');
    expect(await failure(db.query(INSERT))).toMatchObject(UNKNOWN);
    expect(await stored()).toBe(1);
    loseAnswer(link, 'INSERT');
    await db.query({ text: INSERT, idempotent: true });
    expect(await stored()).toBe(3);
    loseAnswer(link, 'CREATE');
    expect(
      await failure(open({ hosts: at(link) }).query('CREATE TABLE once ()', { idempotent: true })),
    ).toMatchObject({ reason: 'retry_failed', cause: { code: '42P07' } });
  });

  it.each([
    [`${INSERT}; COMMIT; ${TERMINATE}`, UNKNOWN],
    [
      `DO $$ BEGIN ${INSERT}; COMMIT; SET TRANSACTION READ ONLY; ${INSERT}; END $$`,
      { code: '25006' },
    ],
  ])('does not repeat %s', async (sql, error) => {
    expect(await failure(open({ hosts: hosts() }).query(sql))).toMatchObject(error);
    expect(await stored()).toBe(1);
  });

  it('does not know the outcome after query_timeout', async () => {
    const db = open({ hosts: hosts(), query_timeout: 50 });
    expect(await failure(db.query('SELECT pg_sleep(600)'))).toMatchObject({
      ...UNKNOWN,
      reason: 'query_timeout',
    });
    await signalWaiter('terminate', 'PgSleep');
  });

  it('replaces idle connections that died', async () => {
    const link = await linkTo(primary);
    const db = open({ hosts: at(link), checkIntervalMillis: 600_000, idleTimeoutMillis: 0 });
    const { rows } = await db.query('SELECT pg_backend_pid() AS pid');
    await primary.query('SELECT pg_terminate_backend($1)', [rows[0]?.pid]);
    await until('the pool to notice', () => db.metrics().connections === 0);
    await db.query(INSERT);

    const now = performance.now.bind(performance);
    const later = vi.spyOn(performance, 'now').mockImplementation(() => now() + 2000);
    onTestFinished(() => later.mockRestore());
    loseAnswer(link, '');
    await db.query(INSERT);
    expect(await stored()).toBe(2);
  });

  it('holds a bounded number of writes while the primary is demoted', async () => {
    const link = await linkTo(primary);
    const db = open({ hosts: at(link), maxWaiting: 2, max: 1 });
    await until('a primary', () => db.status().primary);
    link.target = standby.port;
    await expect(db.query(INSERT, { failoverTimeoutMillis: 50 })).rejects.toThrow(
      /within 50 ms.*demoted/,
    );
    loseAnswer(link, 'system_identifier');
    await until('no primary', () => db.status().state === 'no_primary');
    const held = [db.query(INSERT), db.query(INSERT)];
    expect(await failure(db.query(INSERT))).toMatchObject({ reason: 'queue_full' });
    link.target = primary.port;
    loseAnswer(link, 'system_identifier');
    await Promise.all(held);
    expect(await stored()).toBe(2);
    const burst = await Promise.all([1, 2, 3, 4].map(() => failure(db.query(INSERT))));
    expect(burst).toMatchObject(['no error', 'no error', 'no error', { reason: 'queue_full' }]);
  });
});

describe('transactions', () => {
  it.each([
    ['BEGIN', false, 'no error', 1, 1],
    ['INSERT', false, { code: 'NOT_COMMITTED' }, 1, 0],
    ['COMMIT', false, UNKNOWN, 1, 1],
    ['INSERT', true, 'no error', 2, 1],
    ['COMMIT', true, 'no error', 2, 1],
  ])('loses the answer to %s, idempotent: %s', async (answer, idempotent, outcome, calls, rows) => {
    const link = await linkTo(primary);
    loseAnswer(link, answer);
    const callback = vi.fn((client: pg.ClientBase) => client.query(UPSERT));
    const error = await failure(open({ hosts: at(link) }).transaction(callback, { idempotent }));
    expect([error, callback.mock.calls.length, await stored()]).toMatchObject([
      outcome,
      calls,
      rows,
    ]);
  });

  it('reports a rollback, also if the callback hides its cause', async () => {
    const db = open({ hosts: hosts() });
    const sql = `${INSERT}; SELECT 1/0`;
    await expect(db.transaction((client) => client.query(sql))).rejects.toMatchObject({
      code: '22012',
    });
    await expect(db.transaction((client) => failure(client.query(sql)))).rejects.toMatchObject({
      reason: 'rolled_back',
    });
    expect(await stored()).toBe(0);
  });

  it('claims no rollback after the callback has committed', async () => {
    const work = open({ hosts: hosts() }).transaction(async (client) => {
      for (const sql of [INSERT, 'COMMIT AND CHAIN', TERMINATE]) await client.query(sql);
    });
    expect(await failure(work)).toMatchObject(UNKNOWN);
  });
});

describe('a cancelled wait for the synchronous standby', () => {
  const CANCELLED = { code: 'OUTCOME_UNKNOWN', reason: 'sync_wait_cancelled' };

  it.each<[string, (db: Cluster) => Promise<unknown>]>([
    ['an idempotent query', (db) => db.query(UPSERT, { idempotent: true })],
    ['a transaction', (db) => db.transaction((client) => client.query(INSERT))],
    [
      'a query after SET',
      (db) => db.query("SET client_min_messages TO 'error'").then(() => db.query(INSERT)),
    ],
    [
      'a client after RESET',
      (db) => onClient(db, (client) => client.query('RESET ALL').then(() => client.query(INSERT))),
    ],
    [
      'a callback',
      (db) => onClient(db, (client) => new Promise((_, reject) => client.query(INSERT, reject))),
    ],
    [
      'a submittable',
      (db) =>
        onClient(
          db,
          (client) =>
            new Promise((resolve, reject) =>
              client.query(new pg.Query(INSERT)).on('error', reject).on('end', resolve),
            ),
        ),
    ],
  ])('fails %s, in any language', async (_, write) => {
    const link = await linkTo(primary);
    link.rewrite = (data) =>
      data
        .replace('SWARNING', 'SWARNUNG')
        .replace(/(?<=\0[MD])[ -~]{40,}/g, (text) => '?'.repeat(text.length));
    const error = failure(write(open({ hosts: at(link), user: 'waits' })));
    await signalWaiter('cancel');
    expect(await error).toBeInstanceOf(OutcomeUnknownError);
    expect(await error).toMatchObject(CANCELLED);
    expect(await stored()).toBe(1);
  });

  it('is noticed when statement_timeout causes it', async () => {
    const db = open({
      hosts: hosts(),
      user: 'waits',
      statement_timeout: 2000,
      options: '-c client_min_messages=error',
    });
    expect(await failure(db.query(`DO $$ BEGIN ${INSERT}; COMMIT; END $$`))).toMatchObject(
      CANCELLED,
    );
  });

  it('is not hidden by a repetition that finds its work done', async () => {
    const db = open({ hosts: hosts(), user: 'waits' });
    const error = failure(db.query(UPSERT, { idempotent: true }));
    await signalWaiter('terminate');
    await until('the repetition', () => db.metrics().retries);
    await signalWaiter('cancel');
    expect(await error).toMatchObject(CANCELLED);
  });
});

describe('reads', () => {
  it('leaves a replica that lags or lacks a write', async () => {
    const db = open({ hosts: hosts(), user: 'app' });
    await until(
      'a replica read',
      async () => (await readPort(db, { readYourWrites: true })) === standby.port,
    );
    await standby.query('SELECT pg_wal_replay_pause()');
    onTestFinished(async () => void (await standby.query('SELECT pg_wal_replay_resume()')));
    await db.query('INSERT INTO t SELECT generate_series(1, 1000)');
    expect((await db.read('TABLE t', { readYourWrites: true })).rowCount).toBe(1000);
    expect((await db.read('TABLE t')).rowCount).toBe(0);
    await until('the lag to show', () =>
      db
        .status()
        .servers.some(
          ({ lagBytes, lagMillis }) => Number(lagBytes) > 1000 && (lagMillis ?? Infinity) > 100,
        ),
    );
    expect(await readPort(db, { maxLagBytes: 1000 })).toBe(primary.port);
    expect(await readPort(db, { maxLagMillis: 100 })).toBe(primary.port);
    await expect(db.read(INSERT, { maxLagBytes: 0 })).rejects.toMatchObject({ code: '25006' });
  });

  it('moves from a frozen replica to the primary', async () => {
    const link = await linkTo(standby);
    const db = open({ hosts: [at(link), at(primary)], checkTimeoutMillis: 1000 });
    await until('a replica read', async () => (await readPort(db)) === standby.port);
    link.silent = true;
    expect(await readPort(db)).toBe(primary.port);
  });

  it('follows an https endpoint and its noloadbalance tag, and outlives it', async () => {
    const authority = new Authority(lab.path('tls'));
    const tls = material({ authority: authority.file, client: authority.issue('both') });
    let body = JSON.stringify({
      members: [
        { name: 'a', role: 'leader', host: '127.0.0.1', port: primary.port },
        {
          name: 'b',
          role: 'replica',
          host: '127.0.0.1',
          port: standby.port,
          tags: { noloadbalance: true },
        },
        { name: 'without-address' },
      ],
    });
    const port = await listen(
      createServer({ ...tls, requestCert: true }, (_, response) => response.end(body)),
    );
    const endpoints = `https://user:hunter2@${at({ port })}`;
    const db = open({ endpoints, endpointTls: tls });
    expect(await readPort(db)).toBe(primary.port);
    body = '<html>';
    await until('the error', () => db.status().endpoints[0]?.error?.includes('not a member list'));
    expect((await db.query(INSERT)).rowCount).toBe(1);

    const untrusting = open({ endpoints, failoverTimeoutMillis: 0 });
    await until('the error', () => untrusting.status().endpoints[0]?.error);
    const shown = inspect([await failure(untrusting.query(INSERT)), db.status()], { depth: null });
    expect(shown).toContain('certificate');
    expect(shown).not.toContain('hunter2');
  });
});

describe('close()', () => {
  it('lets a running transaction finish and rejects new calls', async () => {
    const db = open({ hosts: hosts() });
    await db.transaction(async (client) => {
      void db.close({ timeoutMillis: 600_000 });
      await expect(db.query(INSERT)).rejects.toMatchObject({ reason: 'closed' });
      await client.query('SELECT 1');
      await client.query(INSERT);
    });
    await db.close();
    expect(await stored()).toBe(1);
  });

  it.each([
    [
      'despite a client that is not released',
      false,
      'await db.getClient(); await db.close({ timeoutMillis: 10 })',
    ],
    ['by itself with allowExitOnIdle', true, ''],
  ])('lets the process exit %s', async (_, allowExitOnIdle, ending) => {
    const frozen = await linkTo(standby);
    frozen.silent = true;
    const options = {
      hosts: [at(frozen), at(primary)],
      user: 'postgres',
      checkTimeoutMillis: 1000,
      idleTimeoutMillis: 0,
      allowExitOnIdle,
    };
    const script = `import { createCluster } from './src/client/index.ts';
      const db = createCluster(${JSON.stringify(options)}); console.log((await db.query('SELECT 1')).command); ${ending}`;
    const { stdout } = await execa(process.execPath, ['--input-type=module', '-e', script], {
      cwd: CHECKOUT,
      timeout: 60_000,
    });
    expect(stdout).toBe('SELECT');
  });
});

it('leaves a cut-off primary and its replica for a promoted standby, and does not return', async () => {
  const follower = await primary.standby('follower');
  const link = await linkTo(primary);
  const options = { hosts: [link, follower, standby].map(at), user: 'app' };
  const db = open(options);
  const failover = vi.fn();
  db.on('failover', failover);
  await onClient(db, async (client) => {
    await db.query('SELECT 1');
    link.silent = true;
    const inFlight = Promise.all(
      [
        client.query(INSERT),
        db.query(UPSERT, { idempotent: true }),
        db.query('INSERT INTO t VALUES (2)'),
      ].map(failure),
    );
    await standby.query('SELECT pg_promote()');
    expect(await inFlight).toMatchObject([UNKNOWN, 'no error', 'no error']);
  });
  expect(failover.mock.calls).toMatchObject([
    [{ from: { port: link.port }, to: { port: standby.port }, timeline: 2 }],
  ]);

  // The old timeline gets ahead, so that a comparison of LSNs alone would accept the follower.
  link.silent = false;
  await primary.query('INSERT INTO t SELECT 0 FROM generate_series(1, 50000)');
  await follower.caughtUpWith(primary);
  const fresh = open(options);
  expect(await readPort(fresh, { readYourWrites: true })).toBe(standby.port);
  expect(fresh.status().servers.map(({ role }) => role)).toEqual([
    'rejected',
    'replica',
    'primary',
  ]);
  await standby.stop();
  await until('no primary', () => fresh.status().primary === null);
  await expect(fresh.query(INSERT, { failoverTimeoutMillis: 200 })).rejects.toThrow(
    'reached timeline 2',
  );
});
