/** A data disk that has not answered in time is not one that cannot be read (S4). */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { LocalPostgres } from '../../../src/postgres/local.ts';

/** By it every deadline is over before anything can answer, as after a second without a processor. */
class Starved extends RealClock {
  override after(_ms: number, call: () => void): () => void {
    call();
    return () => undefined;
  }
}

it('says which of the two it is', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'late-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const postgres = new LocalPostgres({
    name: 'n1',
    scope: 'late',
    dataDir: join(folder, 'data'),
    listen: '127.0.0.1:1',
    connectAddress: '127.0.0.1:1',
    pgpassPath: join(folder, 'pgpass'),
    superuser: { username: 'postgres' },
    replication: { username: 'replicator' },
    clock: new Starved(),
    log: () => undefined,
  });
  onTestFinished(() => postgres.close());
  const { dataDirectory } = await postgres.observe({ searchWalEnd: false });
  expect(dataDirectory).toEqual({
    kind: 'unreadable',
    why: 'data directory: no answer in 1500 ms',
    late: true,
  });
});
