/** Parses the output of pg_controldata, and reads the shutdown state directly from `global/pg_control`. */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { parseLsn } from '../../core/model/lsn.ts';
import type { ControlFile, ControlState } from '../../core/model/model.ts';
import { PostgresError } from '../postgres.ts';

/** The minimum values of a standby's settings, by name. */
export type RequiredSettings = Readonly<Record<string, number>>;

export interface ControlData extends ControlFile {
  /** The version of the file's format, such as 1800. */
  readonly controlVersion: number;
  readonly required: RequiredSettings;
  /** Bytes. */
  readonly walSegmentSize: number;
  /** The start of a backup whose end recovery has not reached yet, or 0. */
  readonly backupStartLsn: number;
}

/** Indexed by the state number in pg_control. */
export const CONTROL_STATES: readonly ControlState[] = [
  'starting up',
  'shut down',
  'shut down in recovery',
  'shutting down',
  'in crash recovery',
  'in archive recovery',
  'in production',
];

const REQUIRED: Readonly<Record<string, string>> = {
  'max_connections setting': 'max_connections',
  'max_worker_processes setting': 'max_worker_processes',
  'max_wal_senders setting': 'max_wal_senders',
  'max_prepared_xacts setting': 'max_prepared_transactions',
  'max_locks_per_xact setting': 'max_locks_per_transaction',
};

/**
 * Parses the output of pg_controldata under LC_ALL=C.
 * @throws PostgresError if a field is missing or invalid
 */
export function parseControlData(text: string): ControlData {
  const fields = new Map<string, string>();
  for (const line of text.split('\n')) {
    const colon = line.indexOf(':');
    if (colon > 0) fields.set(line.slice(0, colon).trim(), line.slice(colon + 1).trim());
  }
  const field = (name: string): string => {
    const value = fields.get(name);
    if (value === undefined)
      throw new PostgresError(`the output of pg_controldata lacks "${name}"`);
    return value;
  };
  const number = (name: string): number => {
    const value = Number(field(name));
    if (!Number.isInteger(value)) {
      throw new PostgresError(
        `pg_controldata: ${name} is ${JSON.stringify(field(name))}, which is not an integer`,
      );
    }
    return value;
  };
  const state = field('Database cluster state') as ControlState;
  const required: Record<string, number> = {};
  for (const [name, setting] of Object.entries(REQUIRED)) required[setting] = number(name);
  return {
    controlVersion: number('pg_control version number'),
    systemIdentifier: field('Database system identifier'),
    state: CONTROL_STATES.includes(state) ? state : 'unrecognized',
    timeline: number("Latest checkpoint's TimeLineID"),
    checkpointLsn: parseLsn(field('Latest checkpoint location')),
    redoLsn: parseLsn(field("Latest checkpoint's REDO location")),
    minRecoveryEndLsn: parseLsn(field('Minimum recovery ending location')),
    minRecoveryEndTimeline: number("Min recovery ending loc's timeline"),
    dataChecksums: number('Data page checksum version') > 0,
    walLogHints: field('wal_log_hints setting') === 'on',
    required,
    walSegmentSize: number('Bytes per WAL segment'),
    backupStartLsn: parseLsn(field('Backup start location')),
  };
}

/** The newest timeline that pg_control knows of: at most what recovery has reached. */
export function recoveryTimeline(control: ControlFile): number {
  return Math.max(control.timeline, control.minRecoveryEndTimeline);
}

/** What changes while a server shuts down; the layout is the same from PostgreSQL 13 to 19. */
export type ControlHeader = Pick<
  ControlData,
  'systemIdentifier' | 'state' | 'checkpointLsn' | 'timeline'
>;

/**
 * Reads the first bytes of pg_control, cheaply enough to poll every few ms (F4). The checksum is not verified, and
 * some file systems allow a torn read, so a caller must read the whole file before an irreversible action.
 * @throws if the file cannot be read
 */
export async function readControlHeader(dataDir: string): Promise<ControlHeader> {
  await using handle = await open(join(dataDir, 'global', 'pg_control'), 'r');
  const bytes = Buffer.alloc(52);
  const { bytesRead } = await handle.read(bytes, 0, bytes.length, 0);
  if (bytesRead < bytes.length) throw new PostgresError('pg_control is too short');
  const little = new Uint8Array(new Uint16Array([1]).buffer)[0] === 1;
  const word = (at: number): number => (little ? bytes.readUInt32LE(at) : bytes.readUInt32BE(at));
  const long = (at: number): bigint =>
    little ? bytes.readBigUInt64LE(at) : bytes.readBigUInt64BE(at);
  return {
    systemIdentifier: String(long(0)),
    state: CONTROL_STATES[word(16)] ?? 'unrecognized',
    checkpointLsn: Number(long(32)),
    timeline: word(48),
  };
}
