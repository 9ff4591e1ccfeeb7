/** The marks of the segments that pg_rewind leaves in pg_wal. A shell script stands in for pg_controldata. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import type { Parts } from '../../../src/postgres/parts.ts';
import { resetArchiveStatus } from '../../../src/postgres/rewind/archive.ts';
import { segmentName } from '../../../src/postgres/wal/wal-math.ts';
import { CONTROL } from '../control.ts';

const nameOn = (timeline: number): string => segmentName(timeline, 2 ** 27, 2 ** 24);

it("marks the segments of every timeline but the source's as archived, also those of a later one", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'tenure-marks.'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const wal = join(dataDir, 'pg_wal');
  mkdirSync(join(wal, 'archive_status'), { recursive: true });
  writeFileSync(join(dataDir, 'PG_VERSION'), '17\n');
  for (const timeline of [1, 3, 12]) writeFileSync(join(wal, nameOn(timeline)), '');
  const program = join(dataDir, 'pg_controldata');
  const control = CONTROL.replace(/(?<=checkpoint's TimeLineID: +)\d+/, '3');
  writeFileSync(program, `#!/bin/sh\ncat <<'END'\n${control}\nEND\n`, { mode: 0o755 });
  const parts = { clock, places: { dataDir, wal }, options: {}, tools: { find: () => program } };

  await resetArchiveStatus(parts as unknown as Parts, 'on');

  expect(readdirSync(join(wal, 'archive_status')).sort()).toEqual(
    [1, 12].map((timeline) => `${nameOn(timeline)}.done`),
  );
});
