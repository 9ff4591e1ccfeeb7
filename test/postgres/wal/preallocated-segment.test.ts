import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import { findWalEnd, type WalSearch } from '../../../src/postgres/wal/wal-end.ts';
import { segmentName } from '../../../src/postgres/wal/wal-math.ts';
import { folder } from '../../config/files.ts';

const SIZE = 2 ** 20;

it("finds the end of a standby's WAL before a segment that is all zeros, which pg_waldump rejects", async () => {
  const [wal, lsn] = [folder(), 5 * SIZE];
  writeFileSync(join(wal, segmentName(1, lsn, SIZE)), Buffer.alloc(SIZE));
  const control = {
    state: 'shut down in recovery',
    timeline: 1,
    checkpointLsn: lsn - 1000,
    minRecoveryEndLsn: lsn,
    minRecoveryEndTimeline: 1,
    walSegmentSize: SIZE,
  };
  const search = {
    places: { wal, dataDir: wal },
    control,
    waldump: 'false',
    clock,
    timeoutMs: 10_000,
  };
  expect(await findWalEnd(search as unknown as WalSearch)).toEqual({ timeline: 1, lsn });
});
