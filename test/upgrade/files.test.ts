import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { postgresqlInForce } from '../../src/config/bin-dir.ts';
import { readVersions, writeVersions } from '../../src/postgres/exec/versions.ts';
import {
  copyEntries,
  ownFilesIn,
  restoreOwnFiles,
  saveOwnFiles,
  unreadableOwnFile,
} from '../../src/postgres/provision/own-files.ts';
import { disable } from '../../src/replacement/logged-files.ts';
import { carryOverFiles } from '../../src/upgrade/carry-over.ts';
import {
  discardAll,
  moveAside,
  moveIntoPlace,
  takeOverWalDirectory,
} from '../../src/upgrade/directories.ts';
import { initdbOptions, restoreSettings } from '../../src/upgrade/pg-upgrade.ts';
import { needs } from '../support/needs.ts';

const SEGMENT = '000000010000000000000001';
let root: string;
const at = (path: string): string => join(root, path);
let logged: string[];
const log = (_level: string, text: string): void => {
  logged.push(text.replaceAll(`${root}/`, ''));
};
function write(...paths: string[]): void {
  for (const path of paths) {
    mkdirSync(dirname(at(path)), { recursive: true });
    writeFileSync(at(path), path);
  }
}

beforeEach(() => {
  logged = [];
  root = mkdtempSync(join(tmpdir(), 'upgrade-'));
});
afterEach(() => rmSync(root, { recursive: true }));

describe('the directories of an upgrade', () => {
  it('are switched once, however often that is repeated', async () => {
    write('data/PG_VERSION', 'data.upgrade/17/PG_VERSION');
    for (const _round of [1, 2]) {
      await moveAside(at('data'), 15, log);
      await moveIntoPlace(at('data'), 17, 'primary', log);
    }
    expect(readFileSync(at('data/PG_VERSION'), 'utf8')).toBe('data.upgrade/17/PG_VERSION');
    expect(readFileSync(at('data.upgrade/15/PG_VERSION'), 'utf8')).toBe('data/PG_VERSION');
  });

  it('are renamed and deleted with one log line each', async () => {
    write(
      'data/global/pg_control',
      'data.upgrade/17/PG_VERSION',
      `wal/${SEGMENT}`,
      'space/PG_15_1/table',
    );
    mkdirSync(at('data/pg_tblspc'));
    symlinkSync(at('wal'), at('data/pg_wal'));
    symlinkSync(at('space'), at('data/pg_tblspc/1'));
    for (const _round of [1, 2]) {
      await moveAside(at('data'), 15, log);
      await disable(at('data.upgrade/15'), log);
      await moveIntoPlace(at('data'), 17, 'primary', log);
    }
    for (const _round of [1, 2]) await discardAll(at('data'), null, log);
    expect(logged).toEqual([
      'renamed data to data.upgrade/15',
      'renamed data.upgrade/15/global/pg_control to data.upgrade/15/global/pg_control.old',
      'renamed data.upgrade/17 to data',
      'deleting the WAL in wal',
      'deleting space/PG_15_1',
      'deleting data.upgrade/15',
      'deleted the empty directory data.upgrade',
    ]);
  });

  it('never overwrite a data directory', async () => {
    write('data/PG_VERSION', 'data.upgrade/17/PG_VERSION');
    await expect(moveIntoPlace(at('data'), 17, 'primary', log)).rejects.toThrow(/ENOTEMPTY/);
  });

  it("lose neither the new cluster's WAL nor its tablespace when the old one is deleted", async () => {
    write(
      `wal/${SEGMENT}`,
      'wal/notes',
      'space/PG_15_1/table',
      'space/PG_17_2/table',
      `data.upgrade/17/pg_wal/${SEGMENT}`,
    );
    mkdirSync(at('data.upgrade/15/pg_tblspc'), { recursive: true });
    symlinkSync(at('wal'), at('data.upgrade/15/pg_wal'));
    symlinkSync(at('space'), at('data.upgrade/15/pg_tblspc/1'));
    for (const _round of [1, 2])
      await takeOverWalDirectory(at('data.upgrade/15'), at('data.upgrade/17'), at('wal'), log);
    await discardAll(at('data'), 17, log);
    expect(readlinkSync(at('data.upgrade/17/pg_wal'))).toBe(at('wal'));
    expect(readFileSync(at(`wal/${SEGMENT}`), 'utf8')).toBe(`data.upgrade/17/pg_wal/${SEGMENT}`);
    expect([
      readdirSync(at('space')),
      readdirSync(at('data.upgrade')),
      existsSync(at('wal/notes')),
    ]).toEqual([['PG_17_2'], ['17'], true]);
  });

  it("give a clone the member's files, which it does not share with the kept data", async () => {
    write('kept/conf.d/a.conf', 'kept/server.key', 'kept/locked', 'kept/pg_xact/0000');
    write('clone/conf.d/primary.conf', 'clone/server.key');
    const names = [...(await ownFilesIn(at('kept'))), 'vanished'];
    const warnings: string[] = [];
    await saveOwnFiles(at('data'), at('kept'), names, (_level, text) => warnings.push(text));
    await restoreOwnFiles(at('data'), at('clone'));
    writeFileSync(at('clone/conf.d/a.conf'), 'edited');
    expect(readdirSync(at('clone'), { recursive: true }).sort()).toEqual([
      'conf.d',
      'conf.d/a.conf',
      'locked',
      'server.key',
    ]);
    expect(
      ['clone/server.key', 'kept/conf.d/a.conf'].map((path) => readFileSync(at(path), 'utf8')),
    ).toEqual(['kept/server.key', 'kept/conf.d/a.conf']);
    expect(warnings).toEqual([expect.stringContaining("this member's vanished")]);
  });

  it(
    "name an unreadable file, and make root's files private",
    needs(process.getuid?.() !== 0, 'an unprivileged user'),
    async () => {
      write('data/tls/server.key');
      expect(await unreadableOwnFile(at('data'))).toBeNull();
      chmodSync(at('data/tls/server.key'), 0);
      expect(await unreadableOwnFile(at('data'))).toBe(at('data/tls/server.key'));
      await copyEntries('/etc', at('data'), ['passwd']);
      expect(statSync(at('data/passwd')).mode & 0o777).toBe(0o600);
    },
  );

  it("carry over the operator's files and none of the old server's", async () => {
    write(
      'old/pg_hba.conf',
      'old/conf.d/a.conf',
      'old/base/1',
      'old/PG_VERSION',
      'old/standby.signal',
      'old/postmaster.opts',
    );
    write('new/pg_hba.conf', 'new/postgresql.conf', 'new/base/2', 'new/PG_VERSION');
    await carryOverFiles(at('old'), at('new'), log);
    expect(readdirSync(at('new'), { recursive: true }).sort()).toEqual([
      'PG_VERSION',
      'base',
      'base/2',
      'conf.d',
      'conf.d/a.conf',
      'pg_hba.conf',
    ]);
    expect(
      ['pg_hba.conf', 'PG_VERSION'].map((name) => readFileSync(at(`new/${name}`), 'utf8')),
    ).toEqual(['old/pg_hba.conf', 'new/PG_VERSION']);
  });
});

