import { mkdtempSync, renameSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { clock } from '../../src/base/clock.ts';
import { installation } from '../../src/daemon/indexes/libraries.ts';
import type { Parts } from '../../src/postgres/parts.ts';

it('changes with the data directory, but not with the probe of its disk, which would lock clients out at each start', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'installation-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const [version, other] = [join(dataDir, 'PG_VERSION'), join(dataDir, 'other')];
  for (const file of [version, other]) writeFileSync(file, '15\n');
  const parts = { clock, places: { dataDir }, tools: { find: () => process.execPath } };
  const read = () => installation(parts as unknown as Parts);
  const before = await read();
  expect(before.known).toBe(true);
  utimesSync(version, 1, 1);
  expect(await read()).toEqual(before);
  renameSync(other, version);
  expect(await read()).not.toEqual(before);
});
