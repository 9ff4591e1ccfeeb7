/** Finds the commits that a stopped server has and its source lacks. Changes nothing in the data directory. */
import { join } from 'node:path';
import { exists } from '../../base/files.ts';
import type { HistoryEntry } from '../../core/model/history.ts';
import type { UpstreamFacts, WalPoint } from '../../core/model/model.ts';
import { filesIn, matchesName } from '../archive/wal-files.ts';
import type { Source } from '../exec/tool-progress.ts';
import { type Parts, readControl, timeoutsOf, toolFor } from '../parts.ts';
import { readCommits, widened } from '../wal/commits.ts';
import type { ControlData } from '../wal/controlfile.ts';
import { forkOf, type Stretch, segmentIn, stretchesAfter } from '../wal/fork.ts';
import { readHistory } from '../wal/history.ts';
import { onOneTimeline } from '../wal/records.ts';
import { findWalEnd } from '../wal/wal-end.ts';
import { recordEnd } from '../wal/wal-math.ts';
import { findHiddenFork } from './hidden-fork.ts';

/** The server that the data directory is about to follow. */
export interface Target {
  readonly source: Source;
  readonly facts: UpstreamFacts;
}

export interface Divergence {
  readonly control: ControlData;
  readonly history: readonly HistoryEntry[];
  readonly end: WalPoint;
  readonly forkLsn: number;
  /** False: the fork may be earlier. */
  readonly isExact: boolean;
}

export interface Segment {
  readonly name: string;
  /** The commits that end in this segment or an earlier one, and the end of the last of them. */
  readonly commits: number;
  readonly endLsn: number;
}

export interface Found {
  /** Up to the one in which the last commit ends. */
  readonly segments: readonly Segment[];
  /** Of the first and the last commit, ISO 8601. */
  readonly times: readonly string[];
  /** Why there may be more commits. */
  readonly unread: string | null;
}

/** Null: the data directory is empty, incomplete, of another cluster, or has no WAL that the source lacks. */
export async function findDivergence(parts: Parts, target: Target): Promise<Divergence | null> {
  const { places, markers, clock } = parts;
  const { facts } = target;
  // Unfinished work has mixed the files, and the WAL was kept before it began.
  if ((await markers.read()) !== null) return null;
  if (!(await exists(join(places.dataDir, 'global', 'pg_control')))) return null;
  const control = await readControl(parts);
  if (control.systemIdentifier !== facts.systemIdentifier) return null;
  const waldump = await toolFor(parts, 'pg_waldump');
  const timeoutMs = timeoutsOf(parts).stallMs;
  const end = await findWalEnd({ places, control, waldump, clock, timeoutMs });
  const { entries: history } = await readHistory(places.wal, end.timeline);
  const own = { timeline: end.timeline, history };
  const shared = forkOf(own, end.lsn, facts);
  // A standby that has not got that far may still follow this member's timeline.
  if (facts.inRecovery && facts.lsn <= shared) return null;
  const hidden = facts.inRecovery
    ? null
    : await findHiddenFork(parts, target.source, own, shared, control.walSegmentSize);
  const fork = hidden ?? { forkLsn: shared, isExact: true };
  return fork.forkLsn < end.lsn ? { control, history, end, ...fork } : null;
}

export async function findCommits(
  parts: Parts,
  { control, history, end, forkLsn, isExact }: Divergence,
  limits: { readonly signal: AbortSignal; readonly timeoutMs: number },
): Promise<Found> {
  const size = control.walSegmentSize;
  const stretches = stretchesAfter({ timeline: end.timeline, history }, end.lsn, forkLsn);
  const { names, first } = await lastSegments(parts.places.wal, stretches, size);
  const gone = 'PostgreSQL had already removed a part of the WAL beyond the fork';
  if (names.length === 0) return { segments: [], times: [], unread: gone };
  const own = names.map((name) => ({ name, commits: 0, endLsn: 0 }));
  let times: string[] = [];
  const range = {
    from: Math.max(forkLsn, first),
    to: Math.min(end.lsn, first + names.length * size),
  };
  const waldump = await toolFor(parts, 'pg_waldump');
  const search = { waldump, clock: parts.clock, ...range, ...limits };
  const isRead = await onOneTimeline({ folder: parts.places.wal, names, first, size }, (links) =>
    readCommits({ ...search, ...links }, ({ lsn, length, time }) => {
      const endLsn = recordEnd(lsn, length, size);
      const segment = own[Math.floor((endLsn - 1 - first) / size)];
      if (segment === undefined) return;
      times = widened(times, time);
      segment.commits += 1;
      segment.endLsn = Math.max(segment.endLsn, endLsn);
    }),
  );
  const segments: Segment[] = [];
  for (const one of own.slice(0, own.findLastIndex(({ commits }) => commits > 0) + 1)) {
    const { commits = 0, endLsn = 0 } = segments.at(-1) ?? {};
    segments.push({ name: one.name, commits: commits + one.commits, endLsn: one.endLsn || endLsn });
  }
  const unreadable = isRead ? null : 'pg_waldump could not read all of the WAL beyond the fork';
  return {
    segments,
    times: times.map((time) => new Date(time.replace(' ', 'T').replace(' UTC', 'Z')).toISOString()),
    unread: first > forkLsn || !isExact ? gone : unreadable,
  };
}

/** The last run of consecutive segments that pg_wal still has, and the LSN at which it begins. */
async function lastSegments(
  wal: string,
  stretches: readonly Stretch[],
  size: number,
): Promise<{ readonly names: readonly string[]; readonly first: number }> {
  const [from, to] = [stretches[0]?.from ?? 0, stretches.at(-1)?.to ?? 0];
  const files = new Set(await filesIn(wal));
  const names: string[] = [];
  let first = 0;
  for (let start = Math.ceil(to / size) * size - size; start + size > from; start -= size) {
    const name = segmentIn(stretches, start, size);
    if (files.has(name) && (await matchesName(join(wal, name), name))) {
      names.push(name);
      first = start;
    } else if (names.length > 0) break;
  }
  return { names: names.reverse(), first };
}