describe('the record of versions', () => {
  it('overrides a bin_dir from before the upgrade, but not a later one', async () => {
    mkdirSync(at('data.tenure'));
    await writeVersions(at('data.tenure'), {
      current: 17,
      binDirs: { 15: '/15', 17: '/17' },
      formerSystems: [],
    });
    const binDirOf = (bin_dir?: string) =>
      postgresqlInForce({ postgresql: { data_dir: at('data'), bin_dir } });
    expect([undefined, '/15/', '/own'].map(binDirOf)).toMatchObject([
      { bin_dir: '/17' },
      { bin_dir: '/17' },
      { bin_dir: '/own' },
    ]);
  });

  it('is never read as absent when it is damaged', () => {
    write('state/versions.json');
    expect(() => readVersions(at('state'))).toThrow(/cannot read .*versions\.json/);
  });
});

it('turns off the checksums that PostgreSQL 18 would add, and keeps an ICU locale', () => {
  const template = { datcollate: 'C', datctype: 'C', datlocprovider: 'i', daticulocale: 'de-DE' };
  const old = { dataChecksums: false, walSegmentSize: 16 * 1024 ** 2, mode: 0o640 };
  expect(initdbOptions({ owner: 'dba', encoding: 'UTF8', template }, old, 18).join(' ')).toBe(
    '--username=dba --encoding=UTF8 --lc-collate=C --lc-ctype=C --locale-provider=icu --icu-locale=de-DE --wal-segsize=16 --no-data-checksums --allow-group-access',
  );
});

it.each([
  [17, 18, '64'],
  [18, 19, '128'],
  [19, 20, '64'],
])('restores the schema of %i on %i with max_locks_per_transaction = %s', (from, to, locks) => {
  const inventory = { restoreSettings: { max_locks_per_transaction: '64' } };
  expect(restoreSettings(inventory, from, to)).toEqual({ max_locks_per_transaction: locks });
});
