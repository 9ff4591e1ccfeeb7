/**
 * Notices that commits are held up on their way to the standbys, which then try their links to this primary
 * (src/ha/takeover/link-watch.ts). It works outside the HA loop, because that waits for etcd on the same network.
 */

/** A delay: the standbys need this long to catch up, or to receive `FLOWING_BYTES`. One lost packet costs more. */
const DELAY_MS = 170;
/** Commits are held up after two delays within this time. An ordinary network loses a packet now and then. */
const REPEATED_MS = 3000;
/** The standbys lag behind a bulk load however good the network is. */
const FLOWING_BYTES = 170 * 1024;
/** On a lossy link only some of the commits are held up. */
const REMEMBERED_MS = 10_000;
/** After a longer gap between two samples this machine is overloaded, and would seem to have a slow link. */
const OVERLOADED = { gapMs: 500, forMs: 2000 };

export class HeldCommits {
  /** The last progress of the standbys, or the end of their last delay. Null: they have caught up. */
  #progress: { readonly lsn: number; readonly at: number } | null = null;
  #sampledAt = 0;
  #delayedAt = Number.NEGATIVE_INFINITY;
  #heldAt = Number.NEGATIVE_INFINITY;
  #overloadedAt = Number.NEGATIVE_INFINITY;

  /** @param receivedLsn how far the standbys are while they lack overdue WAL; null: they lack none */
  note(now: number, receivedLsn: number | null): void {
    if (this.#progress !== null && now - this.#sampledAt > OVERLOADED.gapMs)
      this.#overloadedAt = now;
    this.#sampledAt = now;
    if (receivedLsn === null) this.#progress = null;
    else if (this.#progress === null || receivedLsn - this.#progress.lsn >= FLOWING_BYTES)
      this.#progress = { lsn: receivedLsn, at: now };
    else if (now - this.#progress.at >= DELAY_MS) {
      if (now - this.#delayedAt < REPEATED_MS) this.#heldAt = now;
      this.#delayedAt = now;
      this.#progress = { lsn: receivedLsn, at: now };
    }
  }

  reset(): void {
    this.#progress = null;
    this.#heldAt = Number.NEGATIVE_INFINITY;
  }

  wereHeld(now: number): boolean {
    return now - this.#heldAt < REMEMBERED_MS && now - this.#overloadedAt >= OVERLOADED.forMs;
  }
}
