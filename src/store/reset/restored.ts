/** Corrects `/sync` and the leader key after etcd was restored from a backup or wiped. */

import { isDeepStrictEqual } from 'node:util';
import { clusterTimeline } from '../../core/model/history.ts';
import type {
  ClusterView,
  SeenSync,
  SyncContent,
  SyncKey,
  TimelineReservations,
} from '../../core/model/model.ts';
import { synchronousModeOf } from '../../core/model/settings.ts';
import { systemOf } from '../../core/situation.ts';
import {
  commonGuarantee,
  electedFor,
  isNewer,
  isOutdated,
  seenOf,
} from '../../core/sync/eligibility.ts';
import type { Calls } from '../calls.ts';
import { leadershipCompares } from '../lease-renewal.ts';
import type { Leadership } from '../store.ts';
import { ReturnedReservations } from './returned-reservations.ts';

/** The last `/sync` that this member wrote as leader, or read. */
export interface WrittenSync extends SeenSync {
  /** Set if this member only read the value and did not write it. */
  readonly seen?: true | undefined;
  /** The newest reserved timeline at that time. */
  readonly timeline: number;
  /** The system identifier in `/initialize` at that time. Absent if it was unknown. */
  readonly system?: string | undefined;
  /** Identifies the last elections whose reservations were released. */
  readonly returned?: readonly string[] | undefined;
}

/** Saves that record across restarts of the daemon. */
export interface SavedSync {
  readonly last: WrittenSync | null;
  /**
   * Returns immediately, so that no commit waits for the write to disk.
   * @param atOnce save without delay: the saved record predates an etcd reset and would be trusted after a crash
   */
  keep(written: WrittenSync | null, atOnce?: boolean): void;
}

/** Stands for "no synchronous standbys". This is remembered too, because a backup may restore an older `/sync`. */
const NO_STANDBYS: SyncContent = { leader: null, standbys: [], quorum: 0 };

const NOT_KEPT: SavedSync = { last: null, keep: () => undefined };

/** The newest timeline in etcd and the member elected for it. The member is null for Patroni, which reserves none. */
type Newest = readonly [timeline: number, winner: string | null, ...rest: unknown[]];

/**
 * Remembers `/sync` across an etcd reset. A backup names the standbys that were synchronous when it was taken, and they
 * may lack commits acknowledged since (rule S5). The last value that this daemon saw therefore stays in force until a
 * leader writes a new one.
 */
export class FormerSync {
  readonly #kept: SavedSync;
  /** The value that this daemon last read or wrote. */
  #last: SyncKey | null = null;
  #former: SyncKey | null = null;
  /** The mod_revision of `/sync` in the first read after the reset. Null before that read. */
  #firstSyncRevision: number | null = null;
  /** The etcd revision of that first read. */
  #firstReadRevision: number | null = null;
  /** The reservations in that first read. Those that members write back later say nothing about the backup. */
  #claims: TimelineReservations | null = null;
  /** The newest election in etcd now. The next field holds the newest one before the reset. */
  #newest: Newest = [0, null];
  #newestBeforeReset: Newest = [0, null];
  readonly #returned = new ReturnedReservations();
  #recalled = false;
  /** The mod_revision of the last `/sync` that the previous run wrote. */
  #ownRevision = 0;
  #system: string | undefined;

  constructor(kept: SavedSync = NOT_KEPT) {
    this.#kept = kept;
  }

