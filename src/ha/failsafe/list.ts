/**
 * Tracks every member that `/failsafe` may list. The last read may predate this member's own write (rule S3),
 * and a write without a reply may have succeeded. A listed member that was not asked could join the leader race.
 */
import type { Clock } from '../../base/clock.ts';

export type MemberUrls = Readonly<Record<string, string>>;

/** A write without a reply takes effect within this time or never. */
const LATE_WRITE_MS = 30_000;

interface Written {
  readonly list: MemberUrls;
  readonly at: number;
}

export class FailsafeList {
  readonly #clock: Clock;
  /** Oldest first. */
  #written: readonly Written[] = [];
  /** The last list that etcd confirmed. Its members must be asked until another list is confirmed. */
  #confirmed: MemberUrls = {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Called before the list is written. */
  writing(list: MemberUrls): void {
    const at = this.#clock.now();
    this.#written = [...this.#recent().filter((one) => !same(one.list, list)), { list, at }];
  }

  /** Called when etcd has confirmed the write. */
  wrote(list: MemberUrls): void {
    this.#confirmed = list;
  }

  /** Returns the members to ask. @param read `/failsafe` as last read; null if it was absent */
  membersToAsk(read: MemberUrls | null): MemberUrls | null {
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
