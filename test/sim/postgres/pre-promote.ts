/** The operator's `pre_promote` script. */
import type { Clock } from '../../../src/base/clock.ts';
import { noScripts, PromotionRefused, type Scripts } from '../../../src/postgres/exec/scripts.ts';
import type { Scheduler } from '../scheduler.ts';

export class PrePromote {
  /** Null: it allows the promotion at once. */
  does: { readonly takesMs: number; readonly allows: boolean } | null = null;
  /** End of the last run that took its time, virtual ms. */
  endsAt = Number.NEGATIVE_INFINITY;

  /** For one life of a daemon. */
  scripts(scheduler: Scheduler, clock: Clock): Scripts {
    return {
      ...noScripts,
      prePromote: async () => {
        if (this.does === null) return;
        const { takesMs, allows } = this.does;
        this.endsAt = scheduler.now + takesMs;
        await clock.wait(takesMs);
        this.endsAt = scheduler.now;
        if (!allows) throw new PromotionRefused('pre_promote: exit code 1');
      },
    };
  }
}
