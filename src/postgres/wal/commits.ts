/** Reads the commit records of a range of WAL with pg_waldump. */
import { formatLsn, parseLsn } from '../../core/model/lsn.ts';
import { type RunRequest, run } from '../exec/run.ts';

const COMMIT =
  /\/ *(\d+), tx: +(\d+), lsn: (\w+\/\w+),.*? desc: COMMIT(?:_PREPARED (\d+):)? (\S+ \S+ UTC)(?:.*?; subxacts:((?: \d+)+))?/;

export interface Commit {
  readonly lsn: number;
  /** Of the record, in bytes. */
  readonly length: number;
  readonly xid: number;
  readonly subtransactions: readonly number[];
  /** Such as `2026-03-01 14:05:00.123456 UTC`. */
  readonly time: string;
}

export interface CommitSearch
  extends Pick<RunRequest, 'clock' | 'signal' | 'stallMs' | 'timeoutMs'> {
  readonly waldump: string;
  readonly folder: string;
  /** The one in the names of the files. */
  readonly timeline: number;
  readonly from: number;
  readonly to: number;
}

/** Null: the line of pg_waldump shows another kind of record. */
export function parseCommit(line: string): Commit | null {
  const [, length, xid, lsn, prepared, time, subtransactions] = COMMIT.exec(line) ?? [];
  if (lsn === undefined || time === undefined) return null;
  return {
    lsn: parseLsn(lsn),
    length: Number(length),
    xid: Number(prepared ?? xid),
    subtransactions: subtransactions?.trim().split(' ').map(Number) ?? [],
    time,
  };
}

/** @returns false if some of that WAL could not be read */
export async function readCommits(
  { waldump, folder, timeline, from, to, ...limits }: CommitSearch,
  onCommit: (commit: Commit) => void,
): Promise<boolean> {
  let rest = '';
  const onOutput = (chunk: Buffer): void => {
    const lines = (rest + chunk.toString('latin1')).split('\n');
    rest = lines.pop() ?? '';
    for (const commit of lines.map(parseCommit)) if (commit !== null) onCommit(commit);
  };
  const range = ['-t', String(timeline), '-s', formatLsn(from), '-e', formatLsn(to)];
  const { exitCode } = await run({
    ...limits,
    file: waldump,
    args: ['--rmgr=Transaction', '-p', folder, ...range],
    env: { TZ: 'UTC' },
    onOutput,
  });
  return exitCode === 0;
}
