/**
 * What a starved leader tells its standbys, which then take over at once (starvation-watch.ts).
 *
 * Its daemon would need seconds to notice the successor, and is too slow to hold back cancelled commits. Meanwhile
 * PostgreSQL would serve stale reads, and confirm commits that are then lost. The leader therefore suspends PostgreSQL
 * before its first report. That ends the starvation of the daemon, so it repeats that report while it waits for the votes.
 */
import type { Clock } from '../../base/clock.ts';
import { VOTES_MS } from '../../core/takeover/suspended.ts';

/** Standbys that are no faster do not vote. The leader must then not stall its clients again and again. */
const SUSPEND_EVERY_MS = 60_000;

export interface StarvationReportOptions {
  readonly clock: Pick<Clock, 'now'>;
  /** The mean of `cpuWaitRatio`, if this leader is starved and wants to give way. */
  readonly starvation: () => number | undefined;
  /** @returns whether PostgreSQL is suspended now. It is not if no takeover is possible. */
  readonly suspend: () => boolean;
}

export class StarvationReport {
  readonly #options: StarvationReportOptions;
  #suspendedAt = Number.NEGATIVE_INFINITY;
  #cpuWaitRatio: number | undefined;

  constructor(options: StarvationReportOptions) {
    this.#options = options;
  }

  get awaitsVotes(): boolean {
    return this.#options.clock.now() - this.#suspendedAt < VOTES_MS;
  }

  /** For the answer to a probe. Undefined: this leader reports no starvation. */
  next(): number | undefined {
    const { clock, starvation, suspend } = this.#options;
    if (this.awaitsVotes) return this.#cpuWaitRatio;
    this.#cpuWaitRatio = starvation();
    const isDue = clock.now() - this.#suspendedAt >= SUSPEND_EVERY_MS;
    if (this.#cpuWaitRatio !== undefined && isDue && suspend()) this.#suspendedAt = clock.now();
    return this.#cpuWaitRatio;
  }
}
