/** Keeps the idle rounds of a duty cheap. */

import { clock } from '../../base/clock.ts';
import { scaled } from '../../base/time-scale.ts';
import { stampOf } from './file-stamp.ts';

/** Catches what the inputs do not show, such as an edit of an included file or a new route. */
const REPEAT_MS = scaled(10_000, 4000);
/** A failing attempt may start programs. */
const RETRY_MS = 1000;

export class OnChange {
  #last: {
    readonly state: string;
    readonly until: number;
    readonly outcome: Promise<void>;
  } | null = null;

  /** Runs `work` if `input` or one of `files` has changed, and otherwise repeats the last outcome. */
  async run(input: unknown, files: readonly string[], work: () => Promise<void>): Promise<void> {
    const state = JSON.stringify([input, stampOf(files)]);
    if (this.#last?.state !== state || clock.now() >= this.#last.until) {
      const outcome = work();
      const pauseMs = await outcome.then(
        () => REPEAT_MS,
        () => RETRY_MS,
      );
      this.#last = { state, until: clock.now() + pauseMs, outcome };
    }
    await this.#last.outcome;
  }
}
