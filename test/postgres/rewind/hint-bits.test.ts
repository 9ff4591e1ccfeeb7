import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { firstOpen } from '../../../src/postgres/rewind/hint-bits.ts';

it('finds the first open transaction, also across the wraparound', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'xact-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  mkdirSync(join(folder, 'pg_xact'));
  writeFileSync(join(folder, 'pg_xact', '0FFF'), Buffer.alloc(2 ** 18, 0b01010101));
  // 3 and 5 have committed, 4 has aborted, and 6 is open.
  writeFileSync(join(folder, 'pg_xact', '0000'), Buffer.from([0b01000000, 0b01000110]));
  expect(await firstOpen(folder, 2 ** 32 - 9, 6)).toBeNull();
  expect(await firstOpen(folder, 2 ** 32 - 9, 8)).toBe(6);
  expect(await firstOpen(folder, 7, 9)).toBe(8);
  await expect(firstOpen(folder, 2 ** 20, 2 ** 20 + 1)).rejects.toThrow('ENOENT');
});
