/** The choice among installed versions of PostgreSQL, whose programs here only print a version. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { findPostgres, wantedVersion } from '../../../src/ctl/machines/setup/postgres-version.ts';
import { packagedBinDirs } from '../../../src/postgres/exec/tools.ts';

const folder = realpathSync(mkdtempSync(join(tmpdir(), 'versions-')));
afterAll(() => rmSync(folder, { recursive: true }));

function install(versions: readonly string[]): string[] {
  const usr = mkdtempSync(join(folder, 'usr-'));
  for (const version of versions) {
    const bin = join(usr, `lib/postgresql/${Number.parseInt(version, 10)}/bin`);
    mkdirSync(bin, { recursive: true });
    for (const name of 'postgres initdb pg_controldata pg_waldump pg_basebackup pg_rewind'.split(
      ' ',
    ))
      writeFileSync(join(bin, name), `#!/bin/sh\necho '${name} (PostgreSQL) ${version}'`, {
        mode: 0o755,
      });
  }
  return packagedBinDirs(null, usr).map((bin) => join(bin, 'postgres'));
}

it.each([
  [['18.6', '19rc1'], null, 19, true],
  [['17.2', '18.6', '99devel'], null, 18, true],
  [['18.6', '19rc1'], 18, 18, false],
  [['17.2'], null, 17, false],
])('with %j installed and %s wanted, takes %i', async (installed, wanted, taken, tells) => {
  expect(await findPostgres(wanted, install(installed))).toEqual({
    binDir: expect.stringContaining(`/${taken}/bin`),
    notice: tells ? expect.stringContaining(`Using PostgreSQL ${taken}`) : undefined,
    problems: [],
  });
});

it.each([
  [['12.1', '99devel'], null, /PostgreSQL 99 and \S+ is PostgreSQL 12, but 13 to \d+ is needed/],
  [['18.6'], 17, /is PostgreSQL 18, but 17 is needed/],
  [[], 17, /PostgreSQL 17 is not installed: .*17/],
])('with %j installed and %s wanted, refuses', async (installed, wanted, why) => {
  expect(await findPostgres(wanted, install(installed))).toEqual({
    problems: [expect.stringMatching(why)],
  });
});

it.each(['12', '99', '18.6', 'latest', ''])('refuses --postgres-version %j', (option) => {
  expect(() => wantedVersion(option, null)).toThrow(/--postgres-version.*from 13 to/);
});

it('restores a backup only with its own version', () => {
  expect([wantedVersion(undefined, 17), wantedVersion('17', 17)]).toEqual([17, 17]);
  expect(() => wantedVersion('18', 17)).toThrow('the backup is of PostgreSQL 17');
});
