/**
 * Upgrades a standby by hard links, on the principle of the rsync method in PostgreSQL's manual. The standby links its
 * own files of the relations that pg_upgrade has linked, and gets the rest from the primary (link-files.ts).
 *
 * A standby's files are not the primary's byte for byte: hint bits, free space maps and unused pages differ. So every
 * fork and segment of a relation comes from the standby. They are then to the new primary what they were to the old one.
 *
 * The new data directory is built in the scratch folder, and one rename puts it in place. No linked file is written
 * before that, so an interrupted attempt can begin again.
 */
import {
  chmod,
  type FileHandle,
  link,
  mkdir,
  open,
  readdir,
  stat,
  symlink,
} from 'node:fs/promises';
import { endianness } from 'node:os';
import { dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { within } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { createEmpty, exists, fileMode, syncFolder } from '../base/files.ts';
import { pollUntil } from '../base/wait.ts';
import { formatLsn } from '../core/model/lsn.ts';
import { upstreamOf } from '../core/situation.ts';
import { Source } from '../postgres/exec/tool-progress.ts';
import type { Parts } from '../postgres/parts.ts';
import { applyLayout } from '../postgres/provision/layout.ts';
import { newIncarnation } from '../postgres/provision/markers.ts';
import { restoreOwnFiles } from '../postgres/provision/own-files.ts';
import { syncEachFile, withSyncfs } from '../postgres/provision/syncfs.ts';
import { removePostgresFiles } from '../postgres/provision/tablespaces.ts';
import { hasWalQuery } from '../postgres/sql/upstream.ts';
import { readControlBytes } from '../postgres/wal/controlbytes.ts';
import type { ControlData } from '../postgres/wal/controlfile.ts';
import { shutdownCheckpointEnd } from '../postgres/wal/wal-math.ts';
import { select } from '../replacement/inspect.ts';
import { deleteTree, readDisabledControl, renamePath } from '../replacement/logged-files.ts';
import type { Context } from './context.ts';
import {
  removeFromTablespaces,
  scratchFolder,
  takeOverWalDirectory,
  versionFolder,
  workFolder,
} from './directories.ts';
import type { Journal } from './journal.ts';
import {
  formerFolder,
  KEEPS_FILE_NAMES,
  LINK_FILES,
  type Manifest,
  manifestSchema,
  relationOf,
} from './link-files.ts';
import type { Work } from './programs.ts';

const CHUNK_BYTES = 4 * 1024 ** 2;
/** How long the connection stays open for the next chunk. */
const KEEP_MS = 2000;
const PAGE_BYTES = 8192;
/** PostgreSQL extends a relation by at most 4 MB in advance. */
const MAX_UNUSED_BYTES = 8 * 1024 ** 2;
/** The primary has just started, and its returning clients may take every connection for a moment. */
const QUERY_RETRY = { limitMs: 10_000, everyMs: 1000 };
/** How long replay may stand still while the standby has received more. */
const REPLAY_WAIT = { limitMs: 3000, everyMs: 100 };

/** Runs a query on the primary, and returns its column `answer`. */
export type Ask = (sql: string) => Promise<string | null>;

export async function askLeader({ parts, store, signal }: Context & Work): Promise<Ask> {
  const { leader, members } = await store.read();
  const member = members.find(({ name }) => name === leader?.name);
  const upstream = member === undefined ? null : upstreamOf(member);
  if (upstream === null) throw new Error('the address of the primary is unknown');
  const source = new Source(parts, upstream, signal);
  const how = { waitForLogin: true, keepMs: KEEP_MS };
  return (sql) => source.wait((ms) => parts.upstreams.select(upstream, sql, ms, how));
}

/** For the plan. Null: this member can take its part, as the primary or as a standby. */
export async function obstacleToLinking(
  context: Context & Work,
  isPrimary: boolean,
  version: number,
): Promise<string | null> {
  if (version < KEEPS_FILE_NAMES) return `pg_upgrade ${version} renames the files`;
  if (isPrimary) return null;
  const { delay, checksums } = await select<{ delay: string; checksums: string }>(
    context.parts,
    "SELECT current_setting('recovery_min_apply_delay') AS delay, current_setting('data_checksums') AS checksums",
  );
  if (delay !== '0') return 'it delays its replay';
  const sql = `SELECT current_setting('data_checksums') AS answer
    FROM pg_read_binary_file('PG_VERSION', 0, 1, true), pg_ls_dir('global', true, false) LIMIT 1`;
  try {
    return (await (await askLeader(context))(sql)) === checksums ? null : OTHER_CHECKSUMS;
  } catch (error) {
    return `it cannot read the primary's files as pg_rewind does (${messageOf(error)})`;
  }
}

const OTHER_CHECKSUMS = "its data_checksums differs from the primary's";

/** Before the standby stops. Never rejects: pg_control shows afterwards how far it has come. */
export async function finishReplay({ parts, signal, onProgress }: Work): Promise<void> {
  const sql = `SELECT pg_last_wal_replay_lsn() AS lsn,
    pg_last_wal_replay_lsn() < pg_last_wal_receive_lsn() AS "isBehind"`;
  let last = '';
  await pollUntil(parts.clock, { ...REPLAY_WAIT, signal }, async (advanced) => {
    const answer = select<{ lsn: string; isBehind: boolean | null }>(parts, sql);
    const { lsn, isBehind } = await within(parts.clock, REPLAY_WAIT.limitMs, 'PostgreSQL', answer);
    if (lsn !== last) advanced();
    last = lsn;
    onProgress();
    return !isBehind;
  }).catch(() => undefined);
}

/** Why a standby with this pg_control may not link, or null. */
export function whyNotAtCheckpoint(
  own: ControlData | null,
  primary: Manifest['former'],
): string | null {
  if (own?.systemIdentifier !== primary.systemIdentifier) return 'it lacks the old data';
  if (own.state !== 'shut down in recovery') return `its old data are "${own.state}"`;
  // The linked pages would lack the checksums that the new pg_control demands.
  if (own.dataChecksums !== primary.dataChecksums) return OTHER_CHECKSUMS;
  const isThere =
    own.checkpointLsn === primary.checkpointLsn &&
    own.minRecoveryEndLsn <= shutdownCheckpointEnd(own) &&
    own.timeline === primary.timeline &&
    own.minRecoveryEndTimeline <= primary.timeline;
  if (isThere) return null;
  const lsn = formatLsn(Math.max(own.checkpointLsn, own.minRecoveryEndLsn));
  return `it stopped at ${lsn}, and not at the primary's shutdown checkpoint ${formatLsn(primary.checkpointLsn)}`;
}

/** Builds the new data directory in the scratch folder. @throws Error the standby must be cloned */
export async function buildByLinks(work: Work, journal: Journal, askOnce: Ask): Promise<void> {
  const { parts, signal } = work;
  const { dataDir, former, target, layout } = journal;
  const [old, folder] = [versionFolder(dataDir, former.version), scratchFolder(dataDir)];
  const ask = withRetries(work, askOnce);
  const chunks: Buffer[] = [];
  for await (const chunk of chunksOf(ask, 'manifest')) chunks.push(chunk);
  const manifest = manifestSchema.parse(JSON.parse(Buffer.concat(chunks).toString()));
  const why = whyNotAtCheckpoint(await readDisabledControl(old), manifest.former);
  if (why !== null) throw new Error(why);
  const mode = await fileMode(old);
  await withSyncfs({ parts, folder, signal }, async (flags) => {
    await makeFolders(journal, manifest.folders, mode);
    await linkRelations(work, journal, manifest, ask);
    await copyFiles(folder, manifest, mode, ask);
    const control = await readControlBytes(folder);
    if (control?.systemIdentifier !== target.system)
      throw new Error("the primary's files belong to another upgrade");
    if ((await ask(hasWalQuery(shutdownCheckpointEnd(control)))) !== 't')
      throw new Error('the primary has removed the WAL since the upgrade');
    await restoreOwnFiles(dataDir, folder);
    await createEmpty(join(folder, 'standby.signal'), mode);
    if (layout.pg_wal !== undefined)
      await takeOverWalDirectory(old, folder, layout.pg_wal, parts.log);
    await applyLayout(parts, folder, layout, []);
    if (flags.length === 0) await syncEachFile({ parts, folder, signal });
  });
  const copied = Math.ceil(manifest.copied.reduce((sum, [, bytes]) => sum + bytes, 0) / 1024 ** 2);
  const linked = Object.values(manifest.linked).flatMap(Object.keys).length;
  parts.log('info', `linked ${linked} files, and copied ${copied} MB from the primary`);
}

/** The HA loop then starts the standby. */
export async function installLinked(parts: Parts, { dataDir }: Journal): Promise<void> {
  await parts.markers.setIncarnation(newIncarnation());
  // With the marker of an expected clone, the loop would take the directory for an incomplete one.
  await parts.markers.end();
  await renamePath(scratchFolder(dataDir), dataDir, parts.log);
  await syncFolder(dirname(dataDir));
  parts.instance.learnDirectory(parts.places.dataDir);
  await parts.configuration.restoreCopies();
}

/** Deletes what the primary has left for the standbys, or what a standby has built and not installed. */
export async function removeLinkFiles({ log }: Parts, journal: Journal): Promise<void> {
  const { dataDir, target, layout, isSource, step } = journal;
  const folder = scratchFolder(dataDir);
  if (isSource) return await deleteTree(join(dataDir, LINK_FILES), log);
  if (step !== 'waiting' || !(await exists(folder))) return;
  await removeFromTablespaces(folder, target.version, log);
  if (layout.pg_wal !== undefined) await removePostgresFiles([layout.pg_wal]);
  await deleteTree(folder, log);
}

function withRetries({ parts, signal }: Work, ask: Ask): Ask {
  return async (sql) => {
    const attempt = () => ask(sql).catch((error: unknown) => new Error(messageOf(error)));
    const isAnswer = (result: unknown): boolean => !(result instanceof Error);
    const result = await pollUntil(parts.clock, { ...QUERY_RETRY, signal }, attempt, isAnswer);
    if (result instanceof Error) throw result;
    return result;
  };
}

/** Null: the primary has no such file. The manifest admits no path that would need quoting. */
async function readRemote(ask: Ask, path: string, at: number, bytes: number) {
  const read = `pg_read_binary_file('${path}', ${at}, ${bytes}, true)`;
  const answer = await ask(`SELECT encode(${read}, 'base64') AS answer`);
  return answer === null ? null : Buffer.from(answer, 'base64');
}

async function* chunksOf(ask: Ask, name: string): AsyncGenerator<Buffer, void> {
  for (let at = 0; ; at += CHUNK_BYTES) {
    const chunk = await readRemote(ask, join(LINK_FILES, name), at, CHUNK_BYTES);
    if (chunk === null) throw new Error('the primary has no files for it; see its log');
    if (chunk.length > 0) yield chunk;
    if (chunk.length < CHUNK_BYTES) return;
  }
}

async function makeFolders(
  { dataDir, target, layout }: Journal,
  names: readonly string[],
  mode: number,
): Promise<void> {
  const root = scratchFolder(dataDir);
  for (const name of ['', ...names]) {
    const path = join(root, name);
    if (!/^pg_tblspc\/\d+$/.test(name)) {
      await mkdir(path);
      await chmod(path, mode === 0o640 ? 0o750 : 0o700);
      continue;
    }
    const location = layout[name];
    if (location === undefined) throw new Error(`it lacks the tablespace ${name}`);
    if ((await readdir(location)).some((one) => one.startsWith(`PG_${target.version}_`)))
      throw new Error(`${location} already has files of PostgreSQL ${target.version}`);
    await symlink(location, path);
    // After a power loss, this link leads to the files that have to be removed.
    for (const parent of [dirname(path), root, workFolder(dataDir)]) await syncFolder(parent);
  }
}

async function linkRelations(
  { signal }: Work,
  { dataDir, former }: Journal,
  manifest: Manifest,
  ask: Ask,
): Promise<void> {
  const old = versionFolder(dataDir, former.version);
  for (const [folder, sizes] of Object.entries(manifest.linked)) {
    const from = formerFolder(old, former.version, folder);
    const own = Map.groupBy(await readdir(from), relationOf);
    for (const [relation, theirs] of Map.groupBy(Object.keys(sizes), relationOf)) {
      signal.throwIfAborted();
      const names = own.get(relation) ?? [];
      if (!names.includes(relation)) throw new Error(`it lacks ${join(folder, relation)}`);
      for (const name of new Set([...names, ...theirs])) {
        const [file, path] = [join(from, name), join(folder, name)];
        const isOwn = names.includes(name);
        if (isOwn) await link(file, join(scratchFolder(dataDir), path));
        if (/_(?:fsm|vm)/.test(name)) continue;
        const [here, there] = [isOwn ? (await stat(file)).size : 0, sizes[name] ?? 0];
        if (here === there) continue;
        const [at, bytes] = [Math.min(here, there), Math.abs(here - there)];
        const read = () =>
          here > there ? readLocal(file, at, bytes) : readRemote(ask, path, at, bytes);
        if (bytes > MAX_UNUSED_BYTES || wereUsed(await read(), manifest.former.checkpointLsn))
          throw new Error(`its ${path} has ${here} bytes, and the primary's had ${there}`);
      }
    }
  }
}

async function readLocal(path: string, at: number, bytes: number): Promise<Buffer> {
  await using file = await open(path);
  return (await file.read(Buffer.alloc(bytes), 0, bytes, at)).buffer;
}

/**
 * Extending a relation writes no WAL, so either server may have unused pages at its end. A page that the primary has
 * written since the upgrade arrives whole with the WAL.
 */
function wereUsed(pages: Buffer | null, checkpointLsn: number): boolean {
  const word = (at: number): number => pages?.[`readUInt32${endianness()}`](at) ?? 0;
  for (let at = 0; at + 8 <= (pages?.length ?? 0); at += PAGE_BYTES) {
    const lsn = word(at) * 2 ** 32 + word(at + 4);
    if (lsn > 0 && lsn <= checkpointLsn) return true;
  }
  return false;
}

async function copyFiles(folder: string, manifest: Manifest, mode: number, ask: Ask) {
  const damaged = new Error('the files that the primary has left for it are damaged');
  const chunks = chunksOf(ask, 'contents');
  let rest: Buffer = Buffer.alloc(0);
  let checksum = 0;
  const fill = async (file: FileHandle, bytes: number): Promise<void> => {
    for (let left = bytes; left > 0;) {
      if (rest.length === 0) rest = (await chunks.next()).value ?? rest;
      if (rest.length === 0) throw damaged;
      const piece = rest.subarray(0, left);
      await file.writeFile(piece);
      checksum = crc32(piece, checksum);
      [rest, left] = [rest.subarray(piece.length), left - piece.length];
    }
  };
  for (const [name, bytes, size] of manifest.copied) {
    // Exclusive, so that no linked file can be overwritten.
    await using file = await open(join(folder, name), 'wx', mode);
    if (mode !== 0o600) await file.chmod(mode);
    await fill(file, bytes);
    if (size > bytes) await file.truncate(size);
  }
  if (checksum !== manifest.checksum) throw damaged;
}
