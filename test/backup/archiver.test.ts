import { mkdirSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { lastingPushError } from '../../src/backup/archiver.ts';
import { archiveOutputFile } from '../../src/config/backup.ts';
import type { Config } from '../../src/config/config.ts';
import { folder } from '../config/files.ts';

const NOW_S = 1000;

function write(path: string, text: string, second: number): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  utimesSync(path, second, second);
}

it.each([
  ['a file that still waits', 990, { name: 'a.ready', at: 980 }, 'Permission denied'],
  ['a file that has been archived since', 990, { name: 'a.done', at: 980 }, null],
  ['an earlier file', 990, { name: 'b.ready', at: 995 }, null],
  ['a backlog that is being archived', 800, { name: 'a.ready', at: 700 }, null],
])("quotes the archiver's error only while it lasts: %s", async (_, printedAt, file, quoted) => {
  const root = folder();
  const config = { tenure: { state_dir: root }, postgresql: { data_dir: root } } as Config;
  write(archiveOutputFile(config), 'ERROR: [104]: Permission denied\n', printedAt);
  write(join(root, 'pg_wal/archive_status', file.name), '', file.at);
  expect(await lastingPushError(config, NOW_S * 1000)).toBe(quoted);
});
