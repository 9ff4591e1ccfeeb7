/** Runs custom bootstrap and replica creation methods, with the arguments that Patroni passes. */

import { failureOf, type RunResult, run } from '../exec/run.ts';
import { shellWords } from '../exec/tool-options.ts';
import { limitHint, type ToolLimits } from '../exec/tool-progress.ts';
import type { CustomMethod } from '../options.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { liftNestedCopy, withoutDirectory } from './script-directory.ts';

/** Arguments that follow the method's own options, in order. Null values are omitted. */
export type Parameters = readonly (readonly [name: string, value: string | null])[];

/** The progress in a line such as `DETAIL: restore file /data/base/1/1255 (768KB, 3.45%)`. */
export function pgbackrestPercent(line: string): number | undefined {
  const percent = /DETAIL: .*B, (\d+)(?:\.\d+)?%\)/.exec(line)?.[1];
  return percent === undefined ? undefined : Number(percent);
}

export function pgbackrestWarning(line: string): string | undefined {
  return /^(?:[\d :.-]*P\d+ +)?WARN: (.*)/.exec(line)?.[1];
}

/** How programs say that they wanted to create a directory. mkdir's reason may be translated. */
const FOUND_DIRECTORY = /(?:file|directory|already) ?exists|EEXIST|^mkdir: /i;

/** A complaint about any other path, even one inside the data directory, does not count. */
function refusesDataDir({ stdout, stderr }: RunResult, dataDir: string): boolean {
  return `${stdout}\n${stderr}`.split('\n').some((line) => {
    if (/data ?dir(?:ectory)? already exists/i.test(line)) return true;
    const after = line.split(dataDir)[1];
    return after !== undefined && !/^\/*[\w.-]/.test(after) && FOUND_DIRECTORY.test(line);
  });
}

/**
 * Runs a method to completion. Some scripts written for Patroni create the data directory, while others expect it
 * to exist. Only a script that complains about the directory is run again without it: after a failed `cd`, another
 * script would work in the wrong place.
 * @throws PostgresError if the command is missing or fails
 */
export async function runMethod(
  { clock, places, log }: Pick<Parts, 'clock' | 'places' | 'log'>,
  method: CustomMethod,
  parameters: Parameters,
  context: {
    readonly signal: AbortSignal;
    readonly limits: ToolLimits;
    readonly env?: Readonly<Record<string, string>>;
    readonly args?: readonly string[];
    readonly onLine: (line: string) => void;
  },
): Promise<void> {
  const { signal, limits, env = {}, args = [], onLine } = context;
  const [file, ...words] = shellWords(method.command);
  if (file === undefined) throw new PostgresError(`${method.name}: the command is empty`);
  const given = Object.entries(method.options).map(([name, value]) => `--${name}=${value}`);
  const fixed = parameters.flatMap(([name, value]) =>
    value === null ? [] : [`--${name}=${value}`],
  );
  const attempt = (): Promise<RunResult> =>
    run({
      file,
      args: [...words, ...given, ...args, ...(method.noParameters ? [] : fixed)],
      clock,
      ...limits,
      signal,
      locale: 'inherited',
      own: true,
      env,
      onLine,
    });
  let result = await attempt();
  const failed = result.exitCode !== 0 && !result.timedOut && !signal.aborted;
  if (failed && refusesDataDir(result, places.dataDir)) {
    const first = result;
    const again = (): Promise<RunResult> => {
      log(
        'info',
        `running ${method.name} again without the empty data directory, so that it can create it: ${failureOf(first)}`,
      );
      return attempt();
    };
    result = (await withoutDirectory(places.dataDir, again)) ?? first;
  }
  if (signal.aborted) throw new PostgresError(`${method.name} was cancelled`);
  // A script may answer SIGTERM with exit code 0.
  if (result.exitCode === 0 && !result.timedOut) return await liftNestedCopy(places.dataDir);
  const failure = failureOf(result, limits.timeoutMs) + limitHint(result, 'clone_timeout');
  throw new PostgresError(`${method.name}: ${failure}`);
}
