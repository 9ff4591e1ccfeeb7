/** The options that every maintenance procedure has. */
import type { Command } from 'commander';

export const DEFAULT_TIMEOUT_SECONDS = 300;

export function withProcedureOptions(command: Command, seconds: (text: string) => number): Command {
  return command
    .option('--dry-run', 'run the checks and show the plan')
    .option(
      '--timeout <seconds>',
      'stop when a step makes no progress for this time',
      seconds,
      DEFAULT_TIMEOUT_SECONDS,
    )
    .option('--force', 'do not ask for confirmation', false);
}
