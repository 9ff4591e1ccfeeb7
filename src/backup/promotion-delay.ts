import type { Clock } from '../base/clock.ts';
import type { Snapshot } from '../status/status.ts';

const DELAY_MS = 5000;

/** Keeps a new primary's routine runs of pgBackRest out of the seconds in which all clients reconnect. */
export class PromotionDelay {
  #standbyAt = Number.NEGATIVE_INFINITY;

  /** To be called in every cycle, also on a standby. */
  holds(clock: Pick<Clock, 'now'>, { role }: Pick<Snapshot, 'role'>): boolean {
    if (role === 'replica') this.#standbyAt = clock.now();
    return clock.now() - this.#standbyAt < DELAY_MS;
  }
}
