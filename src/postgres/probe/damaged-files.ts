/**
 * Finds damage that keeps PostgreSQL from starting. Each function returns the cause for the operator, or null. The
 * causes are published in the member key, so they name files only relative to the data directory.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { entriesOf, exists, readIfThere, unlessMissing } from '../../base/files.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import { AS_STANDBY } from '../../core/replica/identity.ts';
import { isSegment } from '../archive/wal-files.ts';
import type { Places } from '../options.ts';
import { hasCheckpointRecord } from '../wal/checkpoint-record.ts';
import { controlDamage, controlPath, parseControlBytes } from '../wal/controlbytes.ts';
import type { ControlData } from '../wal/controlfile.ts';

/** A directory that has most of these entries is a data directory, although it may lack one of them. */
const MAIN_ENTRIES = ['PG_VERSION', 'base', 'global', 'pg_wal', 'pg_xact'];
/** PostgreSQL creates none of these if they are missing. */
const FOLDERS = [
  'base',
  'pg_commit_ts',
  'pg_logical/mappings',
  'pg_logical/snapshots',
  'pg_multixact/members',
  'pg_multixact/offsets',
  'pg_notify',
  'pg_replslot',
  'pg_subtrans',
  'pg_tblspc',
  'pg_twophase',
  'pg_xact',
];
const TEMPLATE_VERSION = 'base/1/PG_VERSION';
/** The format of pg_control that PostgreSQL 13 to 16 share. Each later version has its own, such as 1700. */
const SHARED_FORMAT = { controlVersion: 1300, lastMajorVersion: 16 };

/**
 * Looks at PG_VERSION and pg_control, and at the checkpoint record if the server is stopped.
 * @throws if a file cannot be read for another reason than damage, such as its permissions (rule S4)
 */
export async function findDamagedFiles(places: Places, isStopped: boolean): Promise<string | null> {
  const { dataDir } = places;
  if (!(await looksLikeCluster(dataDir))) return null;
  const bytes = await readFile(controlPath(dataDir)).catch(unlessMissing);
  if (bytes === null) {
    // pg_upgrade renames the file on purpose, so that nobody starts the old cluster.
    const isDisabled = await exists(`${controlPath(dataDir)}.old`);
    return isDisabled ? null : 'global/pg_control is missing';
  }
  const damage = controlDamage(bytes);
  if (damage !== null) return `global/pg_control ${damage}`;
  const control = parseControlBytes(bytes);
  const version = await versionDamage(dataDir, control);
  if (version !== null || control === null || !isStopped) return version;
  return await checkpointDamage(places, control);
}

export async function looksLikeCluster(dataDir: string): Promise<boolean> {
  const names = await entriesOf(dataDir);
  return MAIN_ENTRIES.filter((name) => names.includes(name)).length > MAIN_ENTRIES.length / 2;
}

async function versionDamage(dataDir: string, control: ControlData | null): Promise<string | null> {
  const text = await readIfThere(join(dataDir, 'PG_VERSION'));
  if (text === null) return 'PG_VERSION is missing';
  const version = Number.parseInt(text, 10);
  if (!Number.isInteger(version)) return 'PG_VERSION does not contain a version';
  if (control === null) return null;
  const first = Math.floor(control.controlVersion / 100);
  const isShared = control.controlVersion === SHARED_FORMAT.controlVersion;
  // A version that is newer than this release may keep the format of its predecessor.
  const last = isShared ? SHARED_FORMAT.lastMajorVersion : first + 1;
  const fits = (major: number): boolean => major >= first && major <= last;
  if (!fits(version)) return `PG_VERSION says ${version}, which contradicts global/pg_control`;
  // One flipped bit turns 15 into 14, which has the same format. Each database has a copy of the file.
  const copy = Number.parseInt((await readIfThere(join(dataDir, TEMPLATE_VERSION))) ?? '', 10);
  const differs = fits(copy) && copy !== version;
  return differs ? `PG_VERSION says ${version}, but ${TEMPLATE_VERSION} says ${copy}` : null;
}

/** A standby and a new copy can fetch the record from their upstream or the archive, so its absence is no damage there. */
async function checkpointDamage(places: Places, control: ControlData): Promise<string | null> {
  if (AS_STANDBY.includes(control.state) || (await exists(join(places.dataDir, 'backup_label'))))
    return null;
  const segments = (await entriesOf(places.wal)).filter(isSegment);
  const timelines = new Set(segments.map((name) => Number.parseInt(name.slice(0, 8), 16)));
  if (await hasCheckpointRecord(places.wal, control, [...timelines])) return null;
  // A standby that a major upgrade has linked is a stopped primary's copy without any WAL.
  const inRecovery = (await exists(places.standbySignal)) || (await exists(places.recoverySignal));
  if (control.state === 'shut down' && segments.length === 0 && inRecovery) return null;
  return `pg_wal lacks the last checkpoint record, at ${formatLsn(control.checkpointLsn)}`;
}

/** Messages with which PostgreSQL refuses to start on damaged files. */
const DAMAGE_MESSAGES = [
  /could not locate (?:a valid|required) checkpoint record/,
  /could not find redo location/,
  /WAL contains references to invalid pages/,
  /invalid page in block \d+ of relation "?[\w/.]+"?/,
  /could not access status of transaction \d+/,
  /relation mapping file "[\w/.]+" contains (?:invalid data|incorrect checksum)/,
  /replication checkpoint has wrong (?:magic|checksum)/,
  /replication slot file "[\w/]+" has (?:wrong magic number|unsupported version|corrupted length)/,
  /checksum mismatch for replication slot file "[\w/]+"/,
  /could not read file "pg_(?:replslot|logical|twophase)\/[\w/]+": read \d+ of \d+/,
  /could not open file "pg_replslot\/[\w/]+": No such file or directory/,
  /(?:invalid magic number|invalid size) stored in file "pg_twophase\/\w+"/,
  /calculated CRC checksum does not match value stored in file "pg_twophase\/\w+"/,
];

/** Some of those messages also appear if a sound file cannot be opened or written. */
const OTHER_CAUSE = /No space left|Permission denied|Too many open files|Read-only file system/;

/** The lines that {@link damageBehindExit} needs. Perl and JavaScript read this expression alike. */
export const EXIT_PATTERN = [...DAMAGE_MESSAGES, OTHER_CAUSE].map(({ source }) => source).join('|');

/**
 * For a server that has exited during its start.
 * @param errors its last error messages, as far as the daemon could read them
 */
export async function damageBehindExit(places: Places, errors: string): Promise<string | null> {
  if (OTHER_CAUSE.test(errors)) return null;
  for (const folder of FOLDERS)
    if (!(await exists(join(places.dataDir, folder)))) return `the directory ${folder} is missing`;
  const found = DAMAGE_MESSAGES.map((message) => message.exec(errors)?.[0]).find(Boolean);
  return found === undefined ? null : `PostgreSQL reports: ${found}`;
}
