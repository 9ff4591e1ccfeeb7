/**
 * The operator's own programs around a promotion and a stop (C-5.10, C-5.13). Their words come from
 * the configuration; no shell reads them, and nothing else is put among them.
 */
import type { Clock } from '../clock.ts';
import { DEFAULT_STALL_MS } from '../progress.ts';
import type { Log } from './options.ts';
import { PostgresError, type Timeouts } from './postgres.ts';
import { failureOf, lastLines, type RunRequest, type RunResult, run } from './run.ts';
import { shellWords } from './tooloptions.ts';

/** Command lines; null: nothing is to be asked. */
export interface ScriptCommands {
  readonly prePromote: string | null;
  readonly beforeStop: string | null;
}

/** The script before a promotion has said no, or did not say yes in time. */
export class PromotionRefused extends Error {
  override readonly name = 'PromotionRefused';
}

export interface Scripts {
  /** @throws PromotionRefused */
  prePromote(signal?: AbortSignal): Promise<void>;
  /** Whatever becomes of it, the stop goes on. Never rejects. */
  beforeStop(): Promise<void>;
}

export const noScripts: Scripts = {
  prePromote: async () => undefined,
  beforeStop: async () => undefined,
};

/**
 * A script runs for as long as it or its children are active (rule S11).
 * @param commands as they are configured now, like `timeouts`
 */
export function localScripts(
  commands: () => ScriptCommands,
  clock: Clock,
  log: Log,
  timeouts: () => Timeouts | undefined = () => undefined,
): Scripts {
  const of = async (
    what: string,
    command: string | null,
    bound: Pick<RunRequest, 'timeoutMs' | 'signal'>,
  ): Promise<string | null> => {
    if (command === null) return null;
    const [file, ...args] = wordsOf(what, command);
    if (file === undefined) return null;
    log('info', `running ${what}`);
    const stallMs = timeouts()?.stallMs ?? DEFAULT_STALL_MS;
    const result = await run({
      file,
      args,
      clock,
      stallMs,
      ...bound,
      locale: 'inherited',
      own: true,
    });
    if (succeeded(result)) return null;
    if (result.stalledMs === undefined) return `${what}: ${failureOf(result, bound.timeoutMs)}`;
    return `${what} was idle and did not end in ${stallMs} ms; let it print something, or raise tenure.stall_timeout (${result.what}${lastLines(result.stderr)})`;
  };
  return {
    prePromote: async (signal) => {
      const failure = await of(
        'pre_promote',
        commands().prePromote,
        signal ? { signal } : {},
      ).catch(String);
      if (failure !== null) throw new PromotionRefused(failure);
    },
    beforeStop: async () => {
      const bound = { timeoutMs: timeouts()?.stopMs };
      const failure = await of('before_stop', commands().beforeStop, bound).catch(String);
      if (failure !== null) log('warn', `${failure}; stopping all the same`);
    },
  };
}

function succeeded({ exitCode, timedOut, cancelled }: RunResult): boolean {
  return exitCode === 0 && !timedOut && !cancelled;
}

/** @throws PostgresError quotes that do not match */
function wordsOf(what: string, command: string): readonly string[] {
  try {
    return shellWords(command);
  } catch (error) {
    throw new PostgresError(`${what} cannot be read: ${String(error)}`, { cause: error });
  }
}
