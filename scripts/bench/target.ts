import type { Results } from './report.ts';
import type { Run } from './rounds.ts';
import type { Row } from './rows.ts';

/** What a benchmark measures on, such as the lab or the tutorial's cluster. */
export interface Target<Input = never> {
  readonly rows: readonly Row<Input>[];
  /** Sets up what the selected rows need, and passes each to `run.repeat`. */
  play(run: Run, rows: readonly Row<Input>[]): Promise<void>;
  /** The lines of a Markdown table, in place of the usual one with a line for each figure. */
  table?(results: Results): string[];
}
