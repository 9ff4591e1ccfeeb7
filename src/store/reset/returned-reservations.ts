/**
 * Timeline reservations that were released. A restored backup may still hold one, which then looks like a new election
 * (rule S5). Revisions from before and after a restore have no order, so only an exact match identifies it.
 */
import type { TimelineReservations } from '../../core/model/cluster.ts';
import type { ReservationRow } from '../codec/tenure-keys.ts';

/** How many are kept in memory. `pre_promote` may fail repeatedly for hours. */
const REMEMBERED = 2000;
/** How many are kept in etcd and on disk, where the record must fit in one page. */
const WRITTEN = 16;

/** Removes the newest reservation and records its release in the preceding row. */
export function withoutNewest(timelines: TimelineReservations): readonly ReservationRow[] {
  const { claims } = timelines;
  const [before, given] = [claims.at(-2), claims.at(-1)];
  if (before === undefined || given === undefined) return [];
  const marks = [...marksIn(claims), markOf(timelines)].slice(-WRITTEN);
  const earlier = claims
    .slice(0, -2)
    .map(
      ([timeline, winner, who]): ReservationRow =>
        who ? [timeline, winner, who] : [timeline, winner],
    );
  return [...earlier, [before[0], before[1], given[1], marks]];
}

/** The released reservations that this daemon has seen, before or after an etcd reset. */
export class ReturnedReservations {
  #marks: readonly string[] = [];
  #last: TimelineReservations | null = null;

  /** The entries to save for the next run of the daemon. */
  get newest(): readonly string[] {
    return this.#marks.slice(-WRITTEN);
  }

  add(marks: readonly string[]): void {
    this.#marks = [...new Set([...this.#marks, ...marks])].slice(-REMEMBERED);
  }

  saw(timelines: TimelineReservations | null): void {
    if (timelines !== null && timelines !== this.#last) this.add(marksIn(timelines.claims));
    this.#last = timelines;
  }

  /** Whether the newest reservation in `timelines` is known to have been released. */
  has(timelines: TimelineReservations | null): boolean {
    return timelines !== null && this.#marks.includes(markOf(timelines));
  }
}

/** Identifies an election as `timeline:mod_revision:member`. The lengths are limited to fit the record on disk. */
const MARK = /^\d{1,10}:\d{1,16}:[\w.-]{0,63}$/;

function markOf({ claims, modRevision }: TimelineReservations): string {
  const [timeline, winner = ''] = claims.at(-1) ?? [];
  return `${timeline}:${modRevision}:${winner.replace(/[^\w.-]/g, '_').slice(0, 63)}`;
}

/** The decoder validates only the first two elements of a row, so the marks are validated here. */
function marksIn(claims: readonly ReservationRow[]): readonly string[] {
  return claims
    .flatMap((row) => row[3])
    .filter((mark): mark is string => typeof mark === 'string' && MARK.test(mark));
}
