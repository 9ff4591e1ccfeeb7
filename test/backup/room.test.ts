import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { requireRoom } from '../../src/backup/room.ts';

const GB = 1024 ** 3;

vi.mock('node:fs/promises', async (original) => ({
  ...(await original<object>()),
  statfs: async () => ({ bsize: 1024 ** 3, blocks: 1000, bavail: 20 }),
}));

it('keeps a copy away from the free space at which the primary refuses writes', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'room-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const live = { dataDir: folder, stateDir: folder };
  await requireRoom(folder, 17 * GB, 'free some', live);
  // With this reserve, the disk is full below 10 GB.
  writeFileSync(join(folder, 'reserve.data'), String(40 * GB));
  await expect(requireRoom(folder, 17 * GB, 'free some', live)).rejects.toThrow('9216 MB more');
  await requireRoom(folder, 7 * GB, 'free some', live);
  const onAnotherDisk = { dataDir: '/proc', stateDir: folder };
  await requireRoom(folder, 17 * GB, 'free some', onAnotherDisk);
});
