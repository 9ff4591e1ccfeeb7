import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { PLACEHOLDER } from '../../../src/core/sync/quorum.ts';
import { replacePlaceholder } from '../../../src/postgres/conf/placeholder.ts';
import type { Places } from '../../../src/postgres/options.ts';

const textWith = (names: string): string =>
  `a = '1'\nsynchronous_standby_names = '${names}'\nb = '2'\n`;

it.each([
  ['replaces the placeholder', `"${PLACEHOLDER}"`, '', true],
  ['leaves other names', 'n3', '', false],
  ['leaves a file that ALTER SYSTEM overrides', `"${PLACEHOLDER}"`, textWith(''), false],
])('%s', async (_what, before, auto, replaced) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'placeholder.'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const conf = join(dataDir, 'postgresql.conf');
  writeFileSync(conf, textWith(before), { mode: 0o600 });
  writeFileSync(join(dataDir, 'postgresql.auto.conf'), auto);
  expect(await replacePlaceholder({ dataDir, conf } as Places, '"n$&"')).toBe(replaced);
  expect(readFileSync(conf, 'utf8')).toBe(textWith(replaced ? '"n$&"' : before));
  expect(statSync(conf).mode & 0o777).toBe(0o600);
});
