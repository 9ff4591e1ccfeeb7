/** The `lag` parameter of health checks and what it is compared with (C-3.2). */
import type { SqlFacts } from '../core/model/model.ts';
import type { Snapshot } from '../status/status.ts';

const BYTES_PER_UNIT: Readonly<Record<string, number>> = {
  B: 1,
  kB: 1024,
  MB: 1024 ** 2,
  GB: 1024 ** 3,
  TB: 1024 ** 4,
};

/**
 * Parses `16MB`, `1048576` or `1 GB`, with PostgreSQL's case-sensitive units. Returns null for invalid text, which
 * callers treat as absent (C-3.2).
 */
export function parseBytes(text: string | null): number | null {
  const match = /^\s*([+-]?\d+(?:\.\d+)?)\s*([A-Za-z]*)\s*$/.exec(text ?? '');
  if (match === null) return null;
  const [, amount, unit] = match;
  const factor = BYTES_PER_UNIT[unit || 'B'];
  return factor === undefined ? null : Math.round(Number(amount) * factor);
}

/** The leader's highest known LSN, from `/status` in etcd or from the local walreceiver. Null: neither has one. */
export function leaderPosition(snapshot: Snapshot, sql: SqlFacts): number | null {
  const positions = [snapshot.cluster?.status.optime, sql.walReceiver?.latestEndLsn];
  const known = positions.filter((position) => typeof position === 'number');
  return known.length === 0 ? null : Math.max(...known);
}
