/** When the next round of tenure-machine begins. */

import type { Clock } from '../../base/clock.ts';
import { scaled } from '../../base/time-scale.ts';
import { pollUntil } from '../../base/wait.ts';

const SHORTEST_MS = 500;
/** Bounds the delay of a change that no watch has reported. */
const LONGEST_MS = scaled(60_000);
/** The pauses grow in steps, because a change has late effects, and some duties repeat their work only every 10 s. */
const GROWTH = 4;
/** A certificate is renewed halfway through its life, and is reported in the last third. */
const ROUNDS_PER_CERTIFICATE = 30;

const LONGEST_YIELD_MS = 15_000;
/** After a switchover, the clients reconnect and the former primary starts. */
const RECONNECT_MS = 2000;

export class RoundSchedule {
  readonly #clock: Clock;
  readonly #longestMs: number;
  #pauseMs = SHORTEST_MS;
  #changed = new AbortController();

  constructor(clock: Clock, certificateSeconds: number) {
    this.#clock = clock;
    this.#longestMs = Math.min(LONGEST_MS, (certificateSeconds * 1000) / ROUNDS_PER_CERTIFICATE);
  }

  /** Asks for a round that begins after this call. */
  wake(): void {
    this.#changed.abort('changed');
  }

  /** Postpones a round that would compete with a switchover for the CPU and for etcd. */
  async yieldWhile(isSwitchingOver: () => boolean): Promise<void> {
    if (!isSwitchingOver()) return;
    const times = { limitMs: LONGEST_YIELD_MS, everyMs: SHORTEST_MS };
    if (await pollUntil(this.#clock, times, () => !isSwitchingOver()))
      await this.#clock.wait(RECONNECT_MS);
  }

  /** @param busy work is pending or failing */
  async pause(busy: boolean): Promise<void> {
    if (busy) this.wake();
    const { signal } = this.#changed;
    await this.#clock.wait(SHORTEST_MS);
    if (this.#pauseMs > SHORTEST_MS) await this.#clock.wait(this.#pauseMs - SHORTEST_MS, signal);
    this.#pauseMs = signal.aborted
      ? SHORTEST_MS
      : Math.min(this.#pauseMs * GROWTH, this.#longestMs);
    this.#changed = new AbortController();
  }
}
