/** Asks etcd when the leader's lease expires, for a leader that is dead or does not report it. */
import { type Clock, within } from '../base/clock.ts';

/** A later answer serves the next collection. */
const WAIT_MS = 200;
/** After this, the lease may have been renewed. */
const VALID_MS = 2000;

export type LeaseRemaining = (leaseId: string) => Promise<{ readonly leftMs: number }>;

export class LeaseExpiry {
  readonly #clock: Clock;
  readonly #remaining: LeaseRemaining;
  #asking = false;
  #last: { readonly leaseId: string; readonly at: number; readonly leftMs: number } | null = null;

  constructor(clock: Clock, remaining: LeaseRemaining) {
    this.#clock = clock;
    this.#remaining = remaining;
  }

  /** One request at a time. Never rejects. */
  async refresh(leaseId: string): Promise<void> {
    if (this.#asking) return;
    this.#asking = true;
    const answer = this.#remaining(leaseId)
      .then(({ leftMs }) => {
        this.#last = { leaseId, leftMs, at: this.#clock.now() };
      })
      .finally(() => {
        this.#asking = false;
      });
    await within(this.#clock, WAIT_MS, 'etcd', answer).catch(() => undefined);
  }

  /** Monotonic ms; null: unknown. */
  of(leaseId: string | null): number | null {
    if (this.#last?.leaseId !== leaseId) return null;
    const { at, leftMs } = this.#last;
    return this.#clock.now() - at < VALID_MS ? at + leftMs : null;
  }
}
