/** Finds what takes the space on a member's file system. Only the names of tables need a running server. */
import { readdir, readFile, realpath } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import type { Disk, SpaceHolder } from '../../protocol/resources.ts';
import type { Parts } from '../parts.ts';
import { readState, slotsOnDisk } from '../replication/slot-files.ts';
import { readControlBytes } from '../wal/controlbytes.ts';
import {
  type Directory,
  directorySizes,
  entriesOf,
  largestFirst,
  totalBytes,
} from './directory-sizes.ts';
import type { DiskSources } from './disk-watch.ts';
import { largestTables } from './largest-tables.ts';

const MOST_HOLDERS = 12;
/** In ReplicationSlotOnDisk, in all supported versions. */
const RESTART_LSN_AT = 96;

export function memberDisks(parts: Parts): DiskSources {
  const { dataDir, wal } = parts.places;
  return {
    directories: async () => [
      ['data', dataDir],
      ['wal', wal],
      ...(await tablespacesOf(dataDir)).map(({ name }) => ['tablespace', name] as const),
    ],
    holders: (disk) => spaceHolders(parts, disk),
  };
}

const tablespacesOf = (dataDir: string): Promise<Directory[]> =>
  entriesOf('tables', join(dataDir, 'pg_tblspc'), /^\d+$/);

/** Largest first. It has no time limit. @param disk `mount` may be any directory on it */
export async function spaceHolders(
  parts: Parts,
  disk: Pick<Disk, 'mount' | 'usedBytes'>,
): Promise<SpaceHolder[]> {
  const sizes = await directorySizes(parts.clock, disk, await directoriesOf(parts));
  const databases = sizes.filter(({ kind }) => kind === 'tables');
  const wal = sizes.find(({ kind }) => kind === 'wal');
  const tables = parts.session.connected ? await largestTables(parts, databases) : [];
  const all = [...sizes, ...(wal ? await walHolders(parts, wal) : [])];
  // Unarchived WAL waits in pg_wal and in the state directory, for the same reason.
  const unarchived = all.filter(({ kind }) => kind === 'unarchived');
  return largestFirst<SpaceHolder>([
    ...all.filter(({ kind }) => kind !== 'tables' && kind !== 'unarchived'),
    { kind: 'tables', name: parts.places.dataDir, bytes: totalBytes(databases), tables },
    { kind: 'unarchived', name: parts.places.wal, bytes: totalBytes(unarchived) },
  ])
    .filter(({ bytes }) => bytes > 0)
    .slice(0, MOST_HOLDERS);
}

async function directoriesOf({ places: { dataDir, stateDir, wal } }: Parts): Promise<Directory[]> {
  const found = await setAsideBeside(dataDir);
  const roots = [join(dataDir, 'base')];
  for (const { name } of await tablespacesOf(dataDir)) {
    roots.push(...(await entriesOf('tables', name, /^PG_/)).map((one) => one.name));
    found.push(...(await setAsideBeside(await realpath(name).catch(() => name))));
  }
  for (const root of roots)
    found.push(
      { kind: 'temporary', name: join(root, 'pgsql_tmp') },
      ...(await entriesOf('tables', root, /^\d+$/)),
    );
  const logFiles = await readFile(join(dataDir, 'current_logfiles'), 'utf8').catch(() => '');
  const logFile = /^\w+ (.+)/.exec(logFiles)?.[1];
  const logs = resolve(dataDir, logFile === undefined ? 'log' : dirname(logFile));
  return [
    ...found,
    ...(await entriesOf('aside', stateDir, /^failed-rewind\./)),
    { kind: 'kept', name: `${dataDir}.upgrade` },
    { kind: 'kept', name: `${dataDir}.restore` },
    { kind: 'wal', name: wal },
    { kind: 'unarchived', name: join(stateDir, 'archive') },
    { kind: 'state', name: stateDir },
    { kind: 'logs', name: logs },
    { kind: 'tables', name: dataDir },
  ];
}

async function setAsideBeside(path: string): Promise<Directory[]> {
  const own = RegExp.escape(basename(path));
  const suffix = String.raw`((tenure|upgrade|restore|failed)\.)?(aside-|left-over\.|failed$)`;
  return await entriesOf('aside', dirname(path), new RegExp(`^${own}\\.${suffix}`));
}

/** A slot's file is as old as the last checkpoint, and PostgreSQL keeps the WAL from there on in any case. */
async function walHolders({ places }: Parts, wal: SpaceHolder): Promise<SpaceHolder[]> {
  const control = await readControlBytes(places.dataDir).catch(() => null);
  if (control === null) return [];
  const { walSegmentSize, redoLsn } = control;
  const statuses = await readdir(join(wal.name, 'archive_status')).catch(() => []);
  const waiting = statuses.filter((name) => /^[0-9A-F]{24}\.ready$/.test(name)).length;
  const holders: SpaceHolder[] = [];
  // One file waits after each switch, even with a working archive.
  if (waiting > 1) holders.push({ ...wal, kind: 'unarchived', bytes: waiting * walSegmentSize });
  for (const name of await slotsOnDisk(places.dataDir)) {
    const restartLsn = await readState(places.dataDir, name)
      .then((state) => Number(state.readBigUInt64LE(RESTART_LSN_AT)))
      .catch(() => 0);
    if (restartLsn > 0 && redoLsn - restartLsn > walSegmentSize)
      holders.push({ kind: 'slot', name, bytes: Math.min(wal.bytes, redoLsn - restartLsn) });
  }
  return holders;
}
