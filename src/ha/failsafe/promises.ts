/**
 * The member's side of failsafe mode. A member that agrees to a leader's request promises to stay out of the
 * leader race for as long as that leader may rely on it. The promise is saved before the reply is sent, so that
 * it also binds the daemon after a restart.
 */
import type { Clock } from '../../base/clock.ts';
import type { FailsafePromise } from '../../core/model/model.ts';
import type { PromiseRecord } from '../../core/model/node-record.ts';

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
  readonly save: (promise: PromiseRecord) => Promise<void>;
  readonly onChange: (why: string) => void;
}

export class FailsafePromises {
  readonly #options: PromisesOptions;
  #standing: FailsafePromise | null;

  /** @param kept the promise saved by the previous run */
  constructor(options: PromisesOptions, kept: PromiseRecord | null) {
    this.#options = options;
    this.#standing =
      kept === null ? null : { leader: kept.leader, until: this.#restoredExpiry(kept), slots: {} };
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
    const { clock, boot, save, onChange } = this.#options;
    const forMs = Math.max(ttlMs, request.ttlMs ?? PATRONI_TTL_MS);
    const { leader, slots } = request;
    const until = Math.max(clock.now() + forMs, this.#promiseTo(leader)?.until ?? 0);
    const isNew = this.standing?.leader !== leader;
    // Set before the write, so that no campaign can begin while it is being saved.
    this.#standing = { leader, until, slots };
    await save({ leader, until, forMs, boot });
    if (isNew) onChange(`${leader} remains the leader in failsafe mode, confirmed by this member`);
  }

  #promiseTo(leader: string): FailsafePromise | null {
    return this.#standing?.leader === leader ? this.#standing : null;
  }

  /** A monotonic time from before a reboot is meaningless, so such a promise restarts with its full duration. */
  #restoredExpiry({ until, forMs, boot }: PromiseRecord): number {
    const latest = this.#options.clock.now() + forMs;
    return boot === this.#options.boot ? Math.min(until, latest) : latest;
  }
}
