/**
 * What the primary leaves for the standbys that link (link.ts): a list of the relations that pg_upgrade has linked, and
 * a copy of everything else. Both are made before the new cluster first serves, so they are exactly the cluster at its
 * shutdown checkpoint, however much later a standby reads them.
 *
 * This lies in the outage. The calls are synchronous, which is several times faster for files that pg_upgrade has just
 * touched. Nothing is synced, and a checksum reveals what a power loss has damaged.
 */
import {
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  type Stats,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { z } from 'zod';
import { messageOf } from '../base/errors.ts';
import { readControlBytes } from '../postgres/wal/controlbytes.ts';
import type { ControlData } from '../postgres/wal/controlfile.ts';
import { segmentName, shutdownCheckpointEnd } from '../postgres/wal/wal-math.ts';
import { deleteTree } from '../replacement/logged-files.ts';
import type { Conversion } from './pg-upgrade.ts';

/**
 * In the data directory, where the rewind user may read. pg_basebackup, pg_rewind, pg_checksums and pgBackRest skip
 * names that begin like this.
 */
export const LINK_FILES = 'global/pgsql_tmp.upgrade';

/** From this version on, pg_upgrade keeps the names of relation files, databases and tablespaces. */
export const KEEPS_FILE_NAMES = 15;

const DATABASE_FOLDER = /^(?:base|pg_tblspc\/\d+\/PG_\w+)\/\d+$/;
const CLUSTER_ENTRY = /^(?:base|global|PG_VERSION|pg_(?!upgrade)[a-z_]+)$/;
/** As for pg_basebackup, these belong to one server. */
const LEFT_EMPTY = /^pg_(?:replslot|stat|stat_tmp|dynshmem|wal\/\w+)$/;
const LEFT_OUT = /^(?:pg_internal\.init|pgsql_tmp|[0-9A-F]{24}$)/;
const FIRST_USER_OID = 16_384;
/** Sequences and init forks are no larger. */
const SMALL_BYTES = 64 * 1024;
/** Copying more of the tables would lengthen the outage. */
const MAX_TABLE_BYTES = 64 * 1024 ** 2;
const BUFFER_BYTES = 1024 ** 2;
/** The lease is renewed between two turns. */
const TURN_MS = 50;

const path = z.string().regex(/^\w[\w.-]*(?:\/\w[\w.-]*)*$/);

export const manifestSchema = z.object({
  /** The old primary's shutdown checkpoint. */
  former: z.object({
    systemIdentifier: z.string(),
    timeline: z.int(),
    checkpointLsn: z.number(),
    dataChecksums: z.boolean(),
  }),
  /** Each after its parent. */
  folders: z.array(path),
  /** For each database's folder, the size of every file of the linked relations. */
  linked: z.record(path, z.record(path, z.int())),
  /** In the order of the file `contents`, which has the first `bytes` of each. The rest are zeros. */
  copied: z.array(z.tuple([path, z.int(), z.int()])),
  /** CRC-32 of `contents`. */
  checksum: z.int(),
});

export type Manifest = z.infer<typeof manifestSchema>;

/** The relation that a file such as `16385_vm` or `16385.1` belongs to. Other files stand for themselves. */
export const relationOf = (name: string): string => /^\d+(?=$|[_.])/.exec(name)?.[0] ?? name;

/** The folder of the former cluster that corresponds to a database's folder of the new one. */
export function formerFolder(old: string, version: number, folder: string): string {
  const [top = '', oid = '', , database] = folder.split('/');
  if (database === undefined) return join(old, folder);
  const names = readdirSync(join(old, top, oid));
  const name = names.find((one) => one.startsWith(`PG_${version}_`));
  return join(old, top, oid, name ?? `PG_${version}`, database);
}

/** The former cluster, as it was before pg_upgrade ran its server. */
export interface Stopped {
  readonly folder: string;
  readonly control: ControlData;
  /** The modification time of its pg_control. */
  readonly atMs: number;
}

/** A failure only means that the standbys are cloned. */
export async function leaveLinkFiles(conversion: Conversion, stopped: Stopped): Promise<void> {
  const { parts, folder } = conversion;
  const began = parts.clock.now();
  try {
    mkdirSync(join(folder, LINK_FILES), { mode: 0o700 });
    const manifest = await listFiles(conversion, stopped);
    const checksum = await copyContents(conversion, manifest.copied);
    const text = JSON.stringify({ ...manifest, checksum });
    writeFileSync(join(folder, LINK_FILES, 'manifest'), text, { mode: 0o600 });
    const ms = Math.round(parts.clock.now() - began);
    parts.log('info', `saved ${manifest.copied.length} files for the standbys in ${ms} ms`);
  } catch (error) {
    parts.log('warning', `the standbys cannot be upgraded by hard links: ${messageOf(error)}`);
    await deleteTree(join(folder, LINK_FILES), parts.log);
  }
}

function turns({ parts: { clock }, signal, onProgress }: Conversion): () => Promise<void> {
  let since = clock.now();
  return async () => {
    if (clock.now() - since < TURN_MS) return;
    await nextTurn();
    signal.throwIfAborted();
    onProgress();
    since = clock.now();
  };
}

async function listFiles(
  conversion: Conversion,
  stopped: Stopped,
): Promise<Omit<Manifest, 'checksum'>> {
  const { folder: root, version, inventory } = conversion;
  const { systemIdentifier, timeline, checkpointLsn, dataChecksums } = stopped.control;
  const former = { systemIdentifier, timeline, checkpointLsn, dataChecksums };
  const [folders, linked, copied]: [string[], Manifest['linked'], Manifest['copied']] = [
    [''],
    {},
    await checkpointWal(root),
  ];
  const takeTurns = turns(conversion);
  let tableBytes = 0;
  for (const folder of folders) {
    const names = (LEFT_EMPTY.test(folder) ? [] : readdirSync(join(root, folder))).filter((name) =>
      folder === ''
        ? CLUSTER_ENTRY.test(name)
        : /^pg_tblspc\/\d+$/.test(folder)
          ? name.startsWith(`PG_${version}_`)
          : !LEFT_OUT.test(name),
    );
    const old = DATABASE_FOLDER.test(folder)
      ? formerFolder(stopped.folder, inventory.version, folder)
      : null;
    const sizes: Record<string, number> = {};
    for (const [relation, group] of Map.groupBy(names, relationOf)) {
      await takeTurns();
      // A standby has only the init fork of an unlogged relation, and pg_upgrade has made that anew.
      const files = (group.includes(`${relation}_init`) ? [`${relation}_init`] : group).map(
        (name): [string, Stats] => [name, statSync(join(root, folder, name))],
      );
      // pg_upgrade runs the old server, which may change a page without a transaction. No standby has received that.
      const isLinked = ([name, { nlink, ino, mtimeMs }]: [string, Stats]): boolean =>
        old !== null &&
        nlink > 1 &&
        mtimeMs <= stopped.atMs &&
        statSync(join(old, name), { throwIfNoEntry: false })?.ino === ino;
      const links = files.every(isLinked);
      for (const [name, stats] of files) {
        const { size, nlink } = stats;
        if (links) sizes[name] = size;
        else if (stats.isDirectory()) folders.push(join(folder, name));
        else copied.push([join(folder, name), size, size]);
        const isTable = old !== null && (nlink > 1 || Number(relation) >= FIRST_USER_OID);
        if (!links && isTable && size > SMALL_BYTES) tableBytes += size;
      }
      if (tableBytes > MAX_TABLE_BYTES)
        throw new Error(`${join(folder, relation)} has changed since the primary stopped`);
    }
    if (Object.keys(sizes).length > 0) linked[folder] = sizes;
  }
  return { former, folders: folders.slice(1), linked, copied };
}

/** The segments of the shutdown checkpoint, up to its end. */
async function checkpointWal(folder: string): Promise<Manifest['copied']> {
  const control = await readControlBytes(folder);
  if (control === null) throw new Error('pg_control has an unknown format');
  const { timeline, checkpointLsn, walSegmentSize: size } = control;
  const end = shutdownCheckpointEnd(control);
  const segments: Manifest['copied'] = [];
  for (let lsn = checkpointLsn - (checkpointLsn % size); lsn < end; lsn += size)
    segments.push([`pg_wal/${segmentName(timeline, lsn, size)}`, Math.min(size, end - lsn), size]);
  return segments;
}

/** @returns their checksum */
async function copyContents(conversion: Conversion, copied: Manifest['copied']): Promise<number> {
  const { folder } = conversion;
  const takeTurns = turns(conversion);
  const buffer = Buffer.allocUnsafe(BUFFER_BYTES);
  const contents = openSync(join(folder, LINK_FILES, 'contents'), 'w', 0o600);
  let checksum = 0;
  try {
    for (const [name, bytes] of copied) {
      if (bytes === 0) continue;
      const file = openSync(join(folder, name), 'r');
      try {
        for (let left = bytes; left > 0; await takeTurns()) {
          const read = readSync(file, buffer, 0, Math.min(left, BUFFER_BYTES), null);
          if (read === 0) throw new Error(`${name} is too short`);
          writeFileSync(contents, buffer.subarray(0, read));
          checksum = crc32(buffer.subarray(0, read), checksum);
          left -= read;
        }
      } finally {
        closeSync(file);
      }
    }
  } finally {
    closeSync(contents);
  }
  return checksum;
}
