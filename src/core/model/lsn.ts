/** Formats, parses and compares LSNs. */

/** `X/Y` in upper-case hex, as PostgreSQL prints a position. */
export function formatLsn(bytes: number): string {
  const high = Math.floor(bytes / 2 ** 32);
  const low = bytes - high * 2 ** 32;
  return `${high.toString(16).toUpperCase()}/${low.toString(16).toUpperCase()}`;
}

/**
 * Position in bytes.
 * @throws RangeError when the text is no position, or lies beyond 2^53 bytes (8 PiB of WAL)
 */
export function parseLsn(text: string): number {
  const match = /^([0-9A-Fa-f]{1,8})\/([0-9A-Fa-f]{1,8})$/.exec(text);
  if (match === null)
    throw new RangeError(`not a WAL position: ${JSON.stringify(text)}, expected X/Y in hex`);
  const bytes =
    Number.parseInt(match[1] as string, 16) * 2 ** 32 + Number.parseInt(match[2] as string, 16);
  if (!Number.isSafeInteger(bytes))
    throw new RangeError(`WAL position ${text} is beyond 2^53 bytes`);
  return bytes;
}

const PAGE = 8192;
const SMALLEST_SEGMENT = 1_048_576;
/** An assumed bound on the length of a WAL record. An index build logs 32 full pages in one. */
const LONG_RECORD = 1_048_576;

/**
 * Whether WAL that ends at `lsn` lacks complete records that once reached `known`. WAL is flushed and sent up to a
 * record or page boundary, and a crash drops an incomplete record, so a page boundary gets some tolerance. A segment
 * boundary proves nothing, because `pg_switch_wal` leaves the rest of a segment empty.
 */
export function lacksRecordsUpTo(lsn: number, known: number): boolean {
  if (known % SMALLEST_SEGMENT === 0) return false;
  return known - lsn > (known % PAGE === 0 ? LONG_RECORD : 0);
}
