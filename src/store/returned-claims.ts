import type { TimelineClaims } from '../core/cluster.ts';

/** `pre_promote` may say no all night. */
const KEPT = 2000;

/**
 * Claims that this daemon saw given back. A backup may hold one, and then looks like a store in which the number was won
 * once more (rule S5; simulator, p38on-268). Revisions of two stores have no order: only the very same one tells.
 */
export class ReturnedClaims {
  #last: TimelineClaims | null = null;
  #returned: readonly string[] = [];

  saw(timelines: TimelineClaims | null): void {
    const last = this.#last;
    this.#last = timelines;
    if (last === null || timelines === null || last.modRevision === timelines.modRevision) return;
    const [claimed = 0, winner] = last.claims.at(-1) ?? [];
    const before = timelines.claims.findLast(([timeline]) => timeline < claimed);
    if (winner !== undefined && before?.[2] === winner)
      this.#returned = [...this.#returned.slice(-KEPT), markOf(last)];
  }

  /** Whether the newest of these is one. */
  has(timelines: TimelineClaims | null): boolean {
    return timelines !== null && this.#returned.includes(markOf(timelines));
  }
}

function markOf({ claims, modRevision }: TimelineClaims): string {
  return JSON.stringify([claims.at(-1), modRevision]);
}
