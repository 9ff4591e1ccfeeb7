/**
 * A standby's judgement of a leader that reports to be starved of processor time.
 *
 * Such a leader tries to switch over, but that needs many HA cycles and requests to etcd, which its daemon rarely gets
 * through. An answer to a probe needs almost no time, and has the report only once the starvation has lasted. A standby
 * that is not starved itself therefore votes for a takeover at once.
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

export class StarvationWatch {
  readonly #options: StarvationWatchOptions;
  /** The leader's reports, while this standby is many times faster. */
  #reports: { readonly since: number; readonly lastAt: number } | null = null;

  constructor(options: StarvationWatchOptions) {
    this.#options = options;
  }

  /** A starved daemon answers rarely, so a report counts for as long as a silence would be tolerated. */
  get suspectsLeader(): boolean {
    const { clock, hangMs } = this.#options;
    return this.#reports !== null && clock.now() - this.#reports.lastAt < hangMs;
  }

  get unreachable(): Unreachable | null {
    const { leaderRevision } = this.#options;
    if (this.#reports === null || !this.suspectsLeader) return null;
    const { since } = this.#reports;
    return { leaderRevision, how: 'starved', heardAt: since, detectedAt: since };
  }

  /** @param cpuWaitRatio undefined: the leader has answered without the report */
  heard(cpuWaitRatio: number | undefined): void {
    const { clock, ownCpuWaitRatio, onChange } = this.#options;
    if (cpuWaitRatio === undefined || !isManyTimesFaster(ownCpuWaitRatio(), cpuWaitRatio)) {
      this.stop();
      return;
    }
    const before = this.suspectsLeader ? this.#reports : null;
    this.#reports = { since: before?.since ?? clock.now(), lastAt: clock.now() };
    if (before === null) onChange('the leader is starved');
  }

  stop(): void {
    this.#reports = null;
  }
}
