/** The remedies that need two standbys, a pooler or other programs, on daemons with hand-written files. */
import { execFileSync } from 'node:child_process';
import { cpSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { Ctl, rolesIn } from '../ctl/maintenance/site.ts';
import { NEW, OLD, startUpgradable, succeeds, UPGRADE } from '../ctl/maintenance/upgrade/site.ts';
import { WalArchive } from '../support/lab/archive.ts';
import { ACCOUNTS, binDir, type Cluster, Lab, type Node } from '../support/lab/index.ts';
import { TENURE } from '../support/lab/node.ts';
import { POOLER_ADMIN } from '../support/lab/pgbouncer.ts';
import { needs } from '../support/needs.ts';
import { doctorOn } from './doctor-on.ts';
import { type Repair, repairs as repairsBy } from './repairs.ts';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

const POSTGRES = readFileSync(join(binDir(), 'postgres'));

let lab: Lab;
let cluster: Cluster;
let primary: Node;
let standby: Node;

const repairs = (id: string, repair: Repair) => repairsBy(() => doctorOn(primary), id, repair);
const ctl = (...args: string[]) => succeeds(lab, primary, ...args);
const restart = () => ctl('restart', cluster.scope, standby.name, '--force');

/** Each member has its own programs, and a library that they load first. */
const installed = ({ name }: Node, ...path: string[]) => join(lab.path('usr', name), ...path);

/** Replaces a file as a package manager does. */
function install(node: Node, file: string, write: (path: string) => void): void {
  write(installed(node, 'new'));
  renameSync(installed(node, 'new'), installed(node, file));
}

function installPostgres(program: Buffer = POSTGRES): void {
  install(standby, 'bin/postgres', (path) => writeFileSync(path, program, { mode: 0o755 }));
}

function installLibrary(node: Node, input = ''): void {
  install(node, 'first.so', (path) =>
    execFileSync('gcc', ['-shared', '-fPIC', '-xc', '-o', path, '-'], { input }),
  );
}

function reconfigure(changes: Record<string, unknown>): void {
  standby.configure(changes);
  standby.daemon?.signal('SIGHUP');
}

beforeAll(async () => {
  lab = Lab.open();
  const dcs = { postgresql: { parameters: new WalArchive(lab).parameters } };
  cluster = await startUpgradable(lab, { dcs }, (node) => {
    // The programs look for their libraries beside their own directory.
    for (const name of ['lib', 'share'])
      symlinkSync(join(binDir(), '..', name), installed(node, name));
    cpSync(binDir(), installed(node, 'bin'), { recursive: true });
    installLibrary(node);
    node.useDaemon(['env', `LD_PRELOAD=${installed(node, 'first.so')}`, ...TENURE]);
    node.configure({ postgresql: { bin_dir: installed(node, 'bin'), pg_hba: undefined } });
  });
});
beforeEach(async () => {
  [primary, standby] = await rolesIn(cluster);
});
afterAll(() => lab?.close());

const loginOf = (user: { username: string; password: string }) => [
  `postgresql://${user.username}:${user.password}@127.0.0.1:${cluster.pgbouncer.port}/pgbouncer`,
];

it.each([
  ['poolers.not-configured', undefined],
  ['poolers.unreachable', { ...POOLER_ADMIN, password: 'wrong' }],
  ['poolers.not-admin', ACCOUNTS.superuser],
])('%s', async (id, user) => {
  await cluster.pgbouncer.admin(`SET stats_users = '${ACCOUNTS.superuser.username}'`);
  await repairs(id, {
    cause: () => reconfigure({ tenure: { poolers: user && loginOf(user) } }),
    edit: () => standby.configure({ tenure: { poolers: loginOf(POOLER_ADMIN) } }),
  });
});

it('hba.fast-forward-rejected', async () => {
  const file = join(standby.dataDir, 'pg_hba.conf');
  await repairs('hba.fast-forward-rejected', {
    cause: async () => {
      reconfigure({ tags: { nofailover: true } });
      writeFileSync(file, `host replication all all reject\n${readFileSync(file)}`);
      await standby.query('SELECT pg_reload_conf()');
    },
  }).finally(() => reconfigure({ tags: { nofailover: undefined } }));
});

it('archive.not-configured', async () => {
  const archiving = (archive_mode?: string) => ({ postgresql: { parameters: { archive_mode } } });
  await repairs('archive.not-configured', {
    cause: async () => {
      await standby.stop();
      standby.configure(archiving('off'));
      await standby.start();
    },
    edit: () => standby.configure(archiving()),
  });
});

it('settings.outdated-binaries', () =>
  repairs('settings.outdated-binaries', { cause: () => installPostgres() }));

it('failover.unfinished-maintenance', () =>
  repairs('failover.unfinished-maintenance', {
    cause: async () => {
      installPostgres();
      const args = ['restart', '--rolling', '--pending', '--force'];
      await (await Ctl.start(lab, primary, args)).killAt(/^Draining/m);
    },
  }));

it('settings.version-differs', async () => {
  const [row] = await standby.query('SHOW server_version_num');
  // The setting's default, minimum and maximum.
  const limits = (version: number) => Buffer.from(new Int32Array(3).fill(version).buffer);
  const version = Number(row?.server_version_num);
  const older = Buffer.from(POSTGRES);
  limits(version - 1).copy(older, POSTGRES.indexOf(limits(version)));
  await repairs('settings.version-differs', {
    cause: async () => {
      installPostgres(older);
      await restart();
    },
    edit: () => installPostgres(),
  });
});

it('collation.library-differs', async () => {
  const [symbol] = /ucol_getVersion\w*/.exec(POSTGRES.toString('latin1')) ?? [];
  await repairs('collation.library-differs', {
    cause: async () => {
      installLibrary(
        standby,
        `void ${symbol}(void *c, char *v) { v[0] = v[1] = v[2] = v[3] = 1; }`,
      );
      await restart();
    },
    edit: () => installLibrary(standby),
  });
});

it('failover.check-refused', async () => {
  await primary.query('CREATE DATABASE app');
  const [row] = await primary.query("SELECT oid FROM pg_database WHERE datname = 'app'");
  const map = join(standby.dataDir, 'base', String(row?.oid), 'pg_filenode.map');
  await repairs('failover.check-refused', {
    cause: async () => {
      await vi.waitFor(() => rmSync(map), 90_000);
      // A database is read again after new WAL.
      await primary.query('CREATE TABLE written ()');
    },
  });
  await expect.poll(() => readFileSync(map).length, { timeout: 90_000 }).toBeGreaterThan(0);
});

it(
  'failover.upgrade-open',
  needs(NEW > OLD, 'a newer PostgreSQL in TENURE_LAB_NEWER_BIN_DIR'),
  () => repairs('failover.upgrade-open', { cause: () => ctl(...UPGRADE) }),
);
