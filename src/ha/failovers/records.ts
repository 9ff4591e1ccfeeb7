/** The value of `tenure/failovers`, and its changes: a new record, an exact loss, and the number of lost commits. */
import type { CommitCount } from '../../base/discarded-commits.ts';
import type { HistoryEntry } from '../../core/model/history.ts';
import type { FailoverRecord } from '../../protocol/failover-record.ts';
import type { OwnWalEnd } from './own-wal.ts';
import type { Promotion } from './vacancy.ts';

/** Every HA cycle of every member reads the key, so it stays at a few kB. */
export const KEPT_RECORDS = 20;

export interface StoredRecord extends FailoverRecord {
  /** The timeline that the promotion ended, and where. */
  readonly parent: number;
  readonly switchLsn: number;
}

export interface StoredFailovers {
  readonly systemIdentifier: string;
  /** The totals include records that were dropped from the list. */
  readonly totals: { readonly failovers: number; readonly switchovers: number };
  /** Newest first. */
  readonly records: readonly StoredRecord[];
}

export function noFailovers(systemIdentifier: string): StoredFailovers {
  return { systemIdentifier, totals: { failovers: 0, switchovers: 0 }, records: [] };
}

/** @param fork the last line of the new timeline's history file */
export function recordOf({ oldWal, ...promotion }: Promotion, fork: HistoryEntry): StoredRecord {
  return {
    ...promotion,
    bytesLost: oldWal === null ? null : Math.max(0, oldWal.lsn - fork.switchLsn),
    // A shutdown LSN may be where the checkpoint record starts, so it proves only a loss of 0.
    bytesLostExact: oldWal?.isEnd === true && oldWal.lsn <= fork.switchLsn,
    parent: fork.timeline,
    switchLsn: fork.switchLsn,
  };
}

/** Returns `stored` itself if it has the record or may have dropped it: a repeated write counts once. */
export function withRecord(stored: StoredFailovers, record: StoredRecord): StoredFailovers {
  if (stored.records.some(({ timeline }) => timeline === record.timeline)) return stored;
  const records = newestRecords([record, ...stored.records]);
  if (!records.includes(record)) return stored;
  const total = record.kind === 'switchover' ? 'switchovers' : 'failovers';
  return { ...stored, totals: { ...stored.totals, [total]: stored.totals[total] + 1 }, records };
}

/** Makes the loss of the former primary `name` exact. Returns `stored` itself if there is nothing to correct. */
export function withWalEnd(
  stored: StoredFailovers,
  name: string,
  end: OwnWalEnd | null,
): StoredFailovers {
  const record = stored.records.find(
    ({ from, parent }) => from === name && parent === end?.timeline,
  );
  if (end === null || record === undefined || record.bytesLostExact) return stored;
  const bytesLost = end.lsn === 'replicated' ? 0 : end.lsn - record.switchLsn;
  // The member has less WAL than it once published or sent: its data directory was replaced or has lost files.
  if (bytesLost < (record.bytesLost ?? 0)) return stored;
  const exact = { ...record, bytesLost, bytesLostExact: true };
  return { ...stored, records: stored.records.map((one) => (one === record ? exact : one)) };
}

/** Adds the commits that `member` has counted beyond a fork. Returns `stored` itself if that tells nothing new. */
export function withCommits(
  stored: StoredFailovers,
  member: string,
  { id, commits, complete, timeline, forkLsn }: CommitCount,
): StoredFailovers {
  const record = stored.records.find(
    ({ parent, switchLsn }) => parent === timeline && switchLsn === forkLsn,
  );
  if (record === undefined) return stored;
  // A standby may have received only some of the former primary's commits.
  const discarded = { member, id, commits, complete: complete && member === record.from };
  const before = record.discarded ?? { commits: 0, complete: false };
  const isNews =
    commits === before.commits ? discarded.complete && !before.complete : commits > before.commits;
  if (!isNews) return stored;
  const counted = { ...record, discarded };
  return { ...stored, records: stored.records.map((one) => (one === record ? counted : one)) };
}

export function newestRecords(records: readonly StoredRecord[]): readonly StoredRecord[] {
  return [...records].sort((a, b) => b.timeline - a.timeline).slice(0, KEPT_RECORDS);
}
