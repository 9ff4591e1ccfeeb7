/**
 * Whether a second cluster may be using the stanza, as after a drill or a mistaken promotion. Retention would count
 * the backups of both, and pgBackRest would remove all WAL of the lower timeline. Pure.
 */
import { sharedUntil } from '../core/model/history.ts';
import { lastSwitchAt } from './abandoned-histories.ts';
import type { ArchiveListing } from './archive-listing.ts';
import { type Backup, type Lineage, timelineOf } from './catalog.ts';
import { newestRecord } from './cluster-record.ts';
import { isoSeconds } from './survey.ts';
import { archiveEnd } from './target.ts';

/** Twice the default interval of the backups, which make even an idle cluster archive WAL. */
const QUIET_MS = 2 * 86_400_000;
/** The former primary archives its last files after the switch of a restore in place. */
const AFTER_SWITCH_MS = 10 * 60_000;

export interface StanzaFacts {
  /** The cluster that applies retention. */
  readonly scope: string;
  /** That cluster's timeline, which need not be the newest in the archive. */
  readonly own: Pick<Lineage, 'timeline' | 'history'>;
  /** Of all PostgreSQL versions, oldest first. */
  readonly backups: readonly Backup[];
  readonly segments: Pick<ArchiveListing, 'get' | 'lastSegments'>;
  readonly segmentSize: number;
  /** Epoch ms. */
  readonly now: number;
}

/** Why no backup may expire now, and for how long. Null: the stanza has only one living history. */
export function otherHistory(facts: StanzaFacts): string | null {
  return laterTimeline(facts) ?? recentForeignWal(facts) ?? recentTakeover(facts);
}

/**
 * Reports a later timeline than this cluster's in the archive. This reason never expires, because a restore goes on
 * following that timeline.
 */
function laterTimeline({ own, segments }: StanzaFacts): string | null {
  const newest = timelineOf(segments.lastSegments().at(-1) ?? '0');
  if (newest <= own.timeline) return null;
  return `another server has archived timeline ${newest}, while this cluster is on timeline ${own.timeline}. Give this cluster a new tenure.backup.stanza`;
}

function recentForeignWal({ own, segments, segmentSize, now }: StanzaFacts): string | null {
  // A restore in place abandons a history on purpose.
  const since = Math.max(now - QUIET_MS, lastSwitchAt(own.history) + AFTER_SWITCH_MS);
  const [newest] = segments
    .lastSegments()
    .filter((name) => {
      // The segment that holds the fork does not count, because an ordinary failover may leave one.
      const start = archiveEnd({ lastSegment: name }, segmentSize) - segmentSize;
      return start >= (sharedUntil(timelineOf(name), own) ?? 0);
    })
    .map((name) => ({ name, at: segments.get(name)?.at ?? now }))
    .sort((a, b) => b.at - a.at);
  if (newest === undefined || newest.at < since) return null;
  return `WAL file ${newest.name} is not in this cluster's history, and its server may still run. Retention resumes at ${isoSeconds(newest.at + QUIET_MS)} if no more arrives`;
}

/** The cluster that used the stanza before this one may be idle or off, and so have archived nothing since. */
function recentTakeover({ scope, backups, now }: StanzaFacts): string | null {
  const scopes = backups.map((backup) => newestRecord([backup])?.scope ?? scope);
  const last = scopes.findLastIndex((one) => one !== scope);
  if (last < 0) return null;
  const end = (backups[last + 1]?.at ?? now) + QUIET_MS;
  if (end <= now) return null;
  return `cluster ${scopes[last]} took backup ${backups[last]?.label}, and may still need it. Retention resumes at ${isoSeconds(end)} if that cluster archives no more`;
}
