import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { keptData } from '../../../src/postgres/damage/kept-data.ts';
import { LocalPostgres } from '../../../src/postgres/local.ts';
import type { Places } from '../../../src/postgres/options.ts';
import {
  Markers,
  newIncarnation,
  type WorkMarker,
} from '../../../src/postgres/provision/markers.ts';
import { isMountPoint, mountBelow } from '../../../src/postgres/provision/mounts.ts';
import {
  emptyInPlace,
  finishSwap,
  folderForCopy,
  lostMarker,
  removeLeftovers,
  swapIn,
} from '../../../src/postgres/provision/swap.ts';
import { emptyUnused } from '../../../src/postgres/provision/tablespaces.ts';

let folder: string;
let places: Places;
let markers: Markers;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-swap.'));
  const dataDir = join(folder, 'data');
  places = { dataDir, stateDir: `${dataDir}.tenure` } as Places;
  markers = new Markers(places.stateDir);
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const LIFE = newIncarnation();
const MARKER: WorkMarker = {
  kind: 'clone',
  startedAt: '2026-07-01T00:00:00.000Z',
  from: 'h:1',
  folder: null,
  swapping: false,
  incarnation: LIFE,
  replaces: null,
};

function fill(path: string, content: string): void {
  mkdirSync(path, { recursive: true });
  writeFileSync(join(path, 'PG_VERSION'), content);
}

function content(): string {
  return readFileSync(join(places.dataDir, 'PG_VERSION'), 'utf8');
}

test('the copy takes the place of the old directory, which is kept until it is removed', async () => {
  fill(places.dataDir, 'old');
  const copy = await folderForCopy(places, LIFE);
  if (copy === null) throw new Error('no folder');
  fill(copy, 'new');
  await swapIn(places, markers, MARKER, copy);
  expect(content()).toBe('new');
  expect(await markers.read()).toBeNull();
  expect(await markers.incarnation()).toBe(LIFE);
  expect(readFileSync(join(places.stateDir, `old.${LIFE}`, 'PG_VERSION'), 'utf8')).toBe('old');
  await removeLeftovers(places, () => undefined);
  expect(readdirSync(places.stateDir)).toEqual(['incarnation']);
});

test.each(['beside', 'inside'])(
  'damaged data outlast a swap %s the data directory, and the cleanup',
  async (where) => {
    fill(places.dataDir, 'damaged');
    const parent = where === 'beside' ? places.stateDir : places.dataDir;
    const copy = join(parent, `clone.${LIFE}`);
    fill(copy, 'new');
    mkdirSync(join(copy, 'global'));
    await swapIn(places, markers, { ...MARKER, keepsOld: true }, copy);
    await removeLeftovers(places, () => undefined);
    expect(content()).toBe('new');
    expect(await keptData(places)).toEqual([join(parent, `damaged.${LIFE}`)]);
    expect(readFileSync(join(parent, `damaged.${LIFE}`, 'PG_VERSION'), 'utf8')).toBe('damaged');
  },
);

test.each(['before the first rename', 'between the renames', 'after the second rename'])(
  'a crash %s is finished by the next daemon (S8)',
  async (moment) => {
    fill(places.dataDir, 'old');
    const copy = (await folderForCopy(places, LIFE)) as string;
    fill(copy, 'new');
    await markers.begin({ ...MARKER, folder: copy, swapping: true });
    if (moment !== 'before the first rename')
      renameSync(places.dataDir, join(places.stateDir, `old.${LIFE}`));
    if (moment === 'after the second rename') renameSync(copy, places.dataDir);
    const found = await new Markers(places.stateDir).read();
    expect(found).toMatchObject({ kind: 'clone', swapping: true, folder: copy });
    await finishSwap(places, markers, found as WorkMarker);
    expect(content()).toBe('new');
    expect(await markers.incarnation()).toBe(LIFE);
    expect(await markers.read()).toBeNull();
  },
);

function agent(said: string[]): LocalPostgres {
  const user = { username: 'u' };
  return new LocalPostgres({
    name: 'a',
    scope: 's',
    dataDir: places.dataDir,
    listen: '127.0.0.1:1',
    connectAddress: '127.0.0.1:1',
    pgpassPath: join(folder, 'pgpass'),
    superuser: user,
    replication: user,
    clock: new RealClock(),
    log: (_level, text) => said.push(text),
  });
}

/** A data directory that cannot be renamed, with a copy inside. Each file's text names its origin. */
function inside(): string {
  const copy = join(places.dataDir, `clone.${LIFE}`);
  for (const [where, whose] of [
    [places.dataDir, 'old'],
    [copy, 'new'],
  ] as const) {
    fill(where, whose);
    mkdirSync(join(where, 'global'));
    writeFileSync(join(where, 'global', 'pg_control'), whose);
    writeFileSync(join(where, `only-${whose}`), whose);
  }
  mkdirSync(join(places.dataDir, 'lost+found'));
  return copy;
}

