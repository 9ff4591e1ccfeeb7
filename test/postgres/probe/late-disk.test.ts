/** A data disk that answers late is distinguished from one that cannot be read (S4). */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { LocalPostgres } from '../../../src/postgres/local.ts';

/** A clock on which every deadline passes before any answer, as after a second without CPU time. */
class Starved extends RealClock {
  override after(_ms: number, call: () => void): () => void {
    call();
    return () => undefined;
  }
}

it('distinguishes a late disk from an unreadable one', async () => {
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
