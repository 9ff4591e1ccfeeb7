/**
 * Timeline reservations that were released. A restored backup may still hold one, which then looks like a new election
 * (rule S5). Revisions from before and after a restore have no order, so only an exact match identifies it.
 */
import type { TimelineClaims } from '../../core/model/cluster.ts';
import type { Claim } from '../codec/tenure-keys.ts';

/** In memory: `pre_promote` may say no all night. */
const REMEMBERED = 2000;
/** In the store, and in a record of one page on disk. */
const WRITTEN = 16;

/** The claims without the newest, and with word of it in the row before. */
export function withoutNewest(timelines: TimelineClaims): readonly Claim[] {
  const { claims } = timelines;
  const [before, given] = [claims.at(-2), claims.at(-1)];
  if (before === undefined || given === undefined) return [];
  const marks = [...marksIn(claims), markOf(timelines)].slice(-WRITTEN);
  const earlier = claims
    .slice(0, -2)
    .map(([timeline, winner, who]): Claim => (who ? [timeline, winner, who] : [timeline, winner]));
  return [...earlier, [before[0], before[1], given[1], marks]];
}

/** Those that any store has told this daemon of. */
export class ReturnedReservations {
  #marks: readonly string[] = [];
  #last: TimelineClaims | null = null;

  /** What the next life is to know. */
  get newest(): readonly string[] {
    return this.#marks.slice(-WRITTEN);
  }

  add(marks: readonly string[]): void {
    this.#marks = [...new Set([...this.#marks, ...marks])].slice(-REMEMBERED);
  }

  saw(timelines: TimelineClaims | null): void {
    if (timelines !== null && timelines !== this.#last) this.add(marksIn(timelines.claims));
    this.#last = timelines;
  }

  /** Whether the newest of these is one. */
  has(timelines: TimelineClaims | null): boolean {
    return timelines !== null && this.#marks.includes(markOf(timelines));
  }
}

/** One election: `timeline:mod_revision:member`, short enough for that page whatever members are called. */
const MARK = /^\d{1,10}:\d{1,16}:[\w.-]{0,63}$/;

function markOf({ claims, modRevision }: TimelineClaims): string {
  const [timeline, winner = ''] = claims.at(-1) ?? [];
  return `${timeline}:${modRevision}:${winner.replace(/[^\w.-]/g, '_').slice(0, 63)}`;
}

/** A claim counts whatever follows it in its row, so nobody has checked that. */
function marksIn(claims: readonly Claim[]): readonly string[] {
  return claims
    .flatMap((row) => row[3])
    .filter((mark): mark is string => typeof mark === 'string' && MARK.test(mark));
}
