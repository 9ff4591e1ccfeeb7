import { describe, expect, it } from 'vitest';
import {
  damagePage,
  evictFromBuffers,
  relationFile,
  shortenFile,
  zeroWalFrom,
} from '../../support/lab/damage.ts';
import { PostgresServer, withLab } from '../../support/lab/index.ts';

const FILL = 'CREATE TABLE t AS SELECT generate_series(1, 20000) AS id';

async function rowsOf(server: PostgresServer): Promise<number | undefined> {
  const [row] = await server.query<{ n: number }>('SELECT count(*)::int AS n FROM t');
  return row?.n;
}

describe('damage to a data directory', () => {
  it('makes the next read of a page fail, on a standby and on a primary', () =>
    withLab(async (lab) => {
      const primary = await PostgresServer.start(lab, { name: 'primary' });
      const standby = await primary.standby('standby');
      await primary.query(FILL);
      await standby.caughtUpWith(primary);
      await damagePage(standby, 't', { block: 3, primary });
      await expect(rowsOf(standby)).rejects.toThrow('invalid page in block 3');
      expect(await rowsOf(primary)).toBe(20_000);
      await damagePage(primary, 't');
      await expect(rowsOf(primary)).rejects.toThrow('invalid page in block 0');
    }));

  it('loses rows without an error if the WAL or a file has lost its end', () =>
    withLab(async (lab) => {
      const server = await PostgresServer.start(lab, { name: 'primary' });
      await server.query(FILL);
      await server.query('CHECKPOINT');
      const [before] = await server.query('SELECT pg_current_wal_flush_lsn()::text AS lsn');
      await server.query('INSERT INTO t SELECT generate_series(1, 100)');
      await server.stop('immediate');
      await zeroWalFrom(server.dataDir, before?.lsn);
      await server.start();
      expect(await rowsOf(server)).toBe(20_000);

      await evictFromBuffers(server, 't');
      await shortenFile(await relationFile(server, 't'));
      expect(await rowsOf(server)).toBeLessThan(11_000);
    }));
});
