/** A bulk load on the primary: a large COPY, index builds, a vacuum and checkpoints. */
import pg from 'pg';
import { PORTS, type TestMachine } from '../../../test/machines/site.ts';
import { disconnect } from '../../../test/support/lab/postgres.ts';

/** Each row takes about 180 bytes. */
const ROWS_PER_MB = 5800;

const statements = (megabytes: number): readonly string[] => [
  'DROP TABLE IF EXISTS bulk',
  "CREATE TABLE bulk (id bigint, key text DEFAULT md5(random()::text), filler char(100) DEFAULT '')",
  `COPY bulk (id) FROM PROGRAM 'seq ${megabytes * ROWS_PER_MB}'`,
  'CHECKPOINT',
  'ALTER TABLE bulk ADD PRIMARY KEY (id)',
  'CREATE INDEX ON bulk (key)',
  // After the checkpoint, this writes every page to the WAL once more.
  'VACUUM (FREEZE, ANALYZE) bulk',
  'CHECKPOINT',
];

/** Repeats the load until `end`, in milliseconds of performance.now(), and completes it at least once. */
export async function loadBulk(
  primary: TestMachine,
  megabytes: number,
  end: number,
): Promise<void> {
  const client = new pg.Client({ ...primary.login(PORTS.postgres), database: 'postgres' });
  client.on('error', () => undefined);
  await client.connect();
  try {
    for (let pass = 1; ; pass += 1) {
      for (const statement of statements(megabytes)) {
        const began = performance.now();
        if (pass > 1 && began >= end) return;
        await client.query(statement);
        console.log(`${((performance.now() - began) / 1000).toFixed(1)} s: ${statement}`);
      }
    }
  } finally {
    disconnect(client);
  }
}
