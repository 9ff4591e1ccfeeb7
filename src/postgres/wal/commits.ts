/** Reads the commit records of a range of WAL with pg_waldump. */
import { parseLsn } from '../../core/model/lsn.ts';
import { readWalRecords, type WalSearch } from './records.ts';

/** The identifier of a prepared transaction is a user's text, and may contain anything. */
const RECORD =
  /\/ *(?<length>\d+), tx: +(?<xid>\d+), lsn: (?<lsn>\w+\/\w+), prev \S+ desc: (?:(?<kind>COMMIT|ABORT)(?:_PREPARED (?<prepared>\d+):)?|PREPARE gid .*:) (?<time>\S+ \S+ UTC)(?:; rels:(?<removedFiles>[^;]*))?(?:.*?; subxacts:(?<subtransactions>(?: \d+)+))?/s;

export interface Commit {
  readonly lsn: number;
  /** Of the record, in bytes. */
  readonly length: number;
  readonly xid: number;
  readonly subtransactions: readonly number[];
  /** The paths of the files that it removes, separated by spaces. */
  readonly removedFiles: string;
  /** Such as `2026-03-01 14:05:00.123456 UTC`. */
  readonly time: string;
  /** The record is that of PREPARE TRANSACTION. */
  readonly isOnlyPrepared: boolean;
}

/** The earliest and the latest. Texts of this form sort by time. */
export const widened = (times: readonly string[], time: string): string[] =>
  [...times, time, time].sort().toSpliced(1, times.length);

/**
 * A transaction that is still prepared at the end counts as a commit, because its client was promised that it can be
 * committed. These come last, and the others in the order of the WAL.
 * @returns false if some of that WAL could not be read
 */
export async function readCommits(
  search: WalSearch,
  onCommit: (commit: Commit) => void,
): Promise<boolean> {
  const prepared = new Map<number, Commit>();
  const onRecord = (text: string): void => {
    const found = RECORD.exec(text)?.groups;
    if (found?.lsn === undefined || found.time === undefined) return;
    const commit: Commit = {
      lsn: parseLsn(found.lsn),
      length: Number(found.length),
      xid: Number(found.prepared ?? found.xid),
      subtransactions: found.subtransactions?.trim().split(' ').map(Number) ?? [],
      removedFiles: found.removedFiles ?? '',
      time: found.time,
      isOnlyPrepared: found.kind === undefined,
    };
    if (commit.isOnlyPrepared) prepared.set(commit.xid, commit);
    else prepared.delete(commit.xid);
    if (found.kind === 'COMMIT') onCommit(commit);
  };
  const isRead = await readWalRecords(search, 'Transaction', onRecord);
  for (const commit of prepared.values()) onCommit(commit);
  return isRead;
}
