/**
 * Whom a leader has to ask: everybody whom `/failsafe` may name. What was last read may be older than
 * this node's own last write (rule S3), and a write without an answer may have taken effect: somebody
 * who is named and was not asked would race without having promised anything.
 */
import type { Clock } from '../../base/clock.ts';

export type MemberUrls = Readonly<Record<string, string>>;

/** A write whose answer never came takes effect within this time or not at all, ms. */
const LATE_WRITE_MS = 30_000;

interface Written {
  readonly list: MemberUrls;
  readonly at: number;
}

export class FailsafeList {
  readonly #clock: Clock;
  /** Oldest first. */
  #written: readonly Written[] = [];
  /** It stood in the store: until another one is known to, its members may race, or have promised not to. */
  #confirmed: MemberUrls = {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Before the list is written. */
  writing(list: MemberUrls): void {
    const at = this.#clock.now();
    this.#written = [...this.#recent().filter((one) => !same(one.list, list)), { list, at }];
  }

  /** The store has taken it. */
  wrote(list: MemberUrls): void {
    this.#confirmed = list;
  }

  /** @param read what stands there as it was last read; null: there was no list */
  whom(read: MemberUrls | null): MemberUrls | null {
    const lists = [read ?? {}, this.#confirmed, ...this.#recent().map(({ list }) => list)];
    const union: MemberUrls = Object.assign({}, ...lists);
    return Object.keys(union).length === 0 ? null : union;
  }

  #recent(): readonly Written[] {
    const now = this.#clock.now();
    const last = this.#written.at(-1);
    return this.#written.filter((one) => one === last || now - one.at < LATE_WRITE_MS);
  }
}

function same(one: MemberUrls, other: MemberUrls): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}
