/** Reads the commit records of a range of WAL with pg_waldump. */
import { formatLsn, parseLsn } from '../../core/model/lsn.ts';
import { type RunRequest, run } from '../exec/run.ts';

/** The identifier of a prepared transaction is a user's text, and may contain anything. */
const RECORD =
  /\/ *(?<length>\d+), tx: +(?<xid>\d+), lsn: (?<lsn>\w+\/\w+), prev \S+ desc: (?:(?<kind>COMMIT|ABORT)(?:_PREPARED (?<prepared>\d+):)?|PREPARE gid .*:) (?<time>\S+ \S+ UTC)(?:.*?; subxacts:(?<subtransactions>(?: \d+)+))?/s;

export interface Commit {
  readonly lsn: number;
  /** Of the record, in bytes. */
  readonly length: number;
  readonly xid: number;
  readonly subtransactions: readonly number[];
  /** Such as `2026-03-01 14:05:00.123456 UTC`. */
  readonly time: string;
  /** The record is that of PREPARE TRANSACTION. */
  readonly isOnlyPrepared: boolean;
}

/** The earliest and the latest. Texts of this form sort by time. */
export const widened = (times: readonly string[], time: string): string[] =>
  [...times, time, time].sort().toSpliced(1, times.length);

export interface CommitSearch
  extends Pick<RunRequest, 'clock' | 'signal' | 'stallMs' | 'timeoutMs'> {
  readonly waldump: string;
  readonly folder: string;
  /** The one in the names of the files. */
  readonly timeline: number;
  readonly from: number;
  readonly to: number;
}

/**
 * A transaction that is still prepared at the end counts as a commit, because its client was promised that it can be
 * committed. These come last, and the others in the order of the WAL.
 * @returns false if some of that WAL could not be read
 */
export async function readCommits(
  { waldump, folder, timeline, from, to, ...limits }: CommitSearch,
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
      time: found.time,
      isOnlyPrepared: found.kind === undefined,
    };
    if (commit.isOnlyPrepared) prepared.set(commit.xid, commit);
    else prepared.delete(commit.xid);
    if (found.kind === 'COMMIT') onCommit(commit);
  };
  let rest = '';
  const onOutput = (chunk: Buffer): void => {
    const records = (rest + chunk.toString('latin1')).split('\nrmgr: ');
    rest = records.pop() ?? '';
    records.forEach(onRecord);
  };
  const range = ['-t', String(timeline), '-s', formatLsn(from), '-e', formatLsn(to)];
  const { exitCode } = await run({
    ...limits,
    file: waldump,
    args: ['--rmgr=Transaction', '-p', folder, ...range],
    env: { TZ: 'UTC' },
    onOutput,
  });
  onRecord(rest);
  for (const commit of prepared.values()) onCommit(commit);
  return exitCode === 0;
}
