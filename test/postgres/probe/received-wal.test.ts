import { expect, it, vi } from 'vitest';
import type { SqlFacts } from '../../../src/core/model/model.ts';
import type { Parts } from '../../../src/postgres/parts.ts';
import { ReceivedWal } from '../../../src/postgres/probe/received-wal.ts';
import { findWalEnd } from '../../../src/postgres/wal/wal-end.ts';
import { ManualClock } from '../../store/manual-clock.ts';

vi.mock('../../../src/postgres/wal/wal-end.ts');
vi.mock('../../../src/postgres/parts.ts', () => ({
  timeoutsOf: () => ({}),
  readControl: async () => ({}),
  toolFor: async () => 'pg_waldump',
}));

it("searches a standby's WAL again after a failure", async () => {
  vi.mocked(findWalEnd)
    .mockRejectedValueOnce(new Error('EAGAIN'))
    .mockResolvedValue({ timeline: 1, lsn: 900 });
  const clock = new ManualClock();
  const received = new ReceivedWal({ clock, places: {}, log: () => undefined } as unknown as Parts);
  const sql = {
    inRecovery: true,
    receiveLsn: null,
    replayLsn: 100,
    timeline: 1,
    postmasterStartTime: 'noon',
  } as SqlFacts;
  const position = async () => (await received.added(sql, false)).receiveLsn;
  expect(await position()).toBeNull();
  clock.advance(5000);
  await expect.poll(position).toBe(900);
});
