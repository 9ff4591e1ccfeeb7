/** The command line of every benchmark. */
import { parseArgs } from 'node:util';
import { messageOf } from '../../src/base/errors.ts';

export class BadOption extends Error {
  override readonly name = 'BadOption';
}

const flag = (help: string) => ({ type: 'boolean', value: '', help }) as const;
const text = (value: string, help: string) => ({ type: 'string', value, help }) as const;
const list = (value: string, help: string) => ({ ...text(value, help), multiple: true }) as const;

const OPTIONS = {
  rows: text('A,B,…', 'only these rows or groups of rows'),
  rounds: text('N', 'rounds of each row'),
  daemon: list('LABEL=COMMAND', 'one or two; {config} is its file (default: Tenure and Patroni)'),
  lowest: list('LABEL=T/L/R', 'its lowest ttl, loop_wait, retry_timeout (3/1/1; Patroni: 3/1/3)'),
  'compare-all': flag('measure Patroni in every row on machines, not only power-loss and idle'),
  'no-patroni': flag('measure only Tenure'),
  baseline: text('REV', "alternate with that commit's HAProxy rules; implies --no-patroni"),
  operations: flag('also time join, upgrade, backup, reinit and restore; implies --no-patroni'),
  mb: text('SIZE', 'the size of the data'),
  members: text('N', 'the members of the cluster'),
  databases: text('N', 'further databases, each with 100 tables'),
  tables: text('N', 'also measure with this many small tables'),
  method: text('NAME', 'only dump, logical or sqlite'),
  idle: text('N', 'seconds that an idle round lasts'),
  seconds: text('N', 'how long each fault lasts'),
  load: text('N', 'seconds of pgbench before a fault, at least 10'),
  logins: text('N', 'logins a second; lower it if they overload the host'),
  ratio: flag('a table without ratios is an error (exit code 3)'),
  phases: flag("show where the time goes, from the daemons' logs"),
  logs: text('FOLDER', 'save the logs there'),
  json: text('FILE', 'write all samples as JSON'),
  check: flag('only check the options'),
  help: flag('show this text'),
};
type Name = keyof typeof OPTIONS;
type Numeric =
  'rounds' | 'members' | 'databases' | 'tables' | 'idle' | 'seconds' | 'load' | 'logins';
type Defaults = Readonly<Partial<Record<Name, string>>>;

const COMMON: readonly Name[] = ['json', 'check', 'help'];
const DEFAULTS: Defaults = { rounds: '3', load: '15', logins: '50' };

/** The options that one benchmark accepts. */
export interface Syntax {
  /** Its options, besides the common ones. */
  readonly takes: readonly Name[];
  readonly defaults?: Defaults;
  /** `--mb` is no list. */
  readonly oneSize?: boolean;
  /** The option whose value may also stand alone. */
  readonly positional?: 'idle';
}

export type Options = Readonly<ReturnType<typeof parseOptions>>;

/** @throws BadOption */
export function parseOptions(syntax: Syntax, args: readonly string[]) {
  const given = read(syntax, args);
  const defaults = { ...DEFAULTS, ...syntax.defaults };
  const number = (name: Numeric): number => numberIn(name, given[name] ?? defaults[name], 0);
  const sizes = (given.mb ?? defaults.mb)?.split(',') ?? [];
  if (syntax.oneSize && sizes.length > 1) throw refusal('mb', sizes.join(), 'one size');
  if (number('load') < 10) throw refusal('load', number('load'), 'at least 10');
  if (given.daemon?.[2] !== undefined) throw refusal('daemon', given.daemon.length, 'one or two');
  return {
    ...given,
    rows: (given.rows ?? defaults.rows)?.split(',').map((name) => name.trim()),
    rounds: number('rounds'),
    mb: sizes.map((size) => numberIn('mb', size, 0)),
    members: number('members'),
    databases: number('databases'),
    tables: number('tables'),
    idle: number('idle'),
    seconds: number('seconds'),
    load: number('load'),
    logins: number('logins'),
  };
}

function read({ takes, positional }: Syntax, args: readonly string[]) {
  try {
    const allowPositionals = positional !== undefined;
    const { values, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals });
    const foreign = (Object.keys(values) as Name[]).find(
      (name) => ![...takes, ...COMMON].includes(name),
    );
    if (foreign !== undefined) throw new Error(`--${foreign} is no option of this benchmark`);
    if (positional && positionals.length > 0) values[positional] = positionals.join(' ');
    return values;
  } catch (error) {
    throw new BadOption(messageOf(error));
  }
}

export function refusal(name: string, found: string | number, allowed: string): BadOption {
  return new BadOption(`--${name}: found ${found}; allowed: ${allowed}`);
}

export function numberIn(name: string, given: string | undefined, fallback: number): number {
  if (given === undefined) return fallback;
  const value = Number(given);
  if (Number.isInteger(value) && value > 0) return value;
  throw refusal(name, `"${given}"`, 'a whole number greater than 0');
}

export function usage(script: string, syntax: Syntax, rowNames: string): string {
  const defaults = { ...DEFAULTS, ...syntax.defaults };
  const lines = [...syntax.takes, ...COMMON].map((name) => {
    const { value, help } = OPTIONS[name];
    const usual = defaults[name] === undefined ? '' : ` (default ${defaults[name]})`;
    return `  ${`--${name} ${value}`.padEnd(24)}${help}${usual}`;
  });
  const named = syntax.takes.includes('rows') ? [`rows: ${rowNames}`] : [];
  return [`usage: npm run ${script} -- [OPTIONS]`, ...lines, ...named].join('\n');
}
