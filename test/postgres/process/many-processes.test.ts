/** With thousands of connections a process scan is slow, and blocks the event loop. */
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { LocalPostgres } from '../../../src/postgres/local.ts';
import { Instance } from '../../../src/postgres/process/instance.ts';
import { Postmaster } from '../../../src/postgres/process/postmaster.ts';

class Shifted extends RealClock {
  ms = 0;
  override now(): number {
    return super.now() + this.ms;
  }
}

it.each([
  [200, 3],
  [0, 30],
])('a scan that takes %i ms runs %i times in half a minute', async (takes, times) => {
  const clock = new Shifted();
  vi.spyOn(Postmaster.prototype, 'current').mockReturnValue({ pid: 1, startTicks: -1 });
  const listing = vi.spyOn(Instance.prototype, 'processes').mockImplementation((postmaster) => {
    if (postmaster !== null) clock.ms += takes;
    return [];
  });
  onTestFinished(() => void vi.restoreAllMocks());
  const folder = join(tmpdir(), 'tenure-nowhere');
  const postgres = new LocalPostgres({
    name: 'n1',
    scope: 'many',
    dataDir: join(folder, 'data'),
    listen: '127.0.0.1:1',
    connectAddress: '127.0.0.1:1',
    pgpassPath: join(folder, 'pgpass'),
    superuser: { username: 'postgres' },
    replication: { username: 'replicator' },
    clock,
    log: () => undefined,
  });
  for (let look = 0; look < 30; look += 1) {
    clock.ms += 1000;
    await postgres.observe({ searchWalEnd: false });
  }
  const taken = listing.mock.calls.filter(([postmaster]) => postmaster !== null).length;
  expect(Math.abs(taken - times)).toBeLessThanOrEqual(1);
  await postgres.close();
});
