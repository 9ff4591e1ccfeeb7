/** Permissions and locations of the generated configuration files. */
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import type { RecoverySection } from '../../../src/postgres/conf/conffile.ts';
import {
  awaitedTarget,
  keepOriginal,
  makeServerFolders,
  withFilePlaces,
  writeFiles,
  writeStandbySignal,
} from '../../../src/postgres/conf/files.ts';
import { placesOf } from '../../../src/postgres/options.ts';

const folders: string[] = [];
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

async function modesAfterWriting(
  configured: 'elsewhere' | 'in the data directory',
  recovery: RecoverySection | null = null,
) {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-files-'));
  folders.push(folder);
  const dataDir = join(folder, 'data');
  const configDir = configured === 'elsewhere' ? join(folder, 'etc') : dataDir;
  for (const path of new Set([dataDir, configDir])) mkdirSync(path, { mode: 0o700 });
  const places = placesOf({ dataDir, configDir } as Parameters<typeof placesOf>[0]);
  for (const [path, mode] of [
    [places.conf, 0o644],
    [places.hba, 0o640],
  ] as const) {
    writeFileSync(path, "port = '5432'\n");
    chmodSync(path, mode);
  }
  await keepOriginal(places);
  const modes = [];
  for (const port of ['5433', '5434']) {
    await writeFiles(places, {
      conf: {
        defaults: {},
        parameters: { archive_command: port },
        controlled: { commandLine: [], file: {}, warnings: [] },
        recovery,
      },
      pgHba: [`local all all peer # ${port}`],
      pgIdent: [],
      durable: true,
    });
    const paths = [places.conf, places.hba, places.ident];
    modes.push(paths.map((path) => (statSync(path).mode & 0o777).toString(8)));
  }
  return modes;
}

it("keeps the modes of files in Debian's folder, where psql looks for the port as any user", async () => {
  const modes = ['644', '640', '600'];
  expect(await modesAfterWriting('elsewhere')).toEqual([modes, modes]);
});

it("gives files in the data directory that directory's mode", async () => {
  const modes = ['600', '600', '600'];
  expect(await modesAfterWriting('in the data directory')).toEqual([modes, modes]);
});

it('keeps a postgresql.conf with a password private', async () => {
  const primaryConninfo = 'host=n2 sslkey=/k sslpassword=secret';
  const modes = await modesAfterWriting('elsewhere', { primaryConninfo, slotName: null, more: {} });
  expect(modes.map(([conf]) => conf)).toEqual(['600', '600']);
});

function nowhere() {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-files-'));
  folders.push(folder);
  const dataDir = join(folder, 'data');
  const configDir = join(folder, 'etc');
  return placesOf({ dataDir, configDir } as Parameters<typeof placesOf>[0]);
}

it('resolves hba_file and ident_file against the configuration directory, as Patroni does', () => {
  const places = nowhere();
  const placed = (parameters: Record<string, string>) => withFilePlaces(parameters, places);
  const own = join(places.configDir, 'own.conf');
  expect(placed({ hba_file: 'own.conf', work_mem: '1MB' })).toEqual({
    hba_file: own,
    work_mem: '1MB',
  });
  expect(placed({ hba_file: '/x/hba', ident_file: own })).toEqual({
    hba_file: '/x/hba',
    ident_file: own,
  });
  // The daemon writes the default file even if a setting names it.
  expect(placed({ hba_file: places.hba, ident_file: 'pg_ident.conf' })).toEqual({});
});

it('makes the folders that a server needs, which /tmp and /run lose', async () => {
  const places = nowhere();
  mkdirSync(places.configDir);
  const run = join(places.configDir, 'run');
  const sockets = `${run}/a, ../b, @abstract, /proc/none`;
  await makeServerFolders({ unix_socket_directories: sockets }, places);
  for (const path of [join(run, 'a'), join(places.dataDir, '..', 'b')])
    expect(existsSync(path)).toBe(true);
  expect(readdirSync(join(places.dataDir, '..')).sort()).toEqual(['b', 'etc']);
});

it("creates Debian's statistics directory, which stopping Patroni's unit removes", async () => {
  const places = nowhere();
  mkdirSync(places.configDir);
  const stats = join(places.configDir, '14-main.pg_stat_tmp');
  writeFileSync(places.baseConf, `stats_temp_directory = '${stats}'\n`);
  await makeServerFolders({}, places);
  expect(existsSync(stats)).toBe(true);
});

it('a recovery target is pending only if both recovery.signal and a target exist', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'tenure-files-'));
  folders.push(dataDir);
  const places = placesOf({ dataDir } as Parameters<typeof placesOf>[0]);
  const auto = join(dataDir, 'postgresql.auto.conf');
  writeFileSync(places.conf, "recovery_target_time = ''\nrecovery_target_timeline = 'latest'\n");
  writeFileSync(auto, "recovery_target_time = '2026-07-01'\n");
  expect(await awaitedTarget(places), 'it was reached long ago').toBeNull();
  writeFileSync(places.recoverySignal, '');
  expect(await awaitedTarget(places)).toBe("recovery_target_time = '2026-07-01'");
  writeFileSync(auto, "restore_command = 'cp /archive/%f %p'\n");
  expect(await awaitedTarget(places), 'all of the archive is wanted').toBeNull();
});

it('writes standby.signal only beside data, so that fencing leaves an empty directory ready for a clone', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'tenure-files-'));
  folders.push(dataDir);
  const places = placesOf({ dataDir } as Parameters<typeof placesOf>[0]);
  await writeStandbySignal(places);
  expect(readdirSync(dataDir)).toEqual([]);
  writeFileSync(join(dataDir, 'PG_VERSION'), '17\n');
  await writeStandbySignal(places);
  expect(readdirSync(dataDir)).toContain('standby.signal');
});
