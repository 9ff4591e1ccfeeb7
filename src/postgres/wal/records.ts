/** Reads the records of a range of WAL with pg_waldump. */

import { symlink } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { temporaryFolder } from '../../base/files.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import { type RunRequest, run } from '../exec/run.ts';
import { segmentName } from './wal-math.ts';

export interface WalSearch extends Pick<RunRequest, 'clock' | 'signal' | 'stallMs' | 'timeoutMs'> {
  readonly waldump: string;
  readonly folder: string;
  /** The one in the names of the files. */
  readonly timeline: number;
  readonly from: number;
  readonly to: number;
}

/**
 * Passes on the text of each record of one resource manager. Before version 15, pg_waldump can select only one.
 * @returns false if some of that WAL could not be read
 */
export async function readWalRecords(
  { waldump, folder, timeline, from, to, ...limits }: WalSearch,
  resourceManager: 'Transaction' | 'Heap' | 'Heap2' | 'Storage' | 'Standby',
  onRecord: (text: string) => void,
): Promise<boolean> {
  let rest = '';
  const onOutput = (chunk: Buffer): void => {
    const records = (rest + chunk.toString('latin1')).split('\nrmgr: ');
    rest = records.pop() ?? '';
    for (const record of records) onRecord(record);
  };
  const range = ['-t', String(timeline), '-s', formatLsn(from), '-e', formatLsn(to)];
  const { exitCode } = await run({
    ...limits,
    file: waldump,
    args: [`--rmgr=${resourceManager}`, '-p', folder, ...range],
    env: { TZ: 'UTC' },
    onOutput,
  });
  onRecord(rest);
  return exitCode === 0;
}

export interface ConsecutiveSegments {
  readonly folder: string;
  readonly names: readonly string[];
  /** The LSN at which the first one begins. */
  readonly first: number;
  readonly size: number;
}

/** pg_waldump does not follow timeline switches. `work` gets a folder with links that are named as if on timeline 1. */
export async function onOneTimeline<T>(
  { folder, names, first, size }: ConsecutiveSegments,
  work: (links: Pick<WalSearch, 'folder' | 'timeline'>) => Promise<T>,
): Promise<T> {
  await using links = await temporaryFolder('tenure-');
  for (const [index, name] of names.entries())
    await symlink(
      resolve(folder, name),
      join(links.path, segmentName(1, first + index * size, size)),
    );
  return await work({ folder: links.path, timeline: 1 });
}
