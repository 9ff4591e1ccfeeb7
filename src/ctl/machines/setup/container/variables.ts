/** Turns the variables TENURE_SETUP_… into the command line of `init` or `join`, for a Compose file. */
import type { Command, Option } from 'commander';
import { invalid } from '../../../../base/errors.ts';

const PREFIX = 'TENURE_SETUP_';
const JOIN = `${PREFIX}JOIN`;

function optionOf(program: Command, command: string, variable: string): Option | undefined {
  const flag = `--${variable.slice(PREFIX.length).toLowerCase().replaceAll('_', '-')}`;
  const options = program.commands.find((one) => one.name() === command)?.options;
  return options?.find(({ long, hidden }) => long === flag && !hidden && flag !== '--root');
}

function wordsOf({ long = '', required }: Option, variable: string, value: string): string[] {
  // The other options that can be repeated also take a list with commas.
  if (long === '--backup-option')
    return value
      .trim()
      .split(/\s+/)
      .map((pair) => `${long}=${pair}`);
  if (required) return [`${long}=${value}`];
  if (value !== 'true' && value !== 'false') throw invalid(variable, value, 'true or false');
  return value === 'true' ? [long] : [];
}

/** An empty variable counts as unset, as Compose passes it. @throws Error names the variable at fault */
export function setupArguments(program: Command, env: NodeJS.ProcessEnv): string[] {
  const contact = env[JOIN];
  const words = Object.entries(env).flatMap(([variable, value]) => {
    if (!variable.startsWith(PREFIX) || variable === JOIN || !value) return [];
    const option = optionOf(program, contact ? 'join' : 'init', variable);
    if (option !== undefined) return wordsOf(option, variable, value);
    if (optionOf(program, contact ? 'init' : 'join', variable) === undefined)
      throw new Error(`${variable} is unknown: neither init nor join has such an option`);
    throw new Error(
      contact
        ? `${variable} applies only to the first host, and ${JOIN} is set`
        : `${variable} needs ${JOIN}, the address of a host of the cluster`,
    );
  });
  const isSet = (...names: string[]): boolean => names.some((name) => env[PREFIX + name]);
  if (contact && !isSet('TOKEN', 'TOKEN_FILE'))
    throw new Error(`${JOIN} needs ${PREFIX}TOKEN or ${PREFIX}TOKEN_FILE`);
  const token = ['TOKEN', 'TOKEN_FILE'].find((name) => isSet(name));
  if (token && !contact && !isSet('STANDBY_OF'))
    throw new Error(`${PREFIX}${token} needs ${JOIN}, the address of a host of the cluster`);
  if (contact) return ['join', ...words, '--', contact];
  if (!isSet('SCOPE', 'RESTORE_FROM', 'STANDBY_OF'))
    throw new Error(`set ${PREFIX}SCOPE on the first host, and ${JOIN} on the others`);
  if (!isSet('ADDRESS')) throw new Error(`set ${PREFIX}ADDRESS to the address of this host`);
  return ['init', ...words];
}