/** Sets up a swap that crashed at `moment`. Returns where the copy was built. */
function crashed(moment: string): string {
  const copy = inside();
  const { dataDir } = places;
  const old = join(dataDir, `old.${LIFE}`);
  const rising = join(dataDir, `rising.${LIFE}`);
  const moved = (from: string, to: string, names: readonly string[]): void => {
    mkdirSync(to, { recursive: true });
    for (const name of names) renameSync(join(from, name), join(to, name));
  };
  if (moment !== 'before it') moved(dataDir, old, ['global', 'only-old']);
  if (!['before it', 'while the old entries make room'].includes(moment)) {
    moved(dataDir, old, ['PG_VERSION']);
    renameSync(copy, rising);
  }
  if (moment === 'while the new ones move') moved(rising, dataDir, ['only-new']);
  if (moment === 'after it') {
    moved(rising, dataDir, ['only-new', 'PG_VERSION', 'global']);
    rmSync(rising, { recursive: true });
  }
  return copy;
}

const HALF_WAY = [
  'while the old entries make room',
  'before the new ones move',
  'while the new ones move',
];

test.each(['before it', ...HALF_WAY, 'after it'])(
  'a copy inside of a mount point takes its place, also after a crash %s (S8)',
  async (moment) => {
    const copy = crashed(moment);
    const { dataDir } = places;
    const old = join(dataDir, `old.${LIFE}`);
    await finishSwap(places, markers, { ...MARKER, folder: copy, swapping: true });
    expect(content()).toBe('new');
    expect(readFileSync(join(dataDir, 'global', 'pg_control'), 'utf8')).toBe('new');
    const names = ['PG_VERSION', 'global', 'lost+found', 'only-new'];
    expect(readdirSync(dataDir).sort()).toEqual([...names, `old.${LIFE}`].sort());
    expect(readdirSync(old).sort()).toEqual(['PG_VERSION', 'global', 'only-old']);
    expect(await markers.incarnation()).toBe(LIFE);
    await removeLeftovers(places, () => undefined);
    expect(readdirSync(dataDir).sort()).toEqual(names);
  },
);

test.each(HALF_WAY)('the swap completes when the state directory is lost %s', async (moment) => {
  crashed(moment);
  const postgres = agent([]);
  const facts = await postgres.observe({ searchWalEnd: false });
  expect(facts).toMatchObject({ interrupted: null, incarnation: LIFE });
  expect(content()).toBe('new');
  expect(readFileSync(join(places.dataDir, 'global', 'pg_control'), 'utf8')).toBe('new');
  await postgres.close();
});

test('an old cluster without a replacement is not removed (S7)', async () => {
  const copy = crashed('while the old entries make room');
  // An operator deleted the copy to free space.
  rmSync(copy, { recursive: true });
  const half = `clone.${newIncarnation()}`;
  fill(join(places.dataDir, half), 'half');
  expect(await lostMarker(places)).toBeNull();
  await removeLeftovers(places, () => undefined);
  const left = ['PG_VERSION', 'lost+found', `old.${LIFE}`];
  expect(readdirSync(places.dataDir).sort()).toEqual(left);
});

test("the source's leftovers in the copy do not block the swap", async () => {
  const copy = inside();
  const theirs = newIncarnation();
  for (const name of ['lost+found', `old.${theirs}`]) fill(join(copy, name), 'theirs');
  await finishSwap(places, markers, { ...MARKER, folder: copy, swapping: true });
  expect(content()).toBe('new');
  expect(await markers.read()).toBeNull();
  await removeLeftovers(places, () => undefined);
  const names = ['PG_VERSION', 'global', 'lost+found', 'only-new'];
  expect(readdirSync(places.dataDir).sort()).toEqual(names);
});

test('tablespaces or a linked pg_wal force a clone in place', async () => {
  const { symlinkSync } = await import('node:fs');
  fill(places.dataDir, 'old');
  mkdirSync(join(folder, 'wal'));
  for (const name of ['000000010000000000000003', '000000010000000000000002.00000028.backup'])
    writeFileSync(join(folder, 'wal', name), '');
  fill(join(folder, 'wal', 'archive'), 'the only copy');
  mkdirSync(join(folder, 'wal', 'lost+found'));
  symlinkSync(join(folder, 'wal'), join(places.dataDir, 'pg_wal'));
  expect(await folderForCopy(places, LIFE)).toBeNull();
  mkdirSync(join(folder, 'space', 'PG_15_202209061'), { recursive: true });
  writeFileSync(join(folder, 'space', 'mine'), '');
  mkdirSync(join(places.dataDir, 'pg_tblspc'));
  symlinkSync(join(folder, 'space'), join(places.dataDir, 'pg_tblspc', '16400'));
  await emptyInPlace(places);
  expect(readdirSync(places.dataDir)).toEqual([]);
  expect(readdirSync(join(folder, 'wal'))).toEqual(['archive']);
  expect(readdirSync(join(folder, 'space'))).toEqual(['mine']);
});