  /**
   * Whether etcd was reset since the previous run: it lacks the saved `/sync`, and there has been no election since.
   * Only the first call checks, and it must precede {@link FormerSync.of}.
   */
  recall(view: ClusterView): boolean {
    const last = this.#recalled ? null : this.#kept.last;
    this.#recalled = true;
    if (last === null) return false;
    const { timeline, revision, system, seen, returned = [], ...content } = last;
    const present = systemOf(view);
    // The saved record belongs to an earlier cluster with the same scope.
    if (system !== undefined && present !== undefined && system !== present) {
      this.#kept.keep(null);
      return false;
    }
    this.#returned.add(returned);
    const written: Newest = [timeline, content.leader];
    const newest = newestOf(view);
    // A wiped etcd restarts at low revisions and may then be replaced by an older backup with higher ones, so this
    // member's own write is compared by election and not by revision.
    const lacks =
      seen === true
        ? view.revision < revision
        : view.timelines !== null && isLater(written, newest);
    // The leader may have deleted `/sync` when synchronous mode was turned off, and crashed before saving that.
    const removed = view.timelines !== null && view.sync === null;
    const there = !lacks && (removed || (view.sync?.modRevision ?? 0) >= revision);
    if (there && !seen && view.sync !== null && sameContent(view.sync, content))
      this.#ownRevision = view.sync.modRevision;
    if (there || this.#electedAfter(written, view)) return false;
    this.#last = { ...content, modRevision: revision };
    this.#newest = written;
    return true;
  }

  /** Called when etcd was reset. */
  replaced(): void {
    this.#former = this.#last;
    this.#firstSyncRevision = null;
    this.#firstReadRevision = null;
    this.#newestBeforeReset = this.#newest;
  }

  /**
   * @param after an etcd revision from before the write
   * @param claim the timeline reserved in the same transaction, if any
   */
  wrote(content: SyncContent | null, after: number, claim: number | null = null): void {
    // This is a lower bound, because other clients may have written in between.
    const revision = after + 1;
    const isFirst = this.#former !== null;
    this.#former = null;
    this.#last = { ...(content ?? NO_STANDBYS), modRevision: revision };
    if (claim !== null) this.#newest = [claim, content?.leader ?? null];
    this.#kept.keep(content && this.#record(content, revision), isFirst);
  }

  /** Drops the saved record when its reservation is released. The next run would otherwise suspect a restore. */
  onReservationReleased(): void {
    this.#kept.keep(null);
  }

  /**
   * Returns the `/sync` that is in force: either the one in etcd or the remembered one.
   * @param settled any leader has had time to write `/sync` since the reset
   * @param timelines the reservations, including those that etcd lost
   */
  of(view: ClusterView, settled: boolean, timelines: TimelineReservations | null): SyncKey | null {
    const { sync } = view;
    const newest = newestOf(view);
    this.#system = systemOf(view) ?? this.#system;
    // The deletion of all keys by an operator is treated like a restore.
    if (sync === null && this.#former === null && isLater(this.#newest, newest)) this.replaced();
    const revision = sync?.modRevision ?? 0;
    if (this.#firstSyncRevision === null) this.#claims = view.timelines;
    this.#firstSyncRevision ??= revision;
    this.#firstReadRevision ??= view.revision;
    const claims = revision === this.#firstSyncRevision ? this.#claims : timelines;
    const former = this.#former;
    const [timeline] = this.#newestBeforeReset;
    // If no reservation was known before the reset, the current ones do not indicate a new election.
    if (timeline === 0) this.#newestBeforeReset = newest;
    if (former === null) return this.#acceptCurrent(view, newest);
    const seen = { ...seenOf(former), timeline: former.timeline ?? timeline };
    const found = sync && seenOf(sync);
    // An election writes both the reservation and `/sync`. A reservation alone was only written back.
    const elected =
      this.#electedAfter(this.#newestBeforeReset, view) && [null, sync?.leader].includes(newest[1]);
    // A `/sync` from an earlier leader means that another backup was restored without being detected.
    const outdated = found !== null && isOutdated(electedFor(found, claims), seen.timeline);
    // A missing key does not count as a write, because an operator may have deleted it.
    const changed = found !== null && revision !== this.#firstSyncRevision && !outdated;
    const written = changed || elected || (settled && leadsSince(view, this.#firstReadRevision));
    const counts = written ? sync : laterOf(sync, seen, claims);
    if (counts === sync) {
      this.#former = null;
      this.#kept.keep(null);
      return this.#acceptCurrent(view, newest);
    }
    const { revision: before, timeline: then } = seen;
    this.#last = counts && { ...counts, modRevision: revision, former: before, timeline: then };
    return this.#last;
  }

  /** Whether the view shows an election after `known`. A released reservation of the same timeline does not count. */
  #electedAfter(known: Newest, view: ClusterView): boolean {
    const newest = newestOf(view);
    const undone = newest[0] === known[0] && this.#returned.has(view.timelines);
    return !undone && isLater(newest, known);
  }

  #record({ leader, standbys, quorum }: SyncContent, revision: number): WrittenSync {
    const [timeline] = this.#newest;
    const system = this.#system;
    const returned = this.#returned.newest;
    const known = { ...(system && { system }), ...(returned.length > 0 && { returned }) };
    return { timeline, revision, leader, standbys, quorum, ...known };
  }

  /** Accepts the `/sync` in etcd as the one in force. */
  #acceptCurrent(view: ClusterView, newest: Newest): SyncKey | null {
    const { sync, config, revision } = view;
    const values = config.kind === 'valid' ? config.values : {};
    const isOff = synchronousModeOf(values.synchronous_mode) === 'off';
    this.#last = sync ?? (isOff ? { ...NO_STANDBYS, modRevision: revision } : null);
    this.#newest = newest;
    this.#returned.saw(view.timelines);
    this.#updateSaved(view);
    return sync?.modRevision === this.#ownRevision ? { ...sync, last: true } : sync;
  }

  /** Updates the saved record. This member's own record is kept if it was reelected without changing `/sync`. */
  #updateSaved(view: ClusterView): void {
    const { last } = this.#kept;
    const { sync } = view;
    if (last !== null && last.seen !== true) {
      if (!isLater(this.#newest, [last.timeline, last.leader])) return;
      // If all keys were deleted, `/history` gives the timeline but not the member elected for it.
      const [, winner] = this.#newest;
      const own = sync?.leader === last.leader && (winner === null || winner === last.leader);
      if (own) {
        this.#kept.keep(this.#record(last, last.revision));
        return;
      }
    }
    const seen = this.#seenIn(view);
    if (!isDeepStrictEqual(seen, last)) this.#kept.keep(seen);
  }

  /**
   * The record that a standby saves. Without it, the synchronous standbys would be unknown if all members lose power,
   * the leader stays down and etcd is restored. Nothing is saved without reservations, because Patroni may delete
   * `/sync` without a trace.
   */
  #seenIn({ sync, timelines }: ClusterView): WrittenSync | null {
    if (sync === null || timelines === null) return null;
    return { ...this.#record(sync, sync.modRevision), seen: true };
  }
}

/** Chooses between the `/sync` found after a reset and the last one seen before it. */
function laterOf(
  found: SyncKey | null,
  seen: SeenSync,
  claims: TimelineReservations | null,
): SyncContent | null {
  const there = found && seenOf(found);
  const { leader, standbys, quorum } = seen;
  if (isNewer(seen, there, claims))
    return found === null && leader === null ? null : { leader, standbys, quorum };
  if (found === null || there === null) return null;
  const again = electedFor(there, claims) > electedFor(seen, claims);
  return again ? found : commonGuarantee(found, seen);
}

/** Whether the leader has run as primary since `revision`, and so has had time to write `/sync`. */
function leadsSince({ leader, members }: ClusterView, revision: number): boolean {
  const record = members.find(({ name }) => name === leader?.name);
  const serves = record?.role === 'primary' && record.state === 'running';
  return serves && record.modRevision > revision;
}

function newestOf({ timelines, history }: ClusterView): Newest {
  const claim = timelines?.claims.at(-1) ?? ([0, null] as const);
  const promoted = clusterTimeline(history) ?? 0;
  return promoted > claim[0] ? [promoted, null] : claim;
}

function sameContent(one: SyncContent, other: SyncContent): boolean {
  const [a, b] = [one, other].map(({ leader, standbys, quorum }) => [leader, standbys, quorum]);
  return isDeepStrictEqual(a, b);
}

/** A different winner of the same timeline also counts as later: etcd had lost the first election. */
function isLater([timeline, winner]: Newest, [than, other]: Newest): boolean {
  return (
    timeline > than || (timeline === than && winner !== null && other !== null && winner !== other)
  );
}

/** Deletes a leader key that a backup restored, since it proves no leadership. False if the key has changed. */
export async function dropLeaderKey(calls: Calls, found: Leadership): Promise<boolean> {
  const { leader } = calls.keys;
  const compare = leadershipCompares(leader, found);
  return (await calls.transact(compare, [{ delete: leader }], [], calls.budget())).succeeded;
}
