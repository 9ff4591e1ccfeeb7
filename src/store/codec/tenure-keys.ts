/** Encodes and decodes Tenure's own keys below `tenure/` (rules S6 and F4). */

import { isObject } from '../../base/objects.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import type {
  Elected,
  Handover,
  TimelineReservations,
  Unconfirmed,
} from '../../core/model/model.ts';
import type { KeyValue } from '../keyvalue.ts';
import {
  compactJson,
  described,
  isPosition,
  isTimeline,
  isWhole,
  POSITIONS,
  TIMELINES,
} from './json.ts';
import type { Report } from './problems.ts';

export type ReservationRow = TimelineReservations['claims'][number];

/** Reserved timelines only increase, so the newest ones are enough to check a new reservation. */
const KEPT_CLAIMS = 50;

/** `[[timeline,member],…]`, newest last. Further elements of a row belong to reset/returned-reservations.ts. */
export function encodeReservations(claims: readonly ReservationRow[]): string {
  return compactJson(claims.slice(-KEPT_CLAIMS));
}

/**
 * Null only if the key is absent. Invalid rows are reported and skipped. The revision is kept, so that a campaign can
 * overwrite the key by compare-and-set.
 */
export function decodeReservations(
  kv: KeyValue | undefined,
  report: Report,
): TimelineReservations | null {
  if (!kv) return null;
  const rows: unknown = parseJson(kv.value);
  const allowed = `a JSON list of [timeline, member] with ${TIMELINES}`;
  if (!Array.isArray(rows)) {
    report(kv.value, allowed);
    return { claims: [], modRevision: kv.modRevision };
  }
  // Only the invalid rows are skipped. An out-of-range timeline would block every later reservation.
  const wrong = rows.find((row) => !isClaim(row));
  if (wrong !== undefined) report(described(wrong), allowed);
  return { claims: rows.filter(isClaim), modRevision: kv.modRevision };
}

function isClaim(row: unknown): row is ReservationRow {
  if (!Array.isArray(row)) return false;
  const [timeline, member]: readonly unknown[] = row;
  return isTimeline(timeline) && typeof member === 'string';
}

export function encodeElected(
  name: string,
  leaseId: string,
  apiUrl: string | null,
  ttlSeconds?: number,
  connUrl?: string | null,
): string {
  return compactJson({
    leader: name,
    lease: leaseId,
    api_url: apiUrl ?? undefined,
    ttl: ttlSeconds,
    conn_url: connUrl ?? undefined,
  });
}

/** Null also for an invalid value. The caller then relies on what it saw of the leader key. */
export function decodeElected(kv: KeyValue | undefined, report: Report): Elected | null {
  if (!kv) return null;
  const parsed = parseJson(kv.value);
  const { leader, lease, api_url: apiUrl, conn_url: connUrl, ttl } = isObject(parsed) ? parsed : {};
  const address = {
    ...(typeof apiUrl === 'string' && { apiUrl }),
    ...(typeof connUrl === 'string' && { connUrl }),
  };
  const granted = isWhole(ttl) && ttl > 0 && { ttlMs: ttl * 1000 };
  if (typeof leader === 'string' && typeof lease === 'string' && /^\d{1,20}$/.test(lease))
    return { name: leader, leaseId: lease, ...address, ...granted, modRevision: kv.modRevision };
  report(kv.value, '{"leader","lease"}');
  return null;
}

export function encodeHandover(handover: Omit<Handover, 'modRevision'>): string {
  return compactJson({
    leader: handover.leader,
    floor_lsn: handover.floorLsn ?? undefined,
    timeline: handover.timeline ?? undefined,
    candidate: handover.candidate ?? undefined,
    cause: handover.note?.cause,
    down_ms: handover.note?.downMs ?? undefined,
    for_fault: handover.note?.forFault,
  });
}

/**
 * Null only if the key is absent. An invalid value becomes a marker with an empty leader name and no shutdown LSN,
 * which proves nothing.
 */
export function decodeHandover(kv: KeyValue | undefined, report: Report): Handover | null {
  if (!kv) return null;
  const parsed = parseJson(kv.value);
  const fields = isObject(parsed) ? parsed : {};
  const { leader, floor_lsn: floorLsn, timeline, candidate, cause, down_ms: downMs } = fields;
  if (typeof leader !== 'string') {
    report(kv.value, '{"leader","floor_lsn","timeline","candidate"}');
  }
  if (floorLsn != null && !isPosition(floorLsn)) {
    report(`floor_lsn ${described(floorLsn)}`, POSITIONS);
  }
  if (timeline != null && !isTimeline(timeline)) {
    report(`timeline ${described(timeline)}`, TIMELINES);
  }
  return {
    leader: typeof leader === 'string' ? leader : '',
    floorLsn: isPosition(floorLsn) ? floorLsn : null,
    timeline: isTimeline(timeline) ? timeline : null,
    candidate: typeof candidate === 'string' ? candidate : null,
    ...(typeof cause === 'string' && {
      note: {
        cause,
        downMs: isWhole(downMs) && downMs >= 0 ? downMs : null,
        ...(fields.for_fault === true && { forFault: true }),
      },
    }),
    modRevision: kv.modRevision,
  };
}

/** Null clears the record. */
export function encodeUnconfirmed(unconfirmed: Unconfirmed | null): string {
  return compactJson(unconfirmed ?? {});
}

/** Null also for an invalid value. The record only informs operators, and no decision depends on it. */
export function decodeUnconfirmed(kv: KeyValue | undefined, report: Report): Unconfirmed | null {
  if (!kv || kv.value === encodeUnconfirmed(null)) return null;
  const parsed = parseJson(kv.value);
  const { leader, timeline, lsn, count } = isObject(parsed) ? parsed : {};
  const counted = typeof count === 'number' && Number.isSafeInteger(count) && count > 0;
  if (typeof leader === 'string' && isTimeline(timeline) && isPosition(lsn) && counted)
    return { leader, timeline, lsn, count };
  report(kv.value, '{"leader","timeline","lsn","count"}');
  return null;
}
