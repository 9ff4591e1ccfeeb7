/** pg.Pool's contract. The shared cases also run on a plain pg.Pool, which proves their expectations. */
import { createServer } from 'node:net';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Lab, PostgresServer } from '../support/lab/index.ts';
import { at, failure, linkTo, listen, loseAnswer, open, until } from './support.ts';

type Config = Pick<pg.PoolConfig, 'max' | 'maxUses' | 'maxLifetimeSeconds' | 'password'>;

let lab: Lab;
let server: PostgresServer;
beforeAll(async () => {
  lab = Lab.open();
  server = await PostgresServer.start(lab, { name: 'primary' });
});
afterAll(() => lab.close());

const ONE = 'SELECT 1 AS n';

/** The arguments with which `start` calls back. */
function calledBack(start: (callback: (...args: unknown[]) => void) => void): Promise<unknown[]> {
  return new Promise((resolve) => start((...args) => resolve(args)));
}

function openPlain(config: pg.PoolConfig): pg.Pool {
  const pool = new pg.Pool(config);
  onTestFinished(() => void pool.end(() => {}));
  return pool;
}

describe.each<[string, (config?: Config) => pg.Pool]>([
  [
    'pg.Pool',
    (config) => openPlain({ host: '127.0.0.1', port: server.port, user: 'postgres', ...config }),
  ],
  ['the client', (config) => open({ hosts: at(server), ...config })],
])('%s', (_, create) => {
  it('is a pg.Pool with options, and hides its password', () => {
    const pool = create({ max: 3, password: 'hunter2' });
    expect(pool).toBeInstanceOf(pg.Pool);
    expect(pool.options).toMatchObject({ max: 3, idleTimeoutMillis: 10_000, user: 'postgres' });
    expect(pool.options.password).toBe('hunter2');
    expect(JSON.stringify(pool)).not.toContain('hunter2');
  });

  it('calls back from query()', async () => {
    const pool = create();
    const one = [undefined, { rows: [{ n: 1 }] }];
    expect(await calledBack((done) => pool.query(ONE, done))).toMatchObject(one);
    expect(await calledBack((done) => pool.query({ text: ONE }, done))).toMatchObject(one);
    expect(await calledBack((done) => pool.query('SELECT $1::int n', [1], done))).toMatchObject(
      one,
    );
    expect(await calledBack((done) => pool.query('SELECT 1/0', done))).toMatchObject([
      { code: '22012' },
    ]);
    expect(await calledBack((done) => pool.query(done as never))).toEqual([expect.any(Error)]);
  });

  it('calls back from connect() and end()', async () => {
    const pool = create();
    const [error, client, done] = await calledBack((callback) => pool.connect(callback));
    expect(error).toBeUndefined();
    expect(client).toBeInstanceOf(pg.Client);
    const ended = calledBack((callback) => pool.end(callback));
    expect([pool.ending, pool.ended]).toEqual([true, false]);
    (done as () => void)();
    expect(done).toThrow('already been released');
    await ended;
    expect([pool.ending, pool.ended, pool.totalCount]).toEqual([true, true, 0]);
    const [refusal] = await calledBack((callback) => pool.connect(callback));
    expect(String(refusal)).toContain('Cannot use a pool after calling end on the pool');
  });

  it('counts connections and waiting calls, and follows a new maximum', async () => {
    const pool = create({ max: 1 });
    const counts = () => [pool.totalCount, pool.idleCount, pool.waitingCount];
    expect(counts()).toEqual([0, 0, 0]);
    const first = await pool.connect();
    const waiting = pool.connect();
    expect(counts()).toEqual([1, 0, 1]);
    first.release();
    const second = await waiting;
    pool.options.max = 2;
    (await pool.connect()).release();
    expect(counts()).toEqual([2, 1, 0]);
    second.release(true);
    expect(counts()).toEqual([1, 1, 0]);
  });

  it('counts expired connections', async () => {
    const pool = create({ maxLifetimeSeconds: 0.01 });
    const client = await pool.connect();
    await expect.poll(() => pool.expiredCount, { timeout: 10_000 }).toBe(1);
    client.release();
    expect([pool.expiredCount, pool.totalCount]).toEqual([0, 0]);
  });

  it('emits the events in the life of a connection', async () => {
    const pool = create();
    const seen: unknown[][] = [];
    for (const name of ['connect', 'acquire', 'release', 'remove'] as const)
      pool.on(name, (...args: unknown[]) => seen.push([name, ...args.filter(Boolean).map(String)]));
    pool.on('connect', (client) => void client.query("SET application_name = 'listener'"));
    const { rows } = await pool.query('SHOW application_name');
    expect(rows).toEqual([{ application_name: 'listener' }]);
    const client = await pool.connect();
    client.release(new Error('broken'));
    await expect.poll(() => seen.length, { timeout: 10_000 }).toBe(6);
    expect(seen.map((event) => event.slice(0, -1).join(' '))).toEqual([
      'connect',
      'acquire',
      'release',
      'acquire',
      'release Error: broken',
      'remove',
    ]);
  });

  it('emits the error of an idle connection', async () => {
    const pool = create();
    const listener = vi.fn();
    pool.on('error', listener);
    const { rows } = await pool.query('SELECT pg_backend_pid() AS pid');
    await server.query('SELECT pg_terminate_backend($1)', [rows[0].pid]);
    await expect.poll(() => listener.mock.calls.length, { timeout: 10_000 }).toBe(1);
    expect(listener.mock.calls[0]).toMatchObject([{ code: '57P01' }, { processID: rows[0].pid }]);
  });

  it('runs a submittable, and a prepared statement by its name', async () => {
    const pool = create({ max: 1 });
    const onRow = vi.fn();
    expect(await pool.query(new pg.Query(ONE).on('row', onRow))).toMatchObject({ rowCount: 1 });
    expect(onRow.mock.calls).toMatchObject([[{ n: 1 }, {}]]);
    await expect(pool.query(new pg.Query('SELECT 1/0'))).rejects.toMatchObject({ code: '22012' });
    await pool.query({ name: 'one', text: ONE });
    expect((await pool.query({ name: 'one' } as pg.QueryConfig)).rows).toEqual([{ n: 1 }]);
  });

  it('uses a changed password for new connections', async () => {
    const pool = create({ password: 'old', maxUses: 1 });
    await pool.query(ONE);
    pool.options.password = 'new';
    const client = await pool.connect();
    client.release();
    expect(client).toHaveProperty('password', 'new');
  });
});

