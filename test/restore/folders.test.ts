import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { withTrueParent } from '../../src/backup/restored-history.ts';
import { allowsClone } from '../../src/restore/checks.ts';
import { Folders } from '../../src/restore/folders.ts';
import type { Work } from '../../src/restore/record.ts';

const crash = vi.hoisted(() => ({ afterRenames: Number.POSITIVE_INFINITY }));
vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof import('node:fs/promises')>();
  const rename: typeof real.rename = async (from, to) => {
    await real.rename(from, to);
    if (--crash.afterRenames === 0) throw new Error('power cut');
  };
  return { ...real, rename };
});

const FILES = [
  'pg_wal/00000002.history',
  'pg_wal/archive_status/x',
  'pg_tblspc/7/PG_15_1/t',
  'base/t',
];
const contents = (folder: string) => [
  ...new Set(FILES.map((file) => readFileSync(join(folder, file), 'utf8'))),
];

/** The WAL directory's parent is not writable, as with a mount point. */
function member() {
  const root = mkdtempSync(join(tmpdir(), 'folders-'));
  const layout = { pg_wal: join(root, 'mnt/wal'), 'pg_tblspc/7': join(root, 'space') };
  for (const path of [layout.pg_wal, join(root, 'space/PG_17_1')])
    mkdirSync(path, { recursive: true });
  chmodSync(join(root, 'mnt'), 0o500);
  onTestFinished(() => {
    chmodSync(join(root, 'mnt'), 0o700);
    rmSync(root, { recursive: true });
  });
  const log: string[] = [];
  const folders = new Folders(join(root, 'data'), (_level, text) => log.push(text));
  const fill = (text: string): void => {
    mkdirSync(join(folders.dataDir, 'pg_tblspc'), { recursive: true });
    for (const [link, location] of Object.entries(layout))
      symlinkSync(location, join(folders.dataDir, link));
    for (const file of [...FILES, 'global/pg_control', 'PG_VERSION']) {
      mkdirSync(dirname(join(folders.dataDir, file)), { recursive: true });
      writeFileSync(join(folders.dataDir, file), file === 'PG_VERSION' ? '15\n' : text);
    }
  };
  return { root, layout, folders, fill, log };
}

describe('the folders of a restore in place', () => {
  it('keep both histories whole through a crash after each rename', async () => {
    let renames = 0;
    do {
      const { layout, folders, fill } = member();
      crash.afterRenames = Number.POSITIVE_INFINITY;
      fill('new');
      await folders.moveAside('new', layout);
      fill('old');
      crash.afterRenames = ++renames;
      const leave = () => folders.moveAside('old', layout);
      const install = async () => existsSync(folders.path('new')) && folders.moveIntoPlace('new');
      await leave().catch(leave);
      await install().catch(install);
      expect([contents(folders.dataDir), contents(folders.path('old'))]).toEqual([
        ['new'],
        ['old'],
      ]);
      for (const [link, location] of Object.entries(layout))
        expect(readlinkSync(join(folders.dataDir, link))).toBe(location);
      expect(readdirSync(join(folders.dataDir, 'global'))).toEqual(['pg_control']);
      expect(readdirSync(join(folders.path('old'), 'global'))).toEqual(['pg_control.old']);
      for (const aside of [join(layout.pg_wal, '.restore'), `${layout['pg_tblspc/7']}.restore`])
        expect(readdirSync(aside)).toEqual(['old']);
    } while (crash.afterRenames <= 0);
    expect(renames).toBe(15);
    crash.afterRenames = Number.POSITIVE_INFINITY;
  });

  it('are deleted with a log line, and without the files of the live server or of another version', async () => {
    const { root, layout, folders, fill, log } = member();
    fill('old');
    await folders.moveAside('old', layout);
    expect(await allowsClone({ folders } as Work, 'old')).toBe(false);
    fill('new');
    await folders.discard('old');
    expect(contents(folders.dataDir)).toEqual(['new']);
    expect(readdirSync(root)).toEqual(['data', 'mnt', 'space']);
    expect(readdirSync(join(root, 'space'))).toEqual(['PG_15_1', 'PG_17_1']);
    expect(log).toContainEqual(expect.stringMatching(/^renamed .*pg_control to .*pg_control.old$/));
    expect(log.filter((line) => line.startsWith('deleting'))).toEqual(
      ['mnt/wal/', 'space', 'data'].map((path) => `deleting ${root}/${path}.restore/old`),
    );
  });
});

it.each([
  [
    900,
    [
      [1, 100],
      [4, 500],
      [5, 900],
    ],
  ],
  [
    500,
    [
      [1, 100],
      [4, 500],
    ],
  ],
  [50, [[1, 50]]],
])('a recovery that stopped at %d has the parent that it stopped on', (fork, expected) => {
  const entries = (rows: number[][]) =>
    rows.map(([timeline = 0, switchLsn = 0]) => ({ timeline, switchLsn, reason: '' }));
  expect(
    withTrueParent(
      entries([
        [1, 100],
        [4, 500],
        [5, fork],
      ]),
    ),
  ).toEqual(entries(expected));
});
