/**
 * A segment ends at its switch record, and the primary fills the rest with zeros. A standby that loses its primary while it
 * receives them keeps what its recycled file held there.
 */

/** A switch record is a bare XLogRecord header. These are the offsets and values of its fields. */
const RECORD_BYTES = 24;
const INFO_AT = 16;
const RESOURCE_MANAGER_AT = 17;
const XLOG_SWITCH = 0x40;
const RM_XLOG_ID = 0;
const ALIGNMENT = 8;

/** Null: no switch record precedes the zeros, or it spans two pages. */
function endOfSwitchRecord(segment: Buffer): number | null {
  let end = segment.length - (segment.length % ALIGNMENT);
  while (end > 0 && segment.readUInt32LE(end - 4) === 0 && segment.readUInt32LE(end - 8) === 0)
    end -= ALIGNMENT;
  const at = end - RECORD_BYTES;
  const isSwitch =
    at >= 0 &&
    segment.readUInt32LE(at) === RECORD_BYTES &&
    segment[at + INFO_AT] === XLOG_SWITCH &&
    segment[at + RESOURCE_MANAGER_AT] === RM_XLOG_ID;
  return isSwitch ? end : null;
}

/** Whether recovery reads the same records from two copies of a segment, one of which the primary wrote. */
export function sameUntilSwitch(one: Buffer, other: Buffer): boolean {
  if (one.length !== other.length) return false;
  const end = endOfSwitchRecord(one) ?? endOfSwitchRecord(other);
  return end !== null && one.subarray(0, end).equals(other.subarray(0, end));
}
