/** What a daemon that has seen the store become another one, from a backup or empty, puts right in it. */

import { isDeepStrictEqual } from 'node:util';
import { clusterTimeline } from '../../core/model/history.ts';
import type {
  ClusterView,
  SeenSync,
  SyncContent,
  SyncKey,
  TimelineClaims,
} from '../../core/model/model.ts';
import { synchronousModeOf } from '../../core/model/settings.ts';
import { electedFor, isNewer, isOutdated, seenOf, sureOf } from '../../core/sync/eligibility.ts';
import type { Budget, Calls } from '../calls.ts';
import { guard } from '../lease-renewal.ts';
import type { Leadership } from '../store.ts';
import { ReturnedReservations } from './returned-reservations.ts';

/** What this node wrote to `/sync` last, as leader, or saw there. */
export interface WrittenSync extends SeenSync {
  /** Another member wrote it. */
  readonly seen?: true | undefined;
  /** Newest timeline that was claimed then. */
  readonly timeline: number;
  /** System identifier of the cluster, as `/initialize` had it; not there: it was not known. */
  readonly system?: string | undefined;
  /** The last elections whose claims were given back. */
  readonly returned?: readonly string[] | undefined;
}

/** Where it outlives this process. */
export interface KeptSync {
  readonly last: WrittenSync | null;
  /**
   * Returns at once: commits wait for nothing of this.
   *
   * @param atOnce what is kept is of the store before this one, and would count after a crash (simulator, b7-1-805)
   */
  keep(written: WrittenSync | null, atOnce?: boolean): void;
}

/** Without synchronous mode nothing is promised: a word as well, as a backup may bring back an older one. */
const NOBODY: SyncContent = { leader: null, standbys: [], quorum: 0 };

const NOT_KEPT: KeptSync = { last: null, keep: () => undefined };

/** Newest timeline that the store knows of, and who was elected for it; null: a Patroni, which claims nothing. */
type Newest = readonly [timeline: number, winner: string | null, ...rest: unknown[]];

/**
 * `/sync` of the store before this one. A backup says who was synchronous when it was taken, and who leads by that may
 * lack what was acknowledged since (rule S5): the last word that this daemon has seen counts until a leader has written
 * another one here.
 */
export class FormerSync {
  readonly #kept: KeptSync;
  /** As it was last read, or written by this daemon. */
  #last: SyncKey | null = null;
  #former: SyncKey | null = null;
  /** mod_revision of the key that this store began with; null: not read yet. */
  #first: number | null = null;
  /** Revision of this store when it was first read. */
  #from: number | null = null;
  /** Claims that came with it: those that members write down again later are no word of that backup (simulator, rh0-13882). */
  #claims: TimelineClaims | null = null;
  /** Of this store, and of the one before. */
  #newest: Newest = [0, null];
  #before: Newest = [0, null];
  readonly #returned = new ReturnedReservations();
  #recalled = false;
  /** mod_revision of what an earlier life wrote last. */
  #own = 0;
  #system: string | undefined;

  constructor(kept: KeptSync = NOT_KEPT) {
    this.#kept = kept;
  }

