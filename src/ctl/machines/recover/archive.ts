/** Finds out what the WAL archive has beyond a survivor's own WAL, and how much of that the survivor can replay. */
import { timelineOf } from '../../../backup/catalog.ts';
import { segmentAt } from '../../../backup/target.ts';
import { messageOf } from '../../../base/errors.ts';
import type { HistoryEntry, Position } from '../../../core/model/history.ts';
import { formatLsn } from '../../../core/model/lsn.ts';
import type { Commit } from '../../../machines/recovery/local-wal.ts';
import { historyName, isStub, parseHistory } from '../../../postgres/wal/history.ts';
import { segmentName } from '../../../postgres/wal/wal-math.ts';
import type { Listing } from './listing.ts';

/** Bounds the search if the command delivers a file for every name. */
const MOST_TIMELINES = 1000;
/** Without a listing, this many files are tried after a missing one, and before it. */
export const PROBED_SEGMENTS = 16;

export interface ArchiveFacts {
  /** Completes "the archive …": why commits in it may be out of reach. */
  readonly problem: string | null;
  /** It shows WAL or data that the survivor lacks and cannot replay. */
  readonly hasMore: boolean;
  /** The highest timeline that it knows, or the survivor's. */
  readonly timeline: number;
  /** The history files that lead to the WAL to be replayed, by name. */
  readonly histories: Readonly<Record<string, string>>;
  /** The last commit that the survivor lacks and can replay. */
  readonly commit: Commit | null;
  /** Where the WAL that the survivor can replay ends. It may be before the end of its own. Null: it replays none. */
  readonly end: Position | null;
  /** Its `restore` is null unless that reaches WAL which the survivor cannot. Null: the archive was not listed. */
  readonly listing: Listing | null;
}

/** All reject if the archive cannot be read. A missing file is null. */
export interface Archive {
  readonly segmentSize: number;
  history(timeline: number): Promise<string | null>;
  segment(name: string): Promise<{ readonly commit: Commit | null } | null>;
  /** Only with `tenure.backup`. */
  list?(): Promise<Listing>;
}

interface Route {
  readonly timeline: number;
  readonly history: readonly HistoryEntry[];
}

/** What a replay would achieve. `missing` is the first file that it would not read. */
interface Replay
  extends Pick<ArchiveFacts, 'problem' | 'hasMore' | 'histories' | 'commit' | 'end'> {
  readonly missing: string;
}

export async function inspectArchive(archive: Archive, own: Position): Promise<ArchiveFacts> {
  const found = new Map<number, string>();
  let listing: Listing | null = null;
  const timeline = (): number =>
    Math.max(own.timeline + found.size, timelineOf(listing?.lastSegment || '0'));
  try {
    for (let next = own.timeline + 1; found.size < MOST_TIMELINES; next++) {
      const text = await archive.history(next);
      if (text === null) break;
      found.set(next, text);
    }
    // Only now, because restore_command gives up on a dead mount much sooner.
    listing = (await archive.list?.()) ?? null;
    const { missing, ...replay } = await replayOf(archive, own, found, listing);
    if (listing === null) return { ...replay, timeline: timeline(), listing };
    const { elsewhere, lacks, restore, secondError } = listing;
    const isFurther = elsewhere !== null || (restore?.segment ?? '') >= missing;
    const outdated = lacks && `lacks the cluster's backup ${lacks}, and may be an outdated copy`;
    const unread = secondError
      ? `has a second repository that cannot be read (${secondError})`
      : null;
    return {
      ...replay,
      problem: elsewhere ?? replay.problem ?? outdated ?? unread,
      hasMore: elsewhere !== null || replay.hasMore,
      timeline: timeline(),
      listing: { ...listing, restore: isFurther ? restore : null },
    };
  } catch (error) {
    const problem = `cannot be read (${messageOf(error)})`;
    return {
      problem,
      hasMore: false,
      timeline: timeline(),
      histories: {},
      commit: null,
      end: null,
      listing,
    };
  }
}

async function replayOf(
  archive: Archive,
  own: Position,
  found: ReadonlyMap<number, string>,
  listing: Listing | null,
): Promise<Replay> {
  const size = archive.segmentSize;
  const newest = (await newestWithWal(archive, found)) ?? own.timeline;
  const route = { timeline: newest, history: parseHistory(found.get(newest) ?? '') };
  const fork = route.history.findLast(({ timeline }) => timeline <= own.timeline);
  if (newest !== own.timeline && (fork?.timeline !== own.timeline || fork.switchLsn < own.lsn))
    return {
      problem: `has WAL of timeline ${newest}, which left this machine's history at ${formatLsn(fork?.switchLsn ?? 0)}`,
      hasMore: true,
      histories: {},
      commit: null,
      end: null,
      missing: segmentName(newest, fork?.switchLsn ?? 0, size),
    };
  const needed = [...found].filter(([timeline]) => timeline <= newest);
  const histories = Object.fromEntries(
    needed.map(([timeline, text]) => [historyName(timeline), text]),
  );
  const { commit, end } = await follow(archive, own.lsn, route);
  const missing = segmentAt(route, end, size);
  const reached = { histories, commit, missing, end: { timeline: newest, lsn: end } };
  const later = listing?.lastSegment ?? (await probeAfter(archive, route, end));
  if (later >= missing) {
    const why = later === missing ? 'which its catalog lists' : `but goes on to ${later}`;
    const problem = `lacks WAL file ${missing}, ${why}`;
    return { ...reached, problem, hasMore: true };
  }
  const isKnownEnd = listing !== null || end > own.lsn || (await hasEarlier(archive, own, end));
  const doubt =
    "has none of this machine's last WAL files; it may not be mounted, or they have expired";
  return { ...reached, problem: isKnownEnd ? null : doubt, hasMore: false };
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

/** Reads every segment, because replay ends at the first gap. `end` is where the first missing one begins. */
async function follow(
  archive: Archive,
  from: number,
  route: Route,
): Promise<{ readonly commit: Commit | null; readonly end: number }> {
  const size = archive.segmentSize;
  let commit: Commit | null = null;
  for (let end = from - (from % size); ; end += size) {
    const segment = await archive.segment(segmentAt(route, end, size));
    if (segment === null) return { commit, end };
    if (segment.commit !== null && segment.commit.lsn >= from) commit = segment.commit;
  }
}

/** A file after the missing one at `end`. Empty: none was found. */
async function probeAfter(archive: Archive, route: Route, end: number): Promise<string> {
  const size = archive.segmentSize;
  const first = route.history.at(-1)?.switchLsn ?? 0;
  // The newest timeline was chosen for having this file.
  if (first >= end + size) return segmentName(route.timeline, first, size);
  for (let count = 1; count <= PROBED_SEGMENTS; count++) {
    const name = segmentAt(route, end + count * size, size);
    if ((await archive.segment(name)) !== null) return name;
  }
  return '';
}

/** `restore_command` reports every file as missing in an archive that is not mounted. */
async function hasEarlier(archive: Archive, { timeline }: Position, end: number): Promise<boolean> {
  const size = archive.segmentSize;
  const history = parseHistory((timeline > 1 && (await archive.history(timeline))) || '');
  for (let start = end - size; start >= Math.max(size, end - PROBED_SEGMENTS * size); start -= size)
    if ((await archive.segment(segmentAt({ timeline, history }, start, size))) !== null)
      return true;
  return false;
}
