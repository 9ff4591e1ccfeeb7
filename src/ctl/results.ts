/** `-f json` and `-f yaml` for a command that changes something. Standard output then holds only the result. */
import type { Option } from 'commander';
import { CtlError } from '../procedures/errors.ts';
import type { Terminal } from '../procedures/terminal.ts';
import { formatOption, jsonText, yamlText } from './formats.ts';

const RESULT_FORMATS = ['pretty', 'json', 'yaml'] as const;

export interface ResultOption {
  readonly format?: (typeof RESULT_FORMATS)[number];
}

export const resultOption = (): Option => formatOption().choices(RESULT_FORMATS);

/** Whether the command prints sentences, and no result for a script. */
export const isPretty = ({ format = 'pretty' }: ResultOption): boolean => format === 'pretty';

/**
 * Prints what `work` returns, with the warnings that it gave. Its other text goes to standard error. In the format
 * `pretty`, `work` prints as usual, and its result is dropped.
 */
export async function withResult(
  terminal: Terminal,
  options: ResultOption,
  work: (terminal: Terminal) => Promise<object>,
): Promise<void> {
  if (isPretty(options)) return void (await work(terminal));
  const warnings: string[] = [];
  const warn = (text: string): void => {
    warnings.push(...(text.match(/(?<=^Warning: ).*/gm) ?? []));
    terminal.warn(text);
  };
  const refuseQuestion = (): Promise<never> =>
    Promise.reject(new CtlError(`with -f ${options.format}, the command cannot ask; add --force`));
  const result = await work({
    isScreen: false,
    say: warn,
    warn,
    ask: refuseQuestion,
    confirm: refuseQuestion,
    secret: (question) => terminal.secret(question),
    input: () => terminal.input(),
    clear: () => undefined,
    lost: () => terminal.lost(),
  });
  terminal.say((options.format === 'json' ? jsonText : yamlText)({ ...result, warnings }));
}
