/** A slot's state file, for what SQL cannot read or change. */
import { crc32c } from '../wal/controlbytes.ts';

/** ReplicationSlotOnDisk of PostgreSQL 17 to 19, on little-endian machines with 8-byte alignment. */
const MAGIC = 0x1051ca1;
const VERSION = 5;
const SIZE = 200;
const AT = { checksum: 4, version: 8, synced: 193, failover: 194 } as const;

/** The OID of the slot's database is at this offset in every supported version. */
const DATABASE_AT = 80;

export function isLogical(state: Buffer | undefined): boolean {
  return state !== undefined && state.readUInt32LE(DATABASE_AT) !== 0;
}

/** The offsets by the size of the file. PostgreSQL 13, whose file is smaller, has no two_phase. */
const DEFINITION_AT: Readonly<Record<number, { plugin: number; twoPhase?: number }>> = {
  184: { plugin: 120 },
  [SIZE]: { twoPhase: 128, plugin: 129 },
};

/** The `SlotFacts.definition` of a logical slot. Null: the file has another format. */
export function slotDefinition(state: Buffer): string | null {
  const at = DEFINITION_AT[state.length];
  if (at === undefined || state.readUInt32LE(0) !== MAGIC) return null;
  const plugin = state.toString('utf8', at.plugin, state.indexOf(0, at.plugin));
  const twoPhase = at.twoPhase !== undefined && state[at.twoPhase] === 1;
  return `${state.readUInt32LE(DATABASE_AT)} ${plugin}${twoPhase ? ' two_phase' : ''}`;
}

export interface SlotFlags {
  readonly failover: boolean;
  readonly synced: boolean;
}

/** Null: the file has another format or is damaged, and must not be changed. */
export function slotFlags(state: Buffer): SlotFlags | null {
  const known =
    state.length === SIZE &&
    state.readUInt32LE(0) === MAGIC &&
    state.readUInt32LE(AT.version) === VERSION &&
    state.readUInt32LE(AT.checksum) === crc32c(state.subarray(AT.version));
  return known ? { failover: state[AT.failover] === 1, synced: state[AT.synced] === 1 } : null;
}

/**
 * No SQL function sets `synced`, and the alternative is to drop the slot: PostgreSQL's new copy would then be unusable
 * until the consumer has advanced. Returns `state` itself if its format is unknown.
 */
export function withSynced(state: Buffer, synced: boolean): Buffer {
  if (slotFlags(state) === null) return state;
  const changed = Buffer.from(state);
  changed[AT.synced] = Number(synced);
  changed.writeUInt32LE(crc32c(changed.subarray(AT.version)), AT.checksum);
  return changed;
}
