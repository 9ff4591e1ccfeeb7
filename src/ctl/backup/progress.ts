/** Prints the progress of a backup or a restore, without a line for each file. */
import type { Clock } from '../../base/clock.ts';
import type { Progress } from '../../postgres/postgres.ts';

const PROGRESS_MS = 2000;

export function progressOn(clock: Clock, show: (line: string) => void): Progress {
  let last = { phase: '', line: '', at: 0 };
  return (phase, percent) => {
    const line = percent === undefined ? phase : `${phase} (${percent}%)`;
    const at = clock.now();
    if (line === last.line || (phase === last.phase && at - last.at < PROGRESS_MS)) return;
    last = { phase, line, at };
    show(line);
  };
}