describe('a connection that a library opens by itself', () => {
  /** Points pg's defaults at a listener, and returns its record of connections. */
  async function decoy(): Promise<unknown> {
    const accept = vi.fn((socket: { destroy(): void }) => socket.destroy());
    vi.stubEnv('PGHOST', '127.0.0.1');
    vi.stubEnv('PGPORT', String(await listen(createServer(accept))));
    onTestFinished(() => void vi.unstubAllEnvs());
    return accept;
  }

  it("goes to the primary if it uses the pool's options, and never to PGHOST", async () => {
    const accepted = await decoy();
    const db = open({ hosts: at(server) });
    await expect(openPlain(db.options).query(ONE)).rejects.toThrow('knows no primary');
    await until('a primary', () => db.status().primary);
    const { rows } = await openPlain(db.options).query('SELECT inet_server_port() AS port');
    expect(rows).toEqual([{ port: server.port }]);
    expect(accepted).not.toHaveBeenCalled();
  });

  it('fails if the library takes the pool for a configuration', async () => {
    const accepted = await decoy();
    const config = open({ hosts: at(server) }) as unknown as pg.PoolConfig;
    await expect(async () => openPlain(config).query(ONE)).rejects.toThrow('another copy of pg');
    expect(() => new pg.Client(config)).toThrow('another copy of pg');
    expect(accepted).not.toHaveBeenCalled();
  });
});

describe('a checked-out client that loses its connection', () => {
  it.each([
    ['COMMIT', 'OUTCOME_UNKNOWN'],
    ['SELECT', 'NOT_COMMITTED'],
  ])('answers the ROLLBACK after a lost %s with %s', async (statement, code) => {
    const link = await linkTo(server);
    const client = await open({ hosts: at(link), checkIntervalMillis: 600_000 }).connect();
    await client.query('BEGIN');
    loseAnswer(link, statement);
    expect(await failure(client.query(statement))).toMatchObject({ code });
    expect(await failure(client.query('rollback'))).toMatchObject({ code });
    client.release();
  });

  it('frees its place in the pool without a release', async () => {
    const link = await linkTo(server);
    const db = open({ hosts: at(link), max: 1, connectionTimeoutMillis: 10_000 });
    const client = await db.connect();
    loseAnswer(link, 'BEGIN');
    expect(await failure(client.query('BEGIN'))).toMatchObject({ code: 'NOT_COMMITTED' });
    expect((await db.query(ONE)).rows).toEqual([{ n: 1 }]);
    client.release();
    expect([db.totalCount, db.idleCount]).toEqual([1, 1]);
  });
});
