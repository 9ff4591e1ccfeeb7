/** The operator's own ways to make a cluster or a replica: command lines with fixed parameters (C-6.7). */
import type { Clock } from '../../base/clock.ts';
import { failureOf, run } from '../exec/run.ts';
import { shellWords } from '../exec/tool-options.ts';
import { limitHint, type ToolLimits } from '../exec/tool-progress.ts';
import type { OwnMethod } from '../options.ts';
import { PostgresError } from '../postgres.ts';

/** What the program is told beside its options, in this order; null values are left out. */
export type Parameters = readonly (readonly [name: string, value: string | null])[];

/**
 * Runs it to its end.
 * @throws PostgresError it is not there, or ended with anything but 0
 */
export async function runMethod(
  method: OwnMethod,
  parameters: Parameters,
  context: {
    readonly clock: Clock;
    readonly signal: AbortSignal;
    readonly limits: ToolLimits;
    readonly env?: Readonly<Record<string, string>>;
    readonly onLine: (line: string) => void;
  },
): Promise<void> {
  const { clock, signal, limits, env = {}, onLine } = context;
  const [file, ...words] = shellWords(method.command);
  if (file === undefined) throw new PostgresError(`${method.name}: the command is empty`);
  const given = Object.entries(method.options).map(([name, value]) => `--${name}=${value}`);
  const fixed = parameters.flatMap(([name, value]) =>
    value === null ? [] : [`--${name}=${value}`],
  );
  const result = await run({
    file,
    args: [...words, ...given, ...(method.noParameters ? [] : fixed)],
    clock,
    ...limits,
    signal,
    locale: 'inherited',
    own: true,
    env,
    onLine,
  });
  if (signal.aborted) throw new PostgresError(`${method.name} was cancelled`);
  // A script may answer SIGTERM with exit code 0.
  if (result.exitCode === 0 && !result.timedOut) return;
  const failure = failureOf(result, limits.timeoutMs) + limitHint(result, 'clone_timeout');
  throw new PostgresError(`${method.name}: ${failure}`);
}
