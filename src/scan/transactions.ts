/** Which parts of `pg_xact` and `pg_multixact/offsets` the rows of a server may still refer to. */
import type { Row } from '../postgres/sql/session.ts';
import { PAGE_BYTES, type Run } from './reader/messages.ts';

const SEGMENT_BYTES = 32 * PAGE_BYTES;
export const XIDS_PER_BYTE = 4;
const MULTIXACTS_PER_BYTE = 1 / 4;

/** The ids are those of the last checkpoint, but VACUUM may have advanced the oldest ones since. */
export const TRANSACTION_IDS = `SELECT split_part(next_xid, ':', 2) AS next_xid, next_multixact_id AS next_multi,
    (SELECT datfrozenxid FROM pg_database WHERE datconnlimit <> -2 ORDER BY age(datfrozenxid) DESC LIMIT 1) AS xid,
    (SELECT datminmxid FROM pg_database WHERE datconnlimit <> -2 ORDER BY mxid_age(datminmxid) DESC LIMIT 1) AS multi,
    oldest_xid, oldest_multi_xid AS oldest_multi, oldest_active_xid,
    current_setting('server_version_num')::int / 10000 AS version
  FROM pg_control_checkpoint()`;

/** The run counts ids from the start of the file. */
export interface IdSegment extends Run {
  readonly file: string;
}

/** The files that must exist, and how long they must be. */
export function neededSegments(ids: Row): { readonly file: string; readonly bytes: number }[] {
  const needed = (folder: string, id: 'xid' | 'multi', perByte: number) =>
    segmentsOf(folder, perByte, [ids[id], ids[`oldest_${id}`]], ids[`next_${id}`])
      // The first ids after a wraparound are reserved, and nothing is written for them.
      .filter(({ file, to }) => !file.endsWith('/0000') || to > 3)
      .map(({ file, to }) => ({ file, bytes: Math.ceil(to / perByte) }));
  // The size of an offset is known only up to PostgreSQL 18.
  const offsets =
    Number(ids.version) <= 18 ? needed('pg_multixact/offsets', 'multi', MULTIXACTS_PER_BYTE) : [];
  return [...needed('pg_xact', 'xid', XIDS_PER_BYTE), ...offsets];
}

/** The transactions that had ended at the last checkpoint, so that their outcomes are in the files. A shutdown checkpoint does not tell. */
export function endedTransactions({
  xid,
  oldest_xid,
  oldest_active_xid: active,
}: Row): IdSegment[] {
  return Number(active) > 0 ? segmentsOf('pg_xact', XIDS_PER_BYTE, [xid, oldest_xid], active) : [];
}

type Id = Row[string] | undefined;

/** From the latest of the `starts` up to `end`. Ids wrap around, so only their distances can be compared. */
function segmentsOf(folder: string, perByte: number, starts: readonly Id[], end: Id): IdSegment[] {
  const perSegment = SEGMENT_BYTES * perByte;
  const segments: IdSegment[] = [];
  for (
    let left = Math.min(...starts.map((start) => (Number(end) - Number(start)) | 0));
    left > 0;
  ) {
    const first = (Number(end) - left) >>> 0;
    const from = first % perSegment;
    const to = Math.min(perSegment, from + left);
    const name = Math.floor(first / perSegment)
      .toString(16)
      .toUpperCase()
      .padStart(4, '0');
    segments.push({ file: `${folder}/${name}`, from, to });
    left -= to - from;
  }
  return segments;
}
