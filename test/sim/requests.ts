/** Whom operators have named in `/failover`, and until when. */

/** Without a leader's name it is a failover. */
interface Request {
  readonly leader?: string;
  readonly member?: string;
  readonly scheduled_at?: string;
}

/** A member may still act on a request that has gone: longer than the longest look takes, ms. */
const SEEN_MS = 15_000;

export class Requests {
  #standing: Request = {};
  #last: string | null = null;
  /** Virtual ms. */
  #goneAt = Number.POSITIVE_INFINITY;

  /** @param value of the key; null or empty: no request stands */
  written(value: string | null, now: number): void {
    this.#standing = JSON.parse(value || '{}') as Request;
    const { member } = this.#standing;
    this.#last = member ?? this.#last;
    this.#goneAt = member === undefined ? Math.min(this.#goneAt, now) : Number.POSITIVE_INFINITY;
  }

  isFailoverTo(name: string): boolean {
    const { leader, member, scheduled_at } = this.#standing;
    return leader === undefined && scheduled_at === undefined && member === name;
  }

  /** It was the last to be named, and could go by that when it took the key at `electedAt`, virtual ms. */
  named(name: string, electedAt: number): boolean {
    return this.#last === name && electedAt - this.#goneAt <= SEEN_MS;
  }
}
