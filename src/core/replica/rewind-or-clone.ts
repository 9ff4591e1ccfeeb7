/**
 * How a node that is not the leader comes to follow it: follow, rewind or clone, from timelines
 * and histories (rule S6, S7; contract 5.14; field D44–D48).
 */

import type { Parted, TimelineOwner } from '../model/dcs-records.ts';
import { type HistoryEntry, type Position, sharedUntil } from '../model/history.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Memory } from '../model/memory.ts';
import type {
  ControlFile,
  InterruptedWork,
  Known,
  TimelineClaims,
  UpstreamFacts,
} from '../model/model.ts';
import type { Settings } from '../model/settings.ts';
import { takenBy } from '../timeline/timeline-owner.ts';

export type Rejoin =
  | { readonly how: 'follow'; readonly why: string }
  /** `discardedBytes`: WAL after the point where both histories part. */
  | { readonly how: 'rewind'; readonly why: string; readonly discardedBytes: number | null }
  | { readonly how: 'clone'; readonly why: string }
  | { readonly how: 'wait'; readonly why: string }
  /** Only an operator can help; the data directory stays as it is. */
  | { readonly how: 'refuse'; readonly why: string };

export interface LocalHistory {
  readonly position: Known<Position>;
  readonly control: Known<ControlFile>;
  readonly interrupted: InterruptedWork | null;
  /** Ends of failed rejoins since the last success. */
  readonly failures: number;
  /** pg_rewind said that it cannot, or could not even begin again and again. */
  readonly rewindFailed: boolean;
  /** The leader has removed the WAL that comes next, and nothing else brings it. */
  readonly walGone: boolean;
  /** Timelines that this node promoted to, by its own journal. */
  readonly promotedHere: readonly number[];
  readonly promotedAs: Memory['promotedAs'];
  readonly owner: TimelineOwner | null;
  /** Of the timeline that its data are on; null: not known. */
  readonly history: readonly HistoryEntry[] | null;
  readonly parted: Parted | null;
  /** It has been a primary, and has not handed over to whoever leads now: numbers do not tell what it wrote, or beside whom. */
  readonly unasked: boolean;
}

export function rejoin(
  name: string,
  local: LocalHistory,
  leader: {
    readonly name: string;
    readonly checkpointDone: boolean;
    readonly facts: Known<UpstreamFacts>;
  },
  claims: TimelineClaims | null,
  settings: Settings,
): Rejoin {
  if (!leader.facts.known) {
    if (leader.facts.code === 'abandoned')
      return { how: 'wait', why: `waiting for ${leader.name} to report its timeline` };
    return { how: 'wait', why: `cannot ask ${leader.name} for its timeline: ${leader.facts.why}` };
  }
  const upstream = leader.facts.value;
  if (local.interrupted !== null)
    return afterInterruption(local.interrupted, upstream, local.control);
  if (!local.control.known) {
    return { how: 'wait', why: `cannot read pg_control: ${local.control.why}` };
  }
  const control = local.control.value;
  if (control.systemIdentifier !== upstream.systemIdentifier) {
    return {
      how: 'refuse',
      why: `the data directory has system identifier ${control.systemIdentifier}, ${leader.name} has ${upstream.systemIdentifier}: they are different clusters`,
    };
  }
  if (!local.position.known) {
    return { how: 'wait', why: `cannot find the end of the local WAL: ${local.position.why}` };
  }
  const position = local.position.value;
  const diverged =
    hiddenDivergence(name, local, upstream, claims) ?? divergence(position, upstream);
  if (diverged === null && upstream.inRecovery && local.unasked && upstream.sameWal !== true)
    return {
      how: 'wait',
      why: `waiting for the promotion of ${leader.name} before comparing WAL`,
    };
  if (diverged === null) {
    // Nothing here that the leader does not have; but S7: only with leave, and from a leader that is one.
    if (local.walGone && settings.removeDataDirectoryOnDivergedTimelines && !upstream.inRecovery)
      return { how: 'clone', why: `${leader.name} has removed the WAL after ${at(position)}` };
    return {
      how: 'follow',
      why: `the local WAL ends at ${at(position)}, which ${leader.name} also has`,
    };
  }
  if (upstream.inRecovery) {
    return { how: 'wait', why: `${diverged.why}; ${leader.name} is not promoted yet` };
  }
  return repair(diverged, leader, control, local, settings);
}

/** Equal numbers with other contents: nothing but these looks would keep PostgreSQL from mixing the two (S6). */
export function hiddenDivergence(
  name: string,
  local: LocalHistory,
  upstream: UpstreamFacts,
  claims: TimelineClaims | null,
): Divergence | null {
  if (!local.position.known) return null;
  const position = local.position.value;
  return (
    takenTwice(name, position, local, claims) ??
    otherBeginning(position, local.history, upstream) ??
    besideLeader(position, upstream) ??
    partedBefore(position, local.parted, upstream)
  );
}

interface Divergence {
  readonly why: string;
  readonly discardedBytes: number | null;
  /** pg_rewind cannot see it: same timeline number, other contents (S6). */
  readonly sameNumber: boolean;
}

/**
 * A standby took writes while another member led: `standby.signal` was removed by hand, or somebody started it without
 * the daemon. Neither a number nor a position tells, and replay of the leader's WAL would damage the data.
 */
function besideLeader({ timeline }: Position, { name, sameWal }: UpstreamFacts): Divergence | null {
  if (sameWal !== false) return null;
  return {
    why: `this server accepted writes on timeline ${timeline} as a second primary: its WAL differs from that of ${name}`,
    discardedBytes: null,
    sameNumber: true,
  };
}

