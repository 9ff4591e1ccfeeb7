/** What the watch of damage needs of the scanner, and when it starts a whole scan. */
import type { DamagedPlace, Place } from '../../core/model/damage.ts';
import type { Known } from '../../core/model/known.ts';

export type Pace = 'limited' | 'full';

export interface Scans {
  check(places: readonly Place[], signal: AbortSignal): Promise<Known<readonly DamagedPlace[]>>;
  scan(
    options: { pace: Pace },
    signal: AbortSignal,
  ): Promise<{ readonly outcome: 'passed' | 'damaged' | 'failed'; readonly why?: string }>;
}
