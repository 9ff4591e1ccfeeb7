import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, expect, test } from 'vitest';
import { compareWithArchive } from '../../../src/postgres/archive/commands.ts';
import type { Parts } from '../../../src/postgres/parts.ts';
import { PostgresLab, primary } from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

test('copies of a segment that differ only after its switch record are the same', async () => {
  const node = await primary(lab, 'a');
  await lab.ask(node, 'CREATE TABLE t AS SELECT generate_series(1, 1000) x');
  // The switch record must not span two pages.
  await lab.ask(
    node,
    `DO $$ BEGIN WHILE (pg_create_restore_point('p') - '0/0') % 8192 > 4096 LOOP END LOOP; END $$`,
  );
  const [row] = await lab.ask(node, 'SELECT * FROM pg_walfile_name_offset(pg_switch_wal())');
  const [name, end] = [String(row?.file_name), Number(row?.file_offset)];
  const written = readFileSync(join(node.dataDir, 'pg_wal', name));
  const filled = (byte: number, from: number, to?: number) =>
    Buffer.from(written).fill(byte, from, to);
  const recycled = filled(0xab, end + 100_000);

  const compare = (local: Buffer, archived: Buffer, suffix = '') => {
    const path = join(node.dataDir, name);
    writeFileSync(path, local);
    writeFileSync(join(node.dataDir, `archived-${name}${suffix}`), archived);
    const command = `test ! -f archived-%f${suffix} && cat %p > archived-%f${suffix}`;
    const parts = { places: { dataDir: node.dataDir } } as Parts;
    const settings = { mode: 'on', command, library: '', restoreCommand: '' };
    return compareWithArchive(parts, settings, path, join(node.dataDir, 'scratch'));
  };
  expect(await compare(recycled, written)).toBe('same');
  expect(await compare(written, recycled)).toBe('same');
  expect(await compare(recycled, gzipSync(written), '.gz')).toBe('same');
  expect(await compare(filled(0xab, end - 64, end - 32), written)).toBe('different');
  // A copy that lost its end also has zeros where the other has data.
  expect(await compare(written, filled(0, end - 24))).toBe('different');
  expect(await compare(recycled, written.subarray(0, end))).toBe('different');
});
