/** A primary and a standby without daemons: the throughput of tenure-client against a plain pg.Pool. */
import pg from 'pg';
import { createCluster } from '../../src/client/index.ts';
import { PostgresServer, withLab } from '../../test/support/lab/index.ts';
import { figure, type Row } from './rows.ts';
import type { Target } from './target.ts';

const ROUND_MS = 200;
const WARM_UP_MS = 500;
/** A trivial statement, so that the client's share of the time is as large as possible. */
const SQL = 'SELECT $1::int';

type Call = () => Promise<unknown>;
type Calls = Readonly<Record<'query' | 'read' | 'transaction', Call>>;

interface Input {
  readonly calls: Calls;
  readonly ms: number;
}

function row(id: string, call: keyof Calls, callers: number): Row<Input> {
  return {
    figures: { [id]: figure(`\`${call}\`, ${callers} at a time`, '1/s') },
    measure: async ({ calls, ms }) => {
      const start = performance.now();
      let count = 0;
      const loop = async (): Promise<void> => {
        for (; performance.now() - start < ms; count += 1) await calls[call]();
      };
      await Promise.all(Array.from({ length: callers }, loop));
      return { values: { [id]: (count * 1000) / (performance.now() - start) } };
    },
  };
}

async function plainTransaction(pool: pg.Pool): Promise<void> {
  const client = await pool.connect();
  try {
    await client.query('BEGIN');
    await client.query(SQL, [1]);
    await client.query('COMMIT');
  } finally {
    client.release();
  }
}

export const target: Target<Input> = {
  rows: [
    row('single', 'query', 1),
    row('query', 'query', 32),
    row('read', 'read', 32),
    row('transaction', 'transaction', 32),
  ],
  play: (run, rows) =>
    withLab(async (lab) => {
      const primary = await PostgresServer.start(lab, { name: 'primary' });
      const standby = await primary.standby('standby');
      const hosts = [primary, standby].map(({ port }) => ({ host: '127.0.0.1', port }));
      const login = { user: 'postgres', database: 'postgres', max: 10 };
      const writes = new pg.Pool({ ...login, ...hosts[0] }).on('error', () => {});
      const reads = new pg.Pool({ ...login, ...hosts[1] }).on('error', () => {});
      const db = createCluster({ ...login, hosts });
      for (const pool of [writes, reads, db]) lab.onClose(() => pool.end());
      const plain: Calls = {
        query: () => writes.query(SQL, [1]),
        read: () => reads.query(SQL, [1]),
        transaction: () => plainTransaction(writes),
      };
      const ours: Calls = {
        query: () => db.query(SQL, [1]),
        read: () => db.read(SQL, [1]),
        transaction: () => db.transaction((client) => client.query(SQL, [1])),
      };
      const subjects = [
        { label: 'pg.Pool', calls: plain },
        { label: 'tenure-client', calls: ours },
      ];
      for (const one of rows) {
        for (const { calls } of subjects) await one.measure({ calls, ms: WARM_UP_MS });
        await run.repeat(one, subjects, ({ subject }) => ({ calls: subject.calls, ms: ROUND_MS }));
      }
    }),
};