/** The WAL that told is gone by now, or nobody could be asked for it. */
function partedBefore(
  { timeline }: Position,
  parted: Parted | null,
  upstream: UpstreamFacts,
): Divergence | null {
  if (parted?.timeline !== timeline || upstream.sameWal === true) return null;
  if (sharedUntil(timeline, upstream) === null) return null;
  return { why: parted.why, discardedBytes: null, sameNumber: true };
}

/** The number was claimed again, by another member: equal numbers hide different contents. */
function takenTwice(
  name: string,
  { timeline }: Position,
  { promotedHere, promotedAs, owner }: LocalHistory,
  claims: TimelineClaims | null,
): Divergence | null {
  const here = promotedHere.includes(timeline);
  const origin = here ? { timeline, leader: promotedAs[timeline] ?? name } : owner;
  const holder = origin?.timeline === timeline ? takenBy(origin, claims) : null;
  if (holder === null) return null;
  const whose = here ? 'this member was promoted' : `this member followed ${origin?.leader}`;
  return {
    why: `${whose} to timeline ${timeline}, which was reserved by ${holder}`,
    discardedBytes: null,
    sameNumber: true,
  };
}

/**
 * Two members were promoted to one number, and no claim tells: one by hand, say, while its daemon was down. PostgreSQL
 * compares numbers alone, and would stream other rows into these data (rule S6).
 */
function otherBeginning(
  { timeline }: Position,
  own: readonly HistoryEntry[] | null,
  upstream: UpstreamFacts,
): Divergence | null {
  if (own === null || sharedUntil(timeline, upstream) === null) return null;
  const theirs = upstream.history.filter((entry) => entry.timeline < timeline);
  const [here, there] = [own, theirs].map((history) => {
    const from = history.at(-1);
    return from === undefined
      ? 'the beginning'
      : at({ timeline: from.timeline, lsn: from.switchLsn });
  });
  if (here === there) return null;
  return {
    why: `the local timeline ${timeline} began at ${here}, that of ${upstream.name} at ${there}`,
    discardedBytes: null,
    sameNumber: true,
  };
}

function divergence(position: Position, upstream: UpstreamFacts): Divergence | null {
  const shared = sharedUntil(position.timeline, upstream);
  if (shared === null) {
    return {
      why: `timeline ${position.timeline} is not an ancestor of timeline ${upstream.timeline} of ${upstream.name}`,
      discardedBytes: null,
      sameNumber: false,
    };
  }
  if (position.lsn <= shared) return null;
  return {
    why: `the local WAL ends at ${at(position)}, ${position.lsn - shared} bytes after ${upstream.name} left timeline ${position.timeline} at ${formatLsn(shared)}`,
    discardedBytes: position.lsn - shared,
    sameNumber: false,
  };
}

function repair(
  diverged: Divergence,
  leader: { readonly name: string; readonly checkpointDone: boolean },
  control: ControlFile,
  local: LocalHistory,
  settings: Settings,
): Rejoin {
  const mayClone = settings.removeDataDirectoryOnDivergedTimelines;
  if (diverged.sameNumber) {
    return mayClone
      ? {
          how: 'clone',
          why: `${diverged.why}; pg_rewind cannot distinguish timelines with the same number`,
        }
      : refuse(diverged.why, 'pg_rewind cannot distinguish timelines with the same number', REMOVE);
  }
  const rewindable = control.dataChecksums || control.walLogHints;
  // Without leave to clone it is tried again, with pauses: what was missing may be there by then, and
  // nothing else could ever bring this node back.
  const giveUp = local.rewindFailed && (mayClone || settings.removeDataDirectoryOnRewindFailure);
  if (settings.usePgRewind && rewindable && !giveUp) {
    // Before that checkpoint pg_control of the leader still names the old timeline, and pg_rewind
    // finds nothing to do (field D47).
    if (!leader.checkpointDone) {
      return {
        how: 'wait',
        why: `${diverged.why}; waiting for the first checkpoint of ${leader.name} after its promotion`,
      };
    }
    return { how: 'rewind', why: diverged.why, discardedBytes: diverged.discardedBytes };
  }
  const noRewind = !settings.usePgRewind
    ? 'use_pg_rewind is off'
    : local.rewindFailed
      ? 'pg_rewind failed'
      : 'neither data checksums nor wal_log_hints are on';
  if (mayClone || giveUp) {
    return { how: 'clone', why: `${diverged.why}; ${noRewind}` };
  }
  const because = `${noRewind}, and removing the data directory is not allowed`;
  return refuse(diverged.why, because, `use_pg_rewind or ${REMOVE}`);
}

const REMOVE = 'remove_data_directory_on_diverged_timelines';

function refuse(why: string, because: string, allow: string): Rejoin {
  return { how: 'refuse', why: `${why}; ${because}: enable ${allow}, or reinitialize this member` };
}

/** An unfinished clone or rewind left a directory that must not be started (S7, field D48). */
function afterInterruption(
  work: InterruptedWork,
  upstream: UpstreamFacts,
  control: Known<ControlFile>,
): Rejoin {
  if (
    control.known &&
    control.value.systemIdentifier !== upstream.systemIdentifier &&
    work === 'rewind'
  ) {
    return {
      how: 'refuse',
      why: `an interrupted rewind left system identifier ${control.value.systemIdentifier}, ${upstream.name} has ${upstream.systemIdentifier}: they are different clusters`,
    };
  }
  if (upstream.inRecovery) {
    return {
      how: 'wait',
      why: `an interrupted ${work} has to be replaced by a clone; ${upstream.name} is not promoted yet`,
    };
  }
  return {
    how: 'clone',
    why: `a ${work} was interrupted, so the data directory is incomplete`,
  };
}

function at(position: Position): string {
  return `${formatLsn(position.lsn)} on timeline ${position.timeline}`;
}