  /**
   * Whether this is another store than the one in which an earlier life led: it lacks what was written there, and
   * nobody was elected since. Asked once, before anything else.
   */
  recall(view: ClusterView): boolean {
    const last = this.#recalled ? null : this.#kept.last;
    this.#recalled = true;
    if (last === null) return false;
    const { timeline, revision, system, seen, returned = [], ...content } = last;
    const present = systemOf(view);
    // Another cluster was set up under the same name, and this node's record is older than its data.
    if (system !== undefined && present !== undefined && system !== present) {
      this.#kept.keep(null);
      return false;
    }
    this.#returned.add(returned);
    const written: Newest = [timeline, content.leader];
    const newest = newestOf(view);
    // An emptied store began with low revisions again, and a backup of the one before may have taken its place.
    const lacks =
      seen === true
        ? view.revision < revision
        : view.timelines !== null && isLater(written, newest);
    // The leader took it away with the mode, and its machine fell before that was on disk (simulator, pi1-2310).
    const removed = view.timelines !== null && view.sync === null;
    const there = !lacks && (removed || (view.sync?.modRevision ?? 0) >= revision);
    if (there && !seen && view.sync !== null && sameContent(view.sync, content))
      this.#own = view.sync.modRevision;
    if (there || this.#electedAfter(written, view)) return false;
    this.#last = { ...content, modRevision: revision };
    this.#newest = written;
    return true;
  }

  /** The store has become another one. */
  replaced(): void {
    this.#former = this.#last;
    this.#first = null;
    this.#from = null;
    this.#before = this.#newest;
  }

  /**
   * @param after the store had come to this revision before
   * @param claim timeline that was taken with it; null: none
   */
  wrote(content: SyncContent | null, after: number, claim: number | null = null): void {
    // At least: others may have written in between.
    const revision = after + 1;
    const isFirst = this.#former !== null;
    this.#former = null;
    this.#last = { ...(content ?? NOBODY), modRevision: revision };
    if (claim !== null) this.#newest = [claim, content?.leader ?? null];
    this.#kept.keep(content && this.#record(content, revision), isFirst);
  }

  /** The claim that it came with: a store without that one would look like a backup to the next life. */
  gaveBack(): void {
    this.#kept.keep(null);
  }

  /**
   * @param settled any leader has had the time to write it
   * @param timelines with the claims that this store has forgotten
   */
  of(view: ClusterView, settled: boolean, timelines: TimelineClaims | null): SyncKey | null {
    const { sync } = view;
    const newest = newestOf(view);
    this.#system = systemOf(view) ?? this.#system;
    // All keys were deleted by hand: members remember it as after a restore (simulator, syB-309).
    if (sync === null && this.#former === null && isLater(this.#newest, newest)) this.replaced();
    const revision = sync?.modRevision ?? 0;
    if (this.#first === null) this.#claims = view.timelines;
    this.#first ??= revision;
    this.#from ??= view.revision;
    const claims = revision === this.#first ? this.#claims : timelines;
    const former = this.#former;
    const [timeline] = this.#before;
    // Where the store before knew of no claim, as after its keys were deleted, this one's are no news.
    if (timeline === 0) this.#before = newest;
    if (former === null) return this.#presently(view, newest);
    const seen = { ...seenOf(former), timeline: former.timeline ?? timeline };
    const found = sync && seenOf(sync);
    // Who is elected writes both; a claim alone was only written down again (simulator, foc-synchronouson-472).
    const elected =
      this.#electedAfter(this.#before, view) && [null, sync?.leader].includes(newest[1]);
    // Another backup was restored, and nobody has noticed (simulator, fd2-185).
    const outdated = found !== null && isOutdated(electedFor(found, claims), seen.timeline);
    // Deleted by hand it says nothing (simulator, fe1-348).
    const changed = found !== null && revision !== this.#first && !outdated;
    const written = changed || elected || (settled && leadsSince(view, this.#from));
    const counts = written ? sync : laterOf(sync, seen, claims);
    if (counts === sync) {
      this.#former = null;
      this.#kept.keep(null);
      return this.#presently(view, newest);
    }
    const { revision: before, timeline: then } = seen;
    this.#last = counts && { ...counts, modRevision: revision, former: before, timeline: then };
    return this.#last;
  }

  /** Not by a claim of the same number that was given back before. */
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

  /** What stands there counts. */
  #presently(view: ClusterView, newest: Newest): SyncKey | null {
    const { sync, config, revision } = view;
    const values = config.kind === 'valid' ? config.values : {};
    const isOff = synchronousModeOf(values.synchronous_mode) === 'off';
    this.#last = sync ?? (isOff ? { ...NOBODY, modRevision: revision } : null);
    this.#newest = newest;
    this.#returned.saw(view.timelines);
    this.#keepUp(view);
    return sync?.modRevision === this.#own ? { ...sync, last: true } : sync;
  }

  /** Elected once more this node may have left `/sync` as it was; another one's counts in place of it. */
  #keepUp(view: ClusterView): void {
    const { last } = this.#kept;
    const { sync } = view;
    if (last !== null && last.seen !== true) {
      if (!isLater(this.#newest, [last.timeline, last.leader])) return;
      // Where claims were deleted with all other keys, `/history` names the timeline and nobody who was elected for it.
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
   * Who was synchronous is known to the leader alone after a power cut, and to nobody when that one does not come back
   * and etcd is restored from a backup (simulator, d-1-2-61). A Patroni may take `/sync` away without a trace.
   */
  #seenIn({ sync, timelines }: ClusterView): WrittenSync | null {
    if (sync === null || timelines === null) return null;
    return { ...this.#record(sync, sync.modRevision), seen: true };
  }
}

/** Of the one that a store began with, and the last word of the store before. */
function laterOf(
  found: SyncKey | null,
  seen: SeenSync,
  claims: TimelineClaims | null,
): SyncContent | null {
  const there = found && seenOf(found);
  const { leader, standbys, quorum } = seen;
  if (isNewer(seen, there, claims))
    return found === null && leader === null ? null : { leader, standbys, quorum };
  if (found === null || there === null) return null;
  const again = electedFor(there, claims) > electedFor(seen, claims);
  return again ? found : sureOf(found, seen);
}

/** Its leader has served clients in this store, and so had the time to write `/sync` (simulator, s5-1-1877). */
function leadsSince({ leader, members }: ClusterView, revision: number): boolean {
  const record = members.find(({ name }) => name === leader?.name);
  const serves = record?.role === 'primary' && record.state === 'running';
  return serves && record.modRevision > revision;
}

function systemOf({ initialize }: ClusterView): string | undefined {
  return initialize.kind === 'initialized' ? initialize.systemIdentifier : undefined;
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

/** Also where two members were elected for the same number, as the store had forgotten the first one. */
function isLater([timeline, winner]: Newest, [than, other]: Newest): boolean {
  return (
    timeline > than || (timeline === than && winner !== null && other !== null && winner !== other)
  );
}

/** Nobody leads by a key that a backup has brought back. False: it is another one by now. */
export async function dropLeaderKey(
  calls: Calls,
  found: Leadership,
  budget: Budget,
): Promise<boolean> {
  const { leader } = calls.keys;
  const answer = await calls.transact(guard(leader, found), [{ delete: leader }], [], budget);
  return answer.succeeded;
}
