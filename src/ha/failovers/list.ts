/** The list that monitoring shows: the stored records, completed from `/history`. */
import type { ClusterView } from '../../core/model/model.ts';
import type { FailoverRecord } from '../../protocol/failover-record.ts';
import { KEPT_RECORDS, newestRecords, type StoredFailovers, type StoredRecord } from './records.ts';

export interface FailoverHistory {
  /** Newest first. */
  readonly records: readonly FailoverRecord[];
  readonly totals: StoredFailovers['totals'];
}

/** The newest rows of `/history`, as records of kind `unknown`. */
export function timelineRecords({
  history,
  timelines,
}: Pick<ClusterView, 'history' | 'timelines'>): readonly StoredRecord[] {
  const claims = timelines?.claims ?? [];
  // One more row names the primary before the oldest record.
  const records = (history ?? []).slice(-KEPT_RECORDS - 1).map((row, index, rows): StoredRecord => {
    const from =
      rows[index - 1]?.leader ?? claims.find(([one]) => one === row.timeline)?.[1] ?? null;
    // A row names the timeline that ended; a promotion skips the numbers that others had reserved.
    const reserved = claims.findLast(([one, name]) => one > row.timeline && name === row.leader);
    const at = new Date(row.at ?? Number.NaN);
    return {
      timeline: rows[index + 1]?.timeline ?? reserved?.[0] ?? row.timeline + 1,
      kind: 'unknown',
      from,
      to: row.leader ?? null,
      cause: from === row.leader ? 'the same member was promoted again' : null,
      at: Number.isNaN(at.getTime()) ? null : at.toISOString(),
      phases: [],
      bytesLost: null,
      bytesLostExact: false,
      parent: row.timeline,
      switchLsn: row.switchLsn,
    };
  });
  return records.slice(-KEPT_RECORDS);
}

export function failoverHistory(
  stored: StoredFailovers | null,
  timelines: readonly StoredRecord[],
): FailoverHistory {
  const measured = stored?.records ?? [];
  const others = timelines.filter((row) => !measured.some((one) => samePromotion(one, row)));
  return {
    records: newestRecords([...measured, ...others]).map(
      ({ parent, switchLsn, ...shown }) => shown,
    ),
    totals: stored?.totals ?? { failovers: 0, switchovers: 0 },
  };
}

function samePromotion(one: StoredRecord, other: StoredRecord): boolean {
  return (
    one.timeline === other.timeline ||
    (one.parent === other.parent && one.switchLsn === other.switchLsn)
  );
}
