/** Asks etcd when a lease expires, for a member that does not answer or a leader that does not report it. */
import { type Clock, within } from '../base/clock.ts';

/** A later answer serves the next collection. */
const WAIT_MS = 200;
/** After this, the lease may have been renewed. */
const VALID_MS = 2000;

export type LeaseRemaining = (leaseId: string) => Promise<{ readonly leftMs: number }>;

export class LeaseExpiry {
  readonly #clock: Clock;
  readonly #remaining: LeaseRemaining;
  readonly #asking = new Set<string>();
  readonly #answers = new Map<string, { readonly at: number; readonly leftMs: number }>();

  constructor(clock: Clock, remaining: LeaseRemaining) {
    this.#clock = clock;
    this.#remaining = remaining;
  }

  /** Forgets all other leases. Never rejects. */
  async refresh(leaseIds: readonly string[]): Promise<void> {
    for (const known of this.#answers.keys())
      if (!leaseIds.includes(known)) this.#answers.delete(known);
    const asked = leaseIds.filter((id) => !this.#asking.has(id)).map((id) => this.#ask(id));
    if (asked.length > 0)
      await within(this.#clock, WAIT_MS, 'etcd', Promise.allSettled(asked)).catch(() => undefined);
  }

  async #ask(leaseId: string): Promise<void> {
    this.#asking.add(leaseId);
    try {
      const { leftMs } = await this.#remaining(leaseId);
      this.#answers.set(leaseId, { leftMs, at: this.#clock.now() });
    } finally {
      this.#asking.delete(leaseId);
    }
  }

  /** Monotonic ms; null: unknown. */
  of(leaseId: string | null | undefined): number | null {
    const answer = this.#answers.get(leaseId ?? '');
    return answer && this.#clock.now() - answer.at < VALID_MS ? answer.at + answer.leftMs : null;
  }
}
