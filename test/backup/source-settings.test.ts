/** What a restored copy takes over from its source, and what it must not. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { detachFiles } from '../../src/backup/detach.ts';
import { missingFiles, outwardKeys } from '../../src/backup/restore-checks.ts';
import { RestoreReport } from '../../src/backup/restore-report.ts';
import { restoredDynamic } from '../../src/backup/source-settings.ts';
import { loadConfig } from '../../src/config/load.ts';
import { mayBeSource } from '../../src/postgres/sql/outbound.ts';

function folderWith(files: Record<string, string>): string {
  const folder = mkdtempSync(join(tmpdir(), 'restore-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  return folder;
}

function configWith(postgresql: object = {}) {
  const tree = {
    scope: 'copy',
    name: 'n1',
    etcd3: { hosts: '127.0.0.1:1' },
    restapi: { listen: '127.0.0.1:2', connect_address: '127.0.0.1:2' },
    bootstrap: { dcs: { ttl: 40 } },
    postgresql: {
      listen: '127.0.0.1:3',
      connect_address: '127.0.0.1:3',
      data_dir: '/data',
      authentication: { superuser: { username: 'postgres' }, replication: { username: 'r' } },
      ...postgresql,
    },
  };
  return loadConfig(join(folderWith({ 'n1.yml': JSON.stringify(tree) }), 'n1.yml'), {}).config;
}

it('leaves out the keys that would act on the source, and keeps them as a patch', () => {
  const leftOut = {
    pause: true,
    standby_cluster: { host: 'remote' },
    permanent_slots: { feed: null },
    postgresql: {
      callbacks: { on_start: 'move-address' },
      pre_promote: 'fence',
      recovery_conf: { archive_cleanup_command: 'clean' },
      create_replica_methods: ['wal_g'],
      wal_g: { command: 'fetch' },
      parameters: { Archive_Command: 'push', restore_command: 'get' },
      parameters_primary: { archive_library: 'basic_archive' },
    },
  };
  const { postgresql } = leftOut;
  const parameters = { ...postgresql.parameters, work_mem: '8MB' };
  const source = { ...leftOut, ttl: 20, own: 1, postgresql: { ...postgresql, parameters } };
  const result = restoredDynamic(source, leftOut);
  expect(result.dynamic).toEqual({
    ttl: 20,
    own: 1,
    postgresql: { parameters: { work_mem: '8MB' }, parameters_primary: {} },
  });
  expect(result.leftOut).toEqual(leftOut);
});

it("prefers the source's values to bootstrap.dcs, except where they are left out", () => {
  const tree = (work_mem: string, archive_command: string) => ({
    postgresql: { parameters: { work_mem, archive_command } },
  });
  expect(restoredDynamic(tree('8MB', 'old'), tree('4MB', 'new'))).toMatchObject({
    dynamic: tree('8MB', 'new'),
    overridden: [['postgresql', 'parameters', 'work_mem']],
  });
});

it.each([{}, { 'patroni.dynamic.json': '{"ttl' }])(
  'keeps the settings of a server that no daemon managed, with %j',
  async (files) => {
    const conf = "work_mem = 9MB\narchive_command = 'push secret'\ninclude_dir = 'conf.d'\n";
    const folder = folderWith({ ...files, 'postgresql.conf': conf });
    const report = new RestoreReport();
    expect((await detachFiles(configWith(), folder, report)).dynamic).toMatchObject({ ttl: 40 });
    expect(readFileSync(join(folder, 'postgresql.base.conf.backup'), 'utf8')).toBe(
      'work_mem = 9MB\n',
    );
    expect(report.lines).toEqual([
      expect.stringContaining('comes from bootstrap.dcs'),
      "Left out of postgresql.base.conf: archive_command, include_dir = 'conf.d'.",
    ]);
  },
);

it('names the files without which PostgreSQL would not start', async () => {
  const folder = folderWith({ 'server.crt': '', 'there.so': '' });
  const parameters = { ssl: 'on', shared_preload_libraries: '"$libdir/there", gone' };
  expect(await missingFiles(parameters, folder, folder)).toEqual([
    'PostgreSQL cannot start until server.key (ssl_key_file) exists.',
    'PostgreSQL cannot start until gone (shared_preload_libraries) is installed.',
  ]);
});

it("points out the new member's own scripts", () => {
  expect(outwardKeys(configWith())).toEqual([]);
  expect(outwardKeys(configWith({ callbacks: { on_start: 'move-address' } }))).toEqual([
    expect.stringContaining('postgresql.callbacks'),
  ]);
});

it.each([
  [{ host: 'DB1', dbname: 'other' }, true],
  [{ dbname: 'other' }, true],
  [{ host: 'far,db1', port: '1,5432', dbname: 'other' }, true],
  [{ host: 'far', hostaddr: '127.0.0.1', dbname: 'other' }, true],
  [{ host: 'proxy', port: '6432', dbname: 'app' }, true],
  [{ host: 'far' }, true],
  [{ service: 'any', dbname: 'other' }, true],
  [{ host: 'far', dbname: 'other' }, false],
  [{ host: 'db1', port: '5440', dbname: 'other' }, false],
  [{ host: 'localhost', port: '5433', dbname: 'app' }, false],
])('a foreign server with %j may be the source: %s', (options, expected) => {
  const facts = { sourceHosts: ['db1'], sourcePorts: [5432], databases: ['app'], copyPort: 5433 };
  expect(mayBeSource(options, facts)).toBe(expected);
});
