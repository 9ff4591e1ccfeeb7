/**
 * Decides from timelines and their histories whether a member can follow the leader, or needs a rewind or a clone
 * (rules S6, S7; field D44–D48).
 */

import type { TimelineDivergence, TimelineOwner } from '../model/dcs-records.ts';
import { formatPosition, type HistoryEntry, type Position, sharedUntil } from '../model/history.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Memory } from '../model/memory.ts';
import type {
  ControlFile,
  InterruptedWork,
  Known,
  TimelineReservations,
  UpstreamFacts,
} from '../model/model.ts';
import type { Settings } from '../model/settings.ts';
import { takenBy } from '../timeline/timeline-owner.ts';

export type Rejoin =
  | { readonly how: 'follow'; readonly why: string }
  | { readonly how: 'rewind'; readonly why: string }
  | { readonly how: 'clone'; readonly why: string }
  | { readonly how: 'wait'; readonly why: string }
  /** Only an operator can help; the data directory stays as it is. */
  | { readonly how: 'refuse'; readonly why: string };

export interface LocalHistory {
  readonly position: Known<Position>;
  readonly control: Known<ControlFile>;
  readonly interrupted: InterruptedWork | null;
  /** pg_rewind failed, or repeatedly could not begin. */
  readonly rewindFailed: boolean;
  /** The leader has removed the WAL that comes next, and no other source supplies it. */
  readonly walGone: boolean;
  /** The timelines that this member was promoted to, according to its node state. */
  readonly promotedHere: readonly number[];
  readonly promotedAs: Memory['promotedAs'];
  readonly owner: TimelineOwner | null;
  /** The history of the local timeline; null if unknown. */
  readonly history: readonly HistoryEntry[] | null;
  readonly parted: TimelineDivergence | null;
  /** The data is a former primary's that did not switch over, so timeline numbers cannot rule out divergence. */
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
  claims: TimelineReservations | null,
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
    // The data has not diverged. A clone needs the operator's permission and a promoted leader (S7).
    if (local.walGone && settings.removeDataDirectoryOnDivergedTimelines && !upstream.inRecovery)
      return {
        how: 'clone',
        why: `${leader.name} has removed the WAL after ${formatPosition(position)}`,
      };
    return {
      how: 'follow',
      why: `the local WAL ends at ${formatPosition(position)}, which ${leader.name} also has`,
    };
  }
  if (upstream.inRecovery) {
    return { how: 'wait', why: `${diverged.why}; ${leader.name} is not promoted yet` };
  }
  return repair(diverged, leader, control, local, settings);
}

/** Detects different WAL under the same timeline number, which PostgreSQL itself would mix (S6). */
export function hiddenDivergence(
  name: string,
  local: LocalHistory,
  upstream: UpstreamFacts,
  claims: TimelineReservations | null,
): Divergence | null {
  if (!local.position.known) return null;
  const position = local.position.value;
  return (
    takenTwice(name, position, local, claims) ??
    otherBeginning(position, local.history, upstream) ??
    otherWalOnTimeline(position, upstream) ??
    rememberedDivergence(position, local.parted, upstream)
  );
}

interface Divergence {
  readonly why: string;
  /** The WAL differs under the same timeline number, which pg_rewind cannot detect (S6). */
  readonly sameNumber: boolean;
}

/**
 * A standby accepted writes while another member led, because `standby.signal` was removed or it was started without
 * the daemon. Or the primary lost the end of its WAL and was started on the same timeline. The timeline and LSN do not show this, and replaying the leader's WAL would corrupt the data.
 */
function otherWalOnTimeline(
  { timeline }: Position,
  { name, sameWal }: UpstreamFacts,
): Divergence | null {
  if (sameWal !== false) return null;
  return {
    why: `this server accepted writes on timeline ${timeline} as a second primary, or ${name} has lost some: its WAL differs from that of ${name}`,
    sameNumber: true,
  };
}

/** Uses the remembered divergence when the WAL that showed it is gone or cannot be fetched. */
function rememberedDivergence(
  { timeline }: Position,
  parted: TimelineDivergence | null,
  upstream: UpstreamFacts,
): Divergence | null {
  if (parted?.timeline !== timeline || (upstream.sameWal === true && !parted.replayed)) return null;
  if (sharedUntil(timeline, upstream) === null) return null;
  return { why: parted.why, sameNumber: true };
}

/** Another member has reserved the same timeline number, so its WAL differs. */
function takenTwice(
  name: string,
  { timeline }: Position,
  { promotedHere, promotedAs, owner }: LocalHistory,
  claims: TimelineReservations | null,
): Divergence | null {
  const here = promotedHere.includes(timeline);
  const origin = here ? { timeline, leader: promotedAs[timeline] ?? name } : owner;
  const holder = origin?.timeline === timeline ? takenBy(origin, claims) : null;
  if (holder === null) return null;
  const whose = here ? 'this member was promoted' : `this member followed ${origin?.leader}`;
  return {
    why: `${whose} to timeline ${timeline}, which was reserved by ${holder}`,
    sameNumber: true,
  };
}

/**
 * Two members were promoted to the same timeline without a reservation, for example one manually while its daemon was
 * down. PostgreSQL compares only the numbers and would stream foreign WAL into this data (rule S6).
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
      : formatPosition({ timeline: from.timeline, lsn: from.switchLsn });
  });
  if (here === there) return null;
  return {
    why: `the local timeline ${timeline} began at ${here}, that of ${upstream.name} at ${there}`,
    sameNumber: true,
  };
}

function divergence(position: Position, upstream: UpstreamFacts): Divergence | null {
  const shared = sharedUntil(position.timeline, upstream);
  if (shared === null) {
    return {
      why: `timeline ${position.timeline} is not an ancestor of timeline ${upstream.timeline} of ${upstream.name}`,
      sameNumber: false,
    };
  }
  if (position.lsn <= shared) return null;
  return {
    why: `the local WAL ends at ${formatPosition(position)}, ${position.lsn - shared} bytes after ${upstream.name} left timeline ${position.timeline} at ${formatLsn(shared)}`,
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
  // Without permission to clone, the rewind is retried with a backoff: its obstacle may go away, and there is no other
  // way to rejoin.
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
    return { how: 'rewind', why: diverged.why };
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
