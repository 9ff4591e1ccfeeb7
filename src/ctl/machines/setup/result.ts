/** What `init` and `join` tell a script. */
import type { Machine } from '../../../machines/settings.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import type { SetupOptions } from '../arguments.ts';
import type { IssuedToken } from '../join-tokens.ts';

export interface SetupResult {
  /** In a dry run: whether the command would change something. */
  readonly changed: boolean;
  readonly dryRun: boolean;
  /** False while the command has to be repeated, as after a dry run or without systemd. */
  readonly finished: boolean;
  readonly cluster: string;
  readonly name: string;
  readonly address: string;
  readonly joinToken?: IssuedToken;
}

export function resultOf(
  { scope, name, address }: Machine,
  { dryRun = false }: SetupOptions,
  { finished }: Pick<SetupResult, 'finished'>,
): SetupResult {
  return { changed: true, dryRun, finished, cluster: scope, name, address };
}

export function unchanged(
  terminal: Terminal,
  machine: Machine,
  options: SetupOptions,
): SetupResult {
  const { name, address, scope } = machine;
  terminal.say(`${name} (${address}) is already set up in cluster ${scope}. Nothing was changed.`);
  return { ...resultOf(machine, options, { finished: true }), changed: false };
}
