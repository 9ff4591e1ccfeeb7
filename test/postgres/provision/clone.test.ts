/** What a clone or bootstrap may change before it has a replacement. Shell scripts stand in for the programs. */
import {
  chmodSync,
  copyFileSync,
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
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { CustomMethod } from '../../../src/postgres/options.ts';
import { Upstreams } from '../../../src/postgres/sql/upstream-pool.ts';
import { CONTROL } from '../control.ts';
import { type Node, never, noProgress, PostgresLab, settings } from '../lab.ts';

const mounts = vi.hoisted(() => ({ below: null as string | null }));
vi.mock('../../../src/postgres/provision/mounts.ts', () => ({
  isMountPoint: async () => false,
  mountBelow: async () => mounts.below,
  onOneMount: async () => true,
  renameRefusal: async () => null,
}));

const SEGMENT = '000000010000000000000007';
const FROM = { name: 'n1', host: '127.0.0.1', port: 1 };

let folder: string;
let lab: PostgresLab;
let node: Node;
/** pg_wal of another server on this machine. */
let foreign: string;

beforeEach(async () => {
  vi.spyOn(Upstreams.prototype, 'ask').mockResolvedValue({
    name: 'n1',
    systemIdentifier: '7',
    timeline: 1,
    lsn: 1,
    history: [],
    inRecovery: false,
  });
  folder = mkdtempSync(join(tmpdir(), 'tenure-clone.'));
  foreign = join(folder, 'wal-of-n1');
  mkdirSync(foreign);
  writeFileSync(join(foreign, SEGMENT), '');
  program('pg_basebackup', 'exit 1');
  lab = new PostgresLab();
  node = await lab.node('n2', { binDir: folder });
});
afterEach(async () => {
  vi.restoreAllMocks();
  mounts.below = null;
  await lab.close();
  rmSync(folder, { recursive: true, force: true });
});

function program(name: string, script: string, keepData = false): CustomMethod {
  const command = join(folder, name);
  writeFileSync(command, `#!/bin/sh\n${script}\n`);
  chmodSync(command, 0o755);
  return { name, command, options: {}, noParameters: true, keepData };
}

async function clone(...replicaMethods: ('basebackup' | CustomMethod)[]): Promise<string> {
  const making = { replicaMethods, basebackup: [], rewind: [] };
  await node.postgres.configure(settings({ replicaCreation: making }));
  return await node.postgres.clone(FROM, noProgress, never).then(
    () => 'done',
    (error: Error) => error.message,
  );
}

test.each(['basebackup', 'another program', 'one that goes on with what is there'])(
  "%s does not follow another server's links that a failed method copied",
  async (next) => {
    const copies = program('copies', `ln -s ${foreign} ${node.dataDir}/pg_wal; exit 1`);
    const fails = program('fails', 'exit 1', next.startsWith('one'));
    const said = await clone(copies, ...(next === 'basebackup' ? [] : [fails]), 'basebackup');
    expect(said).toContain('pg_basebackup');
    expect(node.said.join('\n')).toContain('trying the next method: copies');
    expect(existsSync(join(node.dataDir, 'pg_wal'))).toBe(false);
    expect(readdirSync(foreign)).toEqual([SEGMENT]);
  },
);

test('the data that a keep_data method uses stays until there is a copy (S7)', async () => {
  mkdirSync(node.dataDir);
  writeFileSync(join(node.dataDir, 'PG_VERSION'), '15');
  const said = await clone(program('delta', 'exit 1', true), 'basebackup', 'basebackup');
  expect(said).toContain('pg_basebackup');
  expect(readdirSync(node.dataDir)).toEqual(['PG_VERSION']);
});

/** A stopped copy of the leader's cluster whose clone cannot be made beside it. */
function copyWithLinkedWal(controlData: string): void {
  mkdirSync(join(node.dataDir, 'global'), { recursive: true });
  writeFileSync(join(node.dataDir, 'PG_VERSION'), '15');
  writeFileSync(join(node.dataDir, 'global', 'pg_control'), '');
  symlinkSync(foreign, join(node.dataDir, 'pg_wal'));
  program('pg_controldata', controlData);
}
const SAME_SYSTEM = `cat <<'END'\n${CONTROL.replace(/(system identifier: +)\d+/, '$17')}\nEND`;
const hasCopy = (): boolean => existsSync(join(node.dataDir, 'global', 'pg_control'));
const reinitialize = () => node.postgres.clone(FROM, noProgress, never, true, 'discard');

test("no method deletes or overwrites the copy before this member's turn, except in a reinit", async () => {
  copyWithLinkedWal(SAME_SYSTEM);
  node.postgres.awaitTurn = () => Promise.reject(new Error('n0 is cloned first'));
  const overwrites = program('delta', `rm -r ${node.dataDir}/global`, true);
  for (const method of ['basebackup', program('own', 'exit 1'), overwrites] as const) {
    expect(await clone(method)).toContain('n0 is cloned first');
    expect([hasCopy(), readdirSync(foreign)]).toEqual([true, [SEGMENT]]);
  }
  await expect(reinitialize()).rejects.toThrow('pg_basebackup');
  expect(hasCopy()).toBe(false);
  expect(await clone('basebackup'), 'nothing is left to protect').toContain('pg_basebackup');
});

test('the copy stays if the source is lost while this member waits for its turn', async () => {
  copyWithLinkedWal(SAME_SYSTEM);
  node.postgres.awaitTurn = async () => {
    vi.spyOn(Upstreams.prototype, 'ask').mockRejectedValue(new Error('n1 is gone'));
  };
  expect(await clone('basebackup')).toContain('n1 is gone');
  expect(hasCopy()).toBe(true);
});

test('only a reinit replaces a directory whose pg_control cannot be read', async () => {
  copyWithLinkedWal('exit 1');
  expect(await clone('basebackup')).toMatch(/pg_control cannot be read.*tenurectl reinit/s);
  expect(hasCopy()).toBe(true);
  await expect(reinitialize()).rejects.toThrow('pg_basebackup');
  expect(hasCopy()).toBe(false);
});

test('nothing is changed if the WAL directory holds other files', async () => {
  mkdirSync(node.dataDir);
  writeFileSync(join(node.dataDir, 'PG_VERSION'), '15');
  symlinkSync(foreign, join(node.dataDir, 'pg_wal'));
  mkdirSync(join(foreign, 'archive'));
  const replicaMethods = ['basebackup' as const];
  const making = { replicaMethods, basebackup: [{ waldir: foreign }], rewind: [] };
  await node.postgres.configure(settings({ replicaCreation: making }));
  const cloning = node.postgres.clone(FROM, noProgress, never);
  await expect(cloning).rejects.toThrow(`clone: ${foreign}/archive is not a WAL file`);
  expect(readdirSync(node.dataDir)).toEqual(['PG_VERSION', 'pg_wal']);
  expect(readdirSync(foreign)).toEqual([SEGMENT, 'archive']);
});

/** Runs a failing bootstrap with this method and returns its error. */
async function bootstrap(method: CustomMethod): Promise<string> {
  const bootstrapMethod = { program: method, recoveryConf: null, keepRecoveryConf: false };
  const maker = lab.restarted({ ...node, options: { ...node.options, bootstrapMethod } });
  return await maker.postgres.bootstrap(noProgress, never).then(
    () => 'done',
    (error: Error) => error.message,
  );
}

test('a clone does not follow the links of a bootstrap method that was killed with its daemon', async () => {
  const marker = join(`${node.dataDir}.tenure`, 'work.json');
  const copies = program('copies', `cp ${marker} ${folder}/marker; exit 1`);
  expect(await bootstrap(copies)).toContain('copies');
  // Restore the marker as it was during the bootstrap.
  copyFileSync(join(folder, 'marker'), marker);
  mkdirSync(node.dataDir, { recursive: true });
  symlinkSync(foreign, join(node.dataDir, 'pg_wal'));
  expect(await clone('basebackup')).toContain('pg_basebackup');
  expect(readdirSync(foreign)).toEqual([SEGMENT]);
});

test('runs no other method when pg_basebackup is requested', async () => {
  const making = { replicaMethods: [program('own', 'exit 1')], basebackup: [], rewind: [] };
  await node.postgres.configure(settings({ replicaCreation: making }));
  const cloned = node.postgres.clone(FROM, noProgress, never, true);
  await expect(cloned).rejects.toThrow('pg_basebackup');
});

test('where something is mounted into the data directory nothing is touched', async () => {
  mkdirSync(join(node.dataDir, 'pg_wal'), { recursive: true });
  writeFileSync(join(node.dataDir, 'pg_wal', SEGMENT), '');
  mounts.below = join(node.dataDir, 'pg_wal');
  const own = program('own', 'exit 1');
  expect(await clone(own, 'basebackup')).toContain(`${mounts.below} is a mount point inside`);
  expect(node.said.join('\n')).toContain('trying the next method: clone: ');
  expect(readdirSync(mounts.below)).toEqual([SEGMENT]);
  expect((await node.postgres.observe({ searchWalEnd: false })).interrupted).toBeNull();
  // A keep_data method uses the existing files.
  expect(await clone(program('delta', 'exit 1', true))).toContain('delta');
});

test('a tablespace’s folder in which another version has data too is not emptied (S7)', async () => {
  const space = join(folder, 'space');
  for (const name of ['PG_14_202107181', 'PG_15_202209061'])
    mkdirSync(join(space, name), { recursive: true });
  mkdirSync(join(node.dataDir, 'pg_tblspc'), { recursive: true });
  writeFileSync(join(node.dataDir, 'PG_VERSION'), '15\n');
  symlinkSync(space, join(node.dataDir, 'pg_tblspc', '16385'));
  expect(await clone('basebackup')).toContain(
    `${join(space, 'PG_14_202107181')} belongs to another`,
  );
  expect(await clone(program('own', 'exit 1'))).toContain('another version');
  expect(readdirSync(space)).toHaveLength(2);
  expect(readdirSync(node.dataDir)).toContain('PG_VERSION');
  rmSync(join(space, 'PG_14_202107181'), { recursive: true });
  expect(await clone('basebackup')).toContain('pg_basebackup');
  expect(readdirSync(space)).toEqual([]);
});

test('a bootstrap accepts an empty lost+found, but not one with files', async () => {
  const found = join(node.dataDir, 'lost+found');
  mkdirSync(found, { recursive: true });
  const wantsItEmpty = program('wants', `test -z "$(ls -A ${node.dataDir})" && exit 3`);
  expect(await bootstrap(wantsItEmpty)).toContain('exit code 3');
  mkdirSync(found, { recursive: true });
  writeFileSync(join(found, '#12'), '');
  expect(await bootstrap(wantsItEmpty)).toContain(found);
  expect(readdirSync(found)).toEqual(['#12']);
});

test('a disk without room for two copies is not filled to find that out', async () => {
  const [asked, total] = [join(folder, 'asked'), 2 ** 50];
  const copies = `echo "$1" >> ${asked}; [ "$1" = --pgdata=${node.dataDir} ] && exit 3`;
  program('pg_basebackup', `${copies}\necho "  7/${total} kB (0%), 0/1 tablespace" >&2\nsleep 60`);
  expect(await clone('basebackup')).toContain('exit code 3');
  expect(node.said.join('\n')).toContain(
    'not enough free space for a copy beside the data directory',
  );
  const places = readFileSync(asked, 'utf8').trim().split('\n');
  expect(places.map((place) => place.includes('/clone.'))).toEqual([true, false, false]);
});

test('reports when a complete copy is being synced', async () => {
  const said = 'pg_basebackup: syncing data to disk ...';
  program('pg_basebackup', `case "$*" in *--verbose*) echo '${said}' >&2;; esac; exit 1`);
  const phases: string[] = [];
  const cloned = node.postgres.clone(FROM, (phase) => phases.push(phase), never);
  await expect(cloned).rejects.toThrow('pg_basebackup');
  expect(phases).toContain('syncing the copy');
});

test('a data directory behind a link stays there when a bootstrap has failed', async () => {
  const disk = join(folder, 'disk');
  mkdirSync(disk);
  symlinkSync(disk, node.dataDir);
  for (const attempt of ['first', 'second']) {
    const fills = program('fills', `echo ${attempt} > ${node.dataDir}/attempt; exit 1`);
    expect(await bootstrap(fills)).toContain('fills');
    expect(readFileSync(join(`${disk}.failed`, 'attempt'), 'utf8')).toBe(`${attempt}\n`);
  }
  expect(readlinkSync(node.dataDir)).toBe(disk);
  expect(readdirSync(disk)).toEqual([]);
});

test("a copy keeps the source's group read access", async () => {
  program('pg_controldata', `cat <<'END'\n${CONTROL}\nEND`);
  program(
    'pg_basebackup',
    'to=$(echo "$1" | cut -d= -f2); mkdir -m 750 $to $to/global; echo 15 > $to/PG_VERSION; touch $to/global/pg_control',
  );
  expect(await clone('basebackup')).toBe('done');
  for (const name of ['postgresql.auto.conf', 'standby.signal'])
    expect(statSync(join(node.dataDir, name)).mode & 0o777).toBe(0o640);
});

test('a killed copy leaves nothing in a new tablespace directory', async () => {
  const space = join(folder, 'space');
  vi.spyOn(Upstreams.prototype, 'tablespaces').mockResolvedValue([space, foreign]);
  const wantsItEmpty = `[ -z "$(ls -A ${space})" ] || { echo '${space} is not empty' >&2; exit 1; }`;
  program(
    'pg_basebackup',
    `mkdir -p ${space}; ${wantsItEmpty}; mkdir ${space}/PG_15_1; kill -9 $$`,
  );
  expect(await clone('basebackup')).toContain('terminated by SIGKILL');
  expect([readdirSync(space), readdirSync(foreign)]).toEqual([[], [SEGMENT]]);
});
