import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  findRejectedSettings,
  parseSettingError,
} from '../../../src/postgres/conf/invalid-settings.ts';
import { clock } from '../lab.ts';

it.each([
  [
    '2026-11-21 01:00:00.1 GMT [7] LOG:  unrecognized configuration parameter "No_Such" in file "/c/p.conf.check" line 12',
    'no_such',
    'unrecognized configuration parameter "No_Such"',
  ],
  [
    '2026 GMT [7] FATAL:  invalid value for parameter "work_mem": "lots"\nHINT: Valid units',
    'work_mem',
    'invalid value for parameter "work_mem": "lots"',
  ],
  [
    'x LOG:  9 is outside the valid range for parameter "deadlock_timeout" (1 .. 2147483647)',
    'deadlock_timeout',
    '9 is outside the valid range for parameter "deadlock_timeout" (1 .. 2147483647)',
  ],
])("parses PostgreSQL's error: %s", (said, name, why) => {
  expect(parseSettingError(`noise\n${said}`, '/c/p.conf.check')).toEqual({ name, why });
});

it('ignores errors that name no setting', () => {
  const said = 'x FATAL:  could not open configuration file "/c/base.conf": No such file';
  expect(parseSettingError(said, '/c/p.conf')).toBeNull();
});

it('a dry run uses English messages when lc_messages is German', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-unfit.'));
  try {
    const postgres = join(folder, 'postgres');
    const [path, dataDir] = [join(folder, 'p.conf.check'), folder];
    writeFileSync(
      postgres,
      `#!/bin/sh
grep -q work_mem ${path} || exit 0
case "$*" in
  *--lc_messages=C*) echo 'x LOG:  invalid value for parameter "work_mem": "lots"' >&2 ;;
  *) echo 'x LOG:  ungültiger Wert für Parameter »work_mem«: »lots«' >&2 ;;
esac
exit 1
`,
    );
    chmodSync(postgres, 0o755);
    const found = await findRejectedSettings(
      { clock, postgres, dataDir, path },
      (left) => (left.has('work_mem') ? '' : "work_mem = 'lots'"),
      new Set(['work_mem']),
    );
    expect([...found.keys()]).toEqual(['work_mem']);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
