/** Timeline reservations that etcd lost when it was restored or wiped. */
import type { ClusterView, TimelineClaims } from '../../core/model/model.ts';
import type { Budget, Calls } from '../calls.ts';
import { type Claim, encodeClaims } from '../codec/tenure-keys.ts';

/**
 * What was claimed in the store before is taken (rule S6): newer claims than this store has are added to its own, and
 * written down there. So are those of a key that was deleted by hand: one that is given back stays, with the others.
 */
export class FormerReservations {
  /** As last read. */
  #last: TimelineClaims | null = null;
  /** Won by this daemon since. */
  #own: Claim | null = null;
  #former: readonly Claim[] = [];
  /** Whose claims they are. */
  #system: string | null = null;

  get last(): TimelineClaims | null {
    return this.#last;
  }

  won(name: string, claim: number | null): void {
    if (claim !== null) this.#own = [claim, name];
  }

  /** The store has become another one. */
  replaced(): void {
    const known = [...(this.#last?.claims ?? []), ...(this.#own === null ? [] : [this.#own])];
    if (known.length > 0) this.#former = known;
    this.#last = null;
    this.#own = null;
  }

  of({ timelines: found, initialize }: ClusterView): TimelineClaims | null {
    if (found === null) this.replaced();
    if (initialize.kind === 'initialized') {
      // Another cluster was set up under the same name: it begins with timeline 1 again.
      if (initialize.systemIdentifier !== (this.#system ?? initialize.systemIdentifier))
        this.#former = [];
      this.#system = initialize.systemIdentifier;
    }
    this.#own = null;
    const newest = found?.claims.at(-1)?.[0] ?? 0;
    const missing = this.#former.filter(([timeline]) => timeline > newest);
    this.#last =
      missing.length === 0
        ? found
        : {
            // Who gave a claim back there says nothing of the `/sync` here.
            claims: [
              ...(found?.claims ?? []),
              ...missing.map(([timeline, winner]): Claim => [timeline, winner]),
            ],
            modRevision: found?.modRevision ?? 0,
            forgotten: true,
          };
    if (missing.length === 0) this.#former = [];
    return this.#last;
  }
}

/** False: somebody else has changed them. */
export async function recordClaims(
  calls: Calls,
  { claims, modRevision }: TimelineClaims,
  budget: Budget,
): Promise<boolean> {
  const { timeline } = calls.keys;
  const compare = [{ key: timeline, modRevision }];
  const put = { put: timeline, value: encodeClaims(claims) };
  return (await calls.transact(compare, [put], [], budget)).succeeded;
}
