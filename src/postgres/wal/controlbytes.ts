/** Reads `global/pg_control` directly, because starting pg_controldata would lengthen an outage. */
import { readFile } from 'node:fs/promises';
import { endianness } from 'node:os';
import { join } from 'node:path';
import type { Position } from '../../core/model/history.ts';
import { CONTROL_STATES, type ControlData } from './controlfile.ts';

/** The offsets that differ between versions. */
interface Layout {
  /** minRecoveryPoint, from which the fields up to the standby's limits keep their distances. */
  readonly minimum: number;
  readonly segmentSize: number;
  readonly dataChecksums: number;
  readonly checksum: number;
}

const UP_TO_17: Layout = { minimum: 136, segmentSize: 228, dataChecksums: 252, checksum: 288 };
/** By pg_control version: PostgreSQL 13 to 16, 17, 18 and 19. */
const LAYOUTS: Readonly<Record<number, Layout>> = {
  1300: UP_TO_17,
  1700: UP_TO_17,
  1800: { ...UP_TO_17, checksum: 292 },
  1905: { minimum: 144, segmentSize: 240, dataChecksums: 268, checksum: 308 },
};
const VERSION_AT = 8;
const TIMELINE_AT = 48;
/** The file has the byte order of the machine that wrote it. A foreign one shows as an unknown version. */
const LITTLE = endianness() === 'LE';
const WRITE_WORD = LITTLE ? 'writeUInt32LE' : 'writeUInt32BE';

export function controlPath(dataDir: string): string {
  return join(dataDir, 'global', 'pg_control');
}

/**
 * Returns null for an unknown version or a wrong checksum, as during a write.
 * @throws if the file cannot be read
 */
export async function readControlBytes(dataDir: string): Promise<ControlData | null> {
  return parseControlBytes(await readFile(controlPath(dataDir)));
}

/** @throws if the file cannot be read or is damaged, so that garbage is not taken for another cluster's identifier */
export async function readSystemIdentifier(dataDir: string): Promise<string> {
  const read = (): Promise<Buffer> => readFile(controlPath(dataDir));
  const first = await read();
  // A running server may have been writing the file.
  const bytes = controlDamage(first) === null ? first : await read();
  const damage = controlDamage(bytes);
  if (damage !== null) throw new Error(`${controlPath(dataDir)} ${damage}`);
  return String(longOf(bytes, 0));
}

export function parseControlBytes(bytes: Buffer): ControlData | null {
  const layout = layoutOf(bytes);
  if (layout === null) return null;
  const { minimum } = layout;
  const word = (at: number): number => wordOf(bytes, at);
  const long = (at: number): bigint => longOf(bytes, at);
  return {
    controlVersion: word(VERSION_AT),
    systemIdentifier: String(long(0)),
    state: CONTROL_STATES[word(16)] ?? 'unrecognized',
    checkpointLsn: Number(long(32)),
    redoLsn: Number(long(40)),
    timeline: word(TIMELINE_AT),
    minRecoveryEndLsn: Number(long(minimum)),
    minRecoveryEndTimeline: word(minimum + 8),
    backupStartLsn: Number(long(minimum + 16)),
    walLogHints: bytes[minimum + 40] !== 0,
    required: {
      max_connections: word(minimum + 44),
      max_worker_processes: word(minimum + 48),
      max_wal_senders: word(minimum + 52),
      max_prepared_transactions: word(minimum + 56),
      max_locks_per_transaction: word(minimum + 60),
    },
    walSegmentSize: word(layout.segmentSize),
    dataChecksums: word(layout.dataChecksums) > 0,
  };
}

/**
 * How the file is damaged, as a phrase that follows its name. Null: it is sound, or has a format that this release does
 * not know. A read during a write can look damaged too.
 */
export function controlDamage(bytes: Buffer): string | null {
  if (bytes.length < UP_TO_17.checksum) return `has only ${bytes.length} bytes`;
  if (layoutOf(bytes) !== null) return null;
  if (bytes.every((byte) => byte === 0)) return 'contains only zeros';
  if (LAYOUTS[wordOf(bytes, VERSION_AT)] !== undefined) return 'has a wrong checksum';
  const versions = [bytes.readUInt32LE(VERSION_AT), bytes.readUInt32BE(VERSION_AT)];
  const isOtherFormat = versions.some((version) => version >= 900 && version < 10_000);
  return isOtherFormat ? null : 'is overwritten';
}

/** A copy whose last checkpoint is on another timeline. Null: as for {@link readControlBytes}. */
export function withTimeline(bytes: Buffer, timeline: number): Buffer | null {
  return edited(bytes, (copy) => copy[WRITE_WORD](timeline, TIMELINE_AT));
}

/** A copy with another minimum recovery point. Null: as for {@link readControlBytes}. */
export function withMinimumRecovery(bytes: Buffer, { lsn, timeline }: Position): Buffer | null {
  return edited(bytes, (copy, { minimum }) => {
    copy[LITTLE ? 'writeBigUInt64LE' : 'writeBigUInt64BE'](BigInt(lsn), minimum);
    copy[WRITE_WORD](timeline, minimum + 8);
  });
}

function edited(bytes: Buffer, edit: (copy: Buffer, layout: Layout) => void): Buffer | null {
  const layout = layoutOf(bytes);
  if (layout === null) return null;
  const copy = Buffer.from(bytes);
  edit(copy, layout);
  copy[WRITE_WORD](crc32c(copy.subarray(0, layout.checksum)), layout.checksum);
  return copy;
}

/** Null: the version is unknown, or the checksum is wrong. */
function layoutOf(bytes: Buffer): Layout | null {
  const layout = bytes.length < VERSION_AT + 4 ? undefined : LAYOUTS[wordOf(bytes, VERSION_AT)];
  if (layout === undefined || bytes.length < layout.checksum + 4) return null;
  const { checksum } = layout;
  return crc32c(bytes.subarray(0, checksum)) === wordOf(bytes, checksum) ? layout : null;
}

/** A 32-bit number in this machine's byte order. */
export function wordOf(bytes: Buffer, at: number): number {
  return LITTLE ? bytes.readUInt32LE(at) : bytes.readUInt32BE(at);
}

function longOf(bytes: Buffer, at: number): bigint {
  return LITTLE ? bytes.readBigUInt64LE(at) : bytes.readBigUInt64BE(at);
}

/** CRC-32C (Castagnoli), which none of the dependencies provides. */
export function crc32c(bytes: Uint8Array): number {
  let crc = 0xffffffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return (crc ^ 0xffffffff) >>> 0;
}