test('only names that Tenure generates are removed from the state directory', async () => {
  const kept = ['old.2023', 'clone.before-upgrade', `old.${LIFE}.tar`, `keep.old.${LIFE}`, 'old.'];
  for (const name of [...kept, `old.${LIFE}`, `clone.${newIncarnation()}`]) {
    fill(join(places.stateDir, name), 'x');
  }
  const file = `clone.${newIncarnation()}`;
  writeFileSync(join(places.stateDir, file), '');
  await removeLeftovers(places, () => undefined);
  expect(readdirSync(places.stateDir).sort()).toEqual([...kept, file].sort());
});

test("a previous daemon's swap waits while a server may be running", async () => {
  fill(places.dataDir, 'old');
  // A pid file that cannot be read: a server may be behind it.
  mkdirSync(join(places.dataDir, 'postmaster.pid'));
  const copy = (await folderForCopy(places, LIFE)) as string;
  fill(copy, 'new');
  await markers.begin({ ...MARKER, folder: copy, swapping: true });
  const said: string[] = [];
  const postgres = agent(said);
  const look = async () => await postgres.observe({ searchWalEnd: false });
  await look();
  await look();
  expect(said.filter((text) => text.includes('cannot move the clone'))).toHaveLength(1);
  expect(content()).toBe('old');
  expect(existsSync(copy)).toBe(true);
  expect(await markers.read()).toMatchObject({ swapping: true });
  const start = postgres.start('standby', null, 1000, () => undefined, AbortSignal.abort());
  await expect(start).rejects.toThrow('never finished');
  rmSync(join(places.dataDir, 'postmaster.pid'), { recursive: true });
  await look();
  expect(content()).toBe('new');
  await postgres.close();
});

test('an abandoned clone restores the previous marker (D48)', async () => {
  const copy = { ...MARKER, folder: join(places.stateDir, `clone.${LIFE}`) };
  await markers.begin({ ...copy, replaces: 'rewind' });
  expect(await markers.read()).toMatchObject({ kind: 'clone', replaces: 'rewind' });
  await markers.abandon({ ...copy, replaces: 'rewind' });
  expect(await markers.read()).toMatchObject({ kind: 'rewind', folder: null, replaces: null });
  await markers.abandon(copy);
  expect(await markers.read()).toBeNull();
});

test.each([
  ['7', undefined, 'bootstrap'],
  ['7', '7', 'bootstrap'],
  ['7', '8', null],
])(
  'cluster %s where a bootstrap that was cut short had made %s: interrupted is %s (S7)',
  async (found, made, interrupted) => {
    fill(places.dataDir, '15');
    const control = Buffer.alloc(52);
    // In the byte order of either kind of machine.
    new BigUint64Array(control.buffer, control.byteOffset, 1)[0] = BigInt(found);
    mkdirSync(join(places.dataDir, 'global'));
    writeFileSync(join(places.dataDir, 'global', 'pg_control'), control);
    await markers.begin({ ...MARKER, kind: 'bootstrap', ...(made && { made }) });
    const said: string[] = [];
    const postgres = agent(said);
    expect(await postgres.observe({ searchWalEnd: false })).toMatchObject({ interrupted });
    expect(said.some((text) => text.includes('holds a different cluster'))).toBe(
      interrupted === null,
    );
    await postgres.close();
  },
);

test('mount points are known', async () => {
  expect(await isMountPoint('/proc')).toBe(true);
  expect(await isMountPoint(folder)).toBe(false);
  expect(await mountBelow('/dev')).toMatch(/^\/dev\/./);
  expect(await mountBelow(folder)).toBeNull();
});

test('an unreadable marker is not treated as missing (S4)', async () => {
  expect(await markers.read()).toBeNull();
  await markers.begin(MARKER);
  expect(await markers.read()).toEqual(MARKER);
  writeFileSync(join(places.stateDir, 'work.json'), '{');
  await expect(markers.read()).rejects.toThrow('work.json is damaged');
  writeFileSync(join(places.stateDir, 'work.json'), '{"kind":"else"}');
  await expect(markers.read()).rejects.toThrow('"kind" is bootstrap');
  await markers.end();
  expect(existsSync(join(places.stateDir, 'work.json'))).toBe(false);
});

test('a state directory that cannot be made is named with its setting', async () => {
  writeFileSync(join(folder, 'file'), '');
  await expect(new Markers(join(folder, 'file', 'state')).begin(MARKER)).rejects.toThrow(
    'tenure.state_dir',
  );
});

test('a tablespace is not cleared while the links of the data directory cannot be read', async () => {
  const [links, used, unused] = [
    join(places.dataDir, 'pg_tblspc'),
    join(folder, 'used'),
    join(folder, 'unused'),
  ];
  for (const path of [links, join(used, 'PG_17_1'), join(unused, 'PG_17_1')])
    mkdirSync(path, { recursive: true });
  symlinkSync(used, join(links, '16384'));
  chmodSync(links, 0);
  const emptying = emptyUnused([used, unused], places.dataDir);
  await expect(emptying.finally(() => chmodSync(links, 0o700))).rejects.toThrow('EACCES');
  await emptyUnused([used, unused], places.dataDir);
  expect([readdirSync(used), readdirSync(unused)]).toEqual([['PG_17_1'], []]);
});
