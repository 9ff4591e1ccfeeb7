/**
 * The member's side of failsafe mode. A member that agrees to a leader's request promises to stay out of the
 * leader race for as long as that leader may rely on it, also after a crash or a power loss.
 *
 * The leader asks every few seconds, and the slow disk that has stalled etcd may be this member's own. So only the
 * first answer waits for the disk. It saves an *open* record, which has the promise's duration but no end, and later
 * answers extend the promise in memory. A daemon that starts and finds an open record does not know when its
 * predecessor last answered, only that it was before this start. It therefore promises the full duration once more,
 * which covers every answer that the predecessor gave. The record is removed when the promise has run out.
 */
import { type Clock, within } from '../../base/clock.ts';
import type { FailsafePromise } from '../../core/model/model.ts';
import type { PromiseRecord } from '../../core/model/node-record.ts';

/** The `until` of an open record. */
const OPEN = Number.MAX_SAFE_INTEGER;
/** A request fails after this wait for the disk. The write continues, and serves the leader's next request. */
const SAVE_MS = 10_000;

/** Patroni's minimum ttl, assumed for a leader that sends none. */
export const PATRONI_TTL_MS = 20_000;

/**
 * Limits a promise, so that one request cannot forbid elections indefinitely. The limit leaves room for a change
 * of ttl that only one of the two members has seen.
 */
export function longestPromiseMs(ttlMs: number): number {
  return Math.max(4 * ttlMs, 60_000);
}

export interface FailsafeRequest {
  readonly leader: string;
  /** The ttl that the leader relies on; null for a Patroni leader, which does not send it. */
  readonly ttlMs: number | null;
  /** Positions of its replication slots, bytes. */
  readonly slots: Readonly<Record<string, number>>;
}

export interface PromisesOptions {
  readonly clock: Clock;
  readonly boot: string;
  /** Writes durably, in the order of the calls. Null removes the record. */
  readonly save: (promise: PromiseRecord | null) => Promise<void>;
  readonly onChange: (why: string) => void;
}

interface OpenRecord extends Pick<PromiseRecord, 'leader' | 'forMs'> {
  readonly saved: Promise<void>;
}

export class FailsafePromises {
  readonly #options: PromisesOptions;
  #standing: FailsafePromise | null;
  /** Set while the latest write, finished or not, is that of an open record. */
  #open: OpenRecord | null = null;
  #cancelRemoval: () => void = () => undefined;

  /** @param kept the promise saved by the previous run */
  constructor(options: PromisesOptions, kept: PromiseRecord | null) {
    this.#options = options;
    this.#standing =
      kept === null ? null : { leader: kept.leader, until: this.#restoredExpiry(kept), slots: {} };
    if (kept === null || this.#standing === null) return;
    // Otherwise each further restart would begin the promise again.
    this.#saveInBackground({ ...kept, until: this.#standing.until, boot: options.boot });
    this.#removeWhenOver();
  }

  /** The promise in force, or null. */
  get standing(): FailsafePromise | null {
    const promise = this.#standing;
    return promise !== null && this.#options.clock.now() < promise.until ? promise : null;
  }

  /**
   * Gives a promise that counts from now.
   * @param ttlMs this member's own `ttl`
   * @throws if the promise cannot be saved; the request must then fail
   */
  async give(request: FailsafeRequest, ttlMs: number): Promise<void> {
    const { clock, onChange } = this.#options;
    const { leader, slots } = request;
    const now = clock.now();
    const leftMs = Math.round((this.#promiseTo(leader)?.until ?? now) - now);
    const forMs = Math.max(ttlMs, request.ttlMs ?? PATRONI_TTL_MS, leftMs);
    const isNew = this.standing?.leader !== leader;
    // Set before the write, so that no campaign can begin while it is being saved.
    this.#standing = { leader, until: now + forMs, slots };
    this.#removeWhenOver();
    await within(clock, SAVE_MS, 'node.record', this.#openRecord(leader, forMs).saved);
    if (isNew) onChange(`${leader} remains the leader in failsafe mode, confirmed by this member`);
  }

  /** The daemon exits. The record stays for its next run. */
  stop(): void {
    this.#cancelRemoval();
  }

  /** Returns an open record that covers such a promise, and begins to write one if there is none. */
  #openRecord(leader: string, forMs: number): OpenRecord {
    const { boot, save } = this.#options;
    if (this.#open?.leader === leader && this.#open.forMs >= forMs) return this.#open;
    const open = { leader, forMs, saved: save({ leader, until: OPEN, forMs, boot }) };
    open.saved.catch(() => {
      if (this.#open === open) this.#open = null;
    });
    this.#open = open;
    return open;
  }

  #removeWhenOver(): void {
    const { clock } = this.#options;
    this.#cancelRemoval();
    this.#cancelRemoval = clock.after((this.#standing?.until ?? 0) - clock.now(), () => {
      // A timer can fire a little early.
      if (this.standing !== null) return this.#removeWhenOver();
      this.#open = null;
      this.#saveInBackground(null);
    });
  }

  /** After a failure the former record stays, which can only make the next run's promise longer. */
  #saveInBackground(record: PromiseRecord | null): void {
    this.#options.save(record).catch(() => undefined);
  }

  #promiseTo(leader: string): FailsafePromise | null {
    return this.#standing?.leader === leader ? this.#standing : null;
  }

  /** An open promise restarts with its full duration. So does any after a reboot, which resets the monotonic time. */
  #restoredExpiry({ until, forMs, boot }: PromiseRecord): number {
    const latest = this.#options.clock.now() + forMs;
    return boot === this.#options.boot ? Math.min(until, latest) : latest;
  }
}
