/** The command line of the demo and the fault runs. Each option is declared once, with its help and its values. */
import { parseArgs } from 'node:util';
import { messageOf } from '../../src/base/errors.ts';
import { readOrExit } from './usage.ts';

interface Option<T> {
  /** How the help names the value. A flag has none. */
  readonly value?: string;
  readonly help: string;
  /** @throws Error the text is not allowed */
  read(text: string): T;
}

type Options = Readonly<Record<string, Option<unknown>>>;
export type Values<O extends Options> = { readonly [K in keyof O]?: ReturnType<O[K]['read']> };

export const flag = (help: string): Option<true> => ({ help, read: () => true });

export const text = (value: string, help: string): Option<string> => ({
  value,
  help,
  read: String,
});

function refuse(found: string, allowed: string): never {
  throw new Error(`found "${found}"; allowed: ${allowed}`);
}

const numeric =
  (allowed: string, isValid: (value: number) => boolean) =>
  (help: string): Option<number> => ({
    value: 'N',
    help,
    read: (found) =>
      Number(found) > 0 && isValid(Number(found)) ? Number(found) : refuse(found, allowed),
  });

export const number = numeric('a number greater than 0', Number.isFinite);
export const wholeNumber = numeric('a whole number greater than 0', Number.isSafeInteger);

export const oneOf = <T>(value: string, choices: readonly T[], help: string): Option<T> => ({
  value,
  help,
  read: (found) => choices.find((one) => `${one}` === found) ?? refuse(found, choices.join(', ')),
});

/** Ends the process after `--help` (0), or with what is wrong (2). @param notes follow the options in the help */
export function parseOptions<O extends Options>(
  command: string,
  args: readonly string[],
  options: O,
  notes = '',
): Values<O> {
  const all = Object.entries({ ...options, help: flag('show this help') });
  const lines = all.map(
    ([name, { value = '', help }]) => `  --${`${name} ${value}`.padEnd(17)}${help}`,
  );
  const usage = [`usage: ${command} [OPTIONS]`, ...lines, notes].join('\n').trimEnd();
  const types = all.map(
    ([name, { value }]) => [name, { type: value ? 'string' : 'boolean' }] as const,
  );
  return readOrExit(() => {
    const { values } = parseArgs({ args: [...args], options: Object.fromEntries(types) });
    if (values.help) {
      console.log(usage);
      process.exit(0);
    }
    const read = Object.entries(values).map(([name, found]) => {
      try {
        return [name, options[name]?.read(String(found))];
      } catch (error) {
        throw new Error(`--${name}: ${messageOf(error)}`);
      }
    });
    return Object.fromEntries(read) as Values<O>;
  }, usage);
}
