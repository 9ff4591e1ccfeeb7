/** Finds out what the WAL archive has beyond a survivor's own WAL, with the `restore_command` that will replay it. */
import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { exists, readIfThere } from '../../base/files.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import { runInDataDirectory } from '../../postgres/archive/commands.ts';
import { restoreFiles, wrapRestoreCommand } from '../../postgres/archive/restore-wrapper.ts';
import { historyName, isStub, parseHistory } from '../../postgres/wal/history.ts';
import type { WalSearch } from '../../postgres/wal/wal-end.ts';
import { segmentName } from '../../postgres/wal/wal-math.ts';
import { type Commit, lastCommitIn } from './local-wal.ts';

/** Bounds the search if the command delivers a file for every name. */
const MOST_TIMELINES = 1000;

export interface ArchiveFacts {
  /** Completes "the archive …": why commits in it may be out of reach. */
  readonly problem: string | null;
  /** The highest timeline that it has a history file for, or the survivor's. */
  readonly timeline: number;
  /** The history files that lead to the WAL to be replayed, by name. */
  readonly histories: Readonly<Record<string, string>>;
  /** The last commit that the survivor lacks and can replay. */
  readonly commit: Commit | null;
}

/** Both resolve with null for a missing file, and reject if the archive cannot be read. */
export interface Archive {
  readonly segmentSize: number;
  history(timeline: number): Promise<string | null>;
  segment(name: string): Promise<{ readonly commit: Commit | null } | null>;
}

interface Position {
  readonly timeline: number;
  readonly lsn: number;
}

export function archiveOf(
  wal: WalSearch,
  command: string,
  onFetch: (name: string) => void,
): Archive {
  const { places, clock, timeoutMs: stallMs } = wal;
  const scratch = join(places.stateDir, `recover.${process.pid}`);
  const files = restoreFiles(scratch);
  const fetch = async <T>(name: string, read: (path: string) => Promise<T>): Promise<T | null> => {
    const path = join(scratch, name);
    onFetch(name);
    await mkdir(scratch, { recursive: true });
    try {
      const wrapped = `${wrapRestoreCommand(command, files)}; exit 0`;
      await runInDataDirectory({ places, clock, stallMs }, 'restore_command', wrapped, path);
      const failure = await readIfThere(files.failure);
      if (failure !== null)
        throw new Error(`restore_command fails on ${failure.trim().replace(' ', ': ')}`);
      return (await exists(path)) ? await read(path) : null;
    } finally {
      await rm(scratch, { recursive: true, force: true });
    }
  };
  return {
    segmentSize: wal.control.walSegmentSize,
    history: (timeline) => fetch(historyName(timeline), (path) => readFile(path, 'utf8')),
    segment: (name) => fetch(name, async (path) => ({ commit: await lastCommitIn(wal, path) })),
  };
}

export async function inspectArchive(archive: Archive, own: Position): Promise<ArchiveFacts> {
  const found = new Map<number, string>();
  const nothing = (problem: string | null): ArchiveFacts => ({
    problem,
    timeline: own.timeline + found.size,
    histories: {},
    commit: null,
  });
  try {
    for (let next = own.timeline + 1; found.size < MOST_TIMELINES; next++) {
      const text = await archive.history(next);
      if (text === null) break;
      found.set(next, text);
    }
    const newest = (await newestWithWal(archive, found)) ?? own.timeline;
    const ancestors = parseHistory(found.get(newest) ?? '');
    const fork = ancestors.findLast(({ timeline }) => timeline <= own.timeline);
    if (newest !== own.timeline && (fork?.timeline !== own.timeline || fork.switchLsn < own.lsn))
      return nothing(
        `has WAL of timeline ${newest}, which left this machine's history at ${formatLsn(fork?.switchLsn ?? 0)}`,
      );
    const needed = [...found].filter(([timeline]) => timeline <= newest);
    const histories = Object.fromEntries(
      needed.map(([timeline, text]) => [historyName(timeline), text]),
    );
    return { ...nothing(null), histories, ...(await follow(archive, own.lsn, newest, ancestors)) };
  } catch (error) {
    return nothing(`cannot be read (${messageOf(error)})`);
  }
}

/** A primary that was lost soon after its promotion has archived only its history file. */
async function newestWithWal(
  archive: Archive,
  histories: ReadonlyMap<number, string>,
): Promise<number | null> {
  for (const [timeline, text] of [...histories].reverse()) {
    const first = segmentName(
      timeline,
      parseHistory(text).at(-1)?.switchLsn ?? 0,
      archive.segmentSize,
    );
    if (!isStub(text) && (await archive.segment(first)) !== null) return timeline;
  }
  return null;
}

/** Reads every segment, because replay ends at the first gap. */
async function follow(
  archive: Archive,
  from: number,
  newest: number,
  ancestors: ReturnType<typeof parseHistory>,
): Promise<Pick<ArchiveFacts, 'commit' | 'problem'>> {
  const size = archive.segmentSize;
  let commit: Commit | null = null;
  for (let start = from - (from % size); ; start += size) {
    const timeline =
      ancestors.find(({ switchLsn }) => switchLsn >= start + size)?.timeline ?? newest;
    const name = segmentName(timeline, start, size);
    const segment = await archive.segment(name);
    if (segment === null)
      return {
        commit,
        problem:
          timeline === newest ? null : `has WAL of timeline ${newest}, but lacks ${name} before it`,
      };
    if (segment.commit !== null && segment.commit.lsn >= from) commit = segment.commit;
  }
}
