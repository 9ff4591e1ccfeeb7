/**
 * A standby's judgement of a leader that reports to be starved of processor time.
 *
 * Such a leader tries to switch over, but that needs many HA cycles and requests to etcd, which its daemon may not get
 * through. An answer to a probe needs almost no time. If the report lasts, a standby that is not starved itself therefore
 * votes for a takeover.
 */
import type { Clock } from '../../base/clock.ts';
import { isManyTimesFaster } from '../../core/model/degradation.ts';
import type { Unreachable } from '../../core/model/takeover.ts';

export interface StarvationWatchOptions {
  readonly clock: Clock;
  readonly leaderRevision: number;
  readonly hangMs: number;
  /** As in `Pace`. */
  readonly ownCpuWaitRatio: () => number | undefined;
  readonly onChange: (why: string) => void;
}

/** The share of `hang_timeout` that the leader gets for its own switchover. */
const SWITCHOVER_SHARE = 0.3;

export class StarvationWatch {
  readonly #options: StarvationWatchOptions;
  /** The leader's reports, while this standby is many times faster. */
  #reports: { readonly since: number; readonly lastAt: number } | null = null;
  #cancelTimer: () => void = () => undefined;

  constructor(options: StarvationWatchOptions) {
    this.#options = options;
  }

  /** A starved daemon answers rarely, so a report counts for as long as a silence would be tolerated. */
  get suspectsLeader(): boolean {
    const { clock, hangMs } = this.#options;
    return this.#reports !== null && clock.now() - this.#reports.lastAt < hangMs;
  }

  get unreachable(): Unreachable | null {
    const { clock, hangMs, leaderRevision } = this.#options;
    if (this.#reports === null || !this.suspectsLeader) return null;
    const heardAt = this.#reports.since;
    const detectedAt = heardAt + SWITCHOVER_SHARE * hangMs;
    return clock.now() < detectedAt
      ? null
      : { leaderRevision, how: 'starved', heardAt, detectedAt };
  }

  /** @param cpuWaitRatio undefined: the leader has answered without the report */
  heard(cpuWaitRatio: number | undefined): void {
    const { clock, hangMs, ownCpuWaitRatio, onChange } = this.#options;
    if (cpuWaitRatio === undefined || !isManyTimesFaster(ownCpuWaitRatio(), cpuWaitRatio)) {
      this.stop();
      return;
    }
    const before = this.suspectsLeader ? this.#reports : null;
    this.#reports = { since: before?.since ?? clock.now(), lastAt: clock.now() };
    if (before !== null) return;
    // Timers fire up to 2 ms early.
    const dueInMs = SWITCHOVER_SHARE * hangMs + 5;
    this.#cancelTimer = clock.after(dueInMs, () => onChange('the leader is still starved'));
  }

  stop(): void {
    this.#reports = null;
    this.#cancelTimer();
  }
}
