import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { Fork } from '../../src/core/model/restore.ts';
import type { Work } from '../../src/restore/record.ts';
import { whyNotRewound } from '../../src/restore/rewind-plan.ts';

vi.mock('../../src/postgres/parts.ts', async (original) => ({
  ...(await original<object>()),
  readControl: async () => ({ dataChecksums: true, walLogHints: false }),
}));

const FORK: Fork = {
  timeline: 1,
  lsn: 0x1000,
  databaseBytes: 0x10000,
  dataChecksums: true,
  tablespaces: [],
  hasPrepared: false,
};

/** The standby left timeline 1 at 0/2000, and is at 0/3000 on timeline 3. */
it.each<[Partial<Fork>, string | null, boolean?]>([
  [{}, null],
  [{ timeline: 3, lsn: 0x2800 }, null],
  [{}, 'use_pg_rewind is off', false],
  [{ dataChecksums: false }, 'checksums were turned on or off'],
  [{ lsn: 0x2800 }, 'not in its own history'],
  [{ timeline: 2 }, 'not in its own history'],
  [{ timeline: 3, lsn: 0x3800 }, 'not in its own history'],
  [{ hasPrepared: true }, 'a prepared transaction'],
  [{ tablespaces: ['16384'] }, 'a tablespace'],
  [{ databaseBytes: 0x7000 }, 'a clone is faster'],
])('the obstacle to a rewind with %j is: %s', async (fork, why, usePgRewind = true) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'standby-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  mkdirSync(join(dataDir, 'pg_wal'));
  writeFileSync(join(dataDir, 'pg_wal', '00000003.history'), '1\t0/2000\tfailover\n');
  const context = { parts: { places: null }, settings: () => ({ usePgRewind }) };
  const [work, own] = [{ context } as unknown as Work, { timeline: 3, lsn: 0x3000 }];
  expect(await whyNotRewound(work, dataDir, own, { ...FORK, ...fork }, 0.25)).toEqual(
    why && expect.stringContaining(why),
  );
});
