/**
 * Runs the operator's pre_promote and before_stop scripts. Their arguments come only from the configuration, and no
 * shell interprets them.
 */
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Log } from '../../base/log/log.ts';
import { PostgresError, type Timeouts } from '../postgres.ts';
import { failureOf, type RunResult, run } from './run.ts';
import { shellWords } from './tool-options.ts';

/** Default of `tenure.script_timeout`. */
const DEFAULT_SCRIPT_MS = 60_000;

/** The command lines; null if a script is not configured. */
export interface ScriptCommands {
  readonly prePromote: string | null;
  readonly beforeStop: string | null;
}

/** The pre_promote script failed or timed out. */
export class PromotionRefused extends Error {
  override readonly name = 'PromotionRefused';
}

export interface Scripts {
  /** @throws PromotionRefused */
  prePromote(signal?: AbortSignal): Promise<void>;
  /** Never rejects, because the stop proceeds whatever the script's outcome. */
  beforeStop(): Promise<void>;
}

export const noScripts: Scripts = {
  prePromote: async () => undefined,
  beforeStop: async () => undefined,
};

/**
 * A script has a total time limit, because one that retries for ever looks like one that makes progress.
 * @param commands returns the current configuration, as does `timeouts`
 */
export function localScripts(
  commands: () => ScriptCommands,
  clock: Clock,
  log: Log,
  timeouts: () => Timeouts | undefined = () => undefined,
): Scripts {
  const runScript = async (
    what: string,
    command: string | null,
    signal?: AbortSignal,
  ): Promise<string | null> => {
    if (command === null) return null;
    const [file, ...args] = wordsOf(what, command);
    if (file === undefined) return null;
    log('info', `running ${what}`);
    const timeoutMs = timeouts()?.scriptMs ?? DEFAULT_SCRIPT_MS;
    const result = await run({
      file,
      args,
      clock,
      timeoutMs,
      ...(signal && { signal }),
      locale: 'inherited',
      own: true,
    });
    if (succeeded(result)) return null;
    const remedy = result.timedOut ? '; see tenure.script_timeout' : '';
    return `${what}: ${failureOf(result, timeoutMs)}${remedy}`;
  };
  return {
    prePromote: async (signal) => {
      const failure = await runScript('pre_promote', commands().prePromote, signal).catch(String);
      if (failure !== null) throw new PromotionRefused(failure);
    },
    beforeStop: async () => {
      const failure = await runScript('before_stop', commands().beforeStop).catch(String);
      if (failure !== null) log('warning', `${failure}; stopping PostgreSQL anyway`);
    },
  };
}

function succeeded({ exitCode, timedOut, cancelled }: RunResult): boolean {
  return exitCode === 0 && !timedOut && !cancelled;
}

/** @throws PostgresError a quote is not closed */
function wordsOf(what: string, command: string): readonly string[] {
  try {
    return shellWords(command);
  } catch (error) {
    throw new PostgresError(`cannot parse ${what}: ${messageOf(error)}`, { cause: error });
  }
}
