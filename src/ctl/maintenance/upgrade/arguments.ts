/** The arguments and options of `tenurectl upgrade`. */

import { type Command, InvalidArgumentError, Option } from 'commander';
import type { OnCluster } from '../../inputs.ts';
import { withProcedureOptions } from '../arguments.ts';
import type { UpgradeOptions } from './command.ts';

function majorVersion(text: string): number {
  if (/^[1-9]\d$/.test(text)) return Number(text);
  throw new InvalidArgumentError('Expected a major version, such as 17.');
}

function absolutePath(text: string): string {
  if (text.startsWith('/')) return text;
  throw new InvalidArgumentError('Expected an absolute path.');
}

export function addUpgrade(program: Command, commands: OnCluster): void {
  const upgrading = ['to', 'binDir', 'abandonLogicalSlots'];
  const command = program
    .command('upgrade')
    .description('upgrade PostgreSQL to a new major version, in place')
    .argument('[cluster]')
    .option('--to <version>', 'the new major version', majorVersion)
    .option(
      '--bin-dir <dir>',
      'where every member has the new programs, if they are not found',
      absolutePath,
    )
    .option(
      '--abandon-logical-slots',
      'give up all logical slots, and before PostgreSQL 17 the positions of subscriptions',
    )
    .addOption(
      new Option('--rollback', 'return to the data from before the upgrade').conflicts([
        ...upgrading,
        'finish',
      ]),
    )
    .addOption(
      new Option('--finish', 'delete the data that were kept for a rollback').conflicts(upgrading),
    );
  withProcedureOptions(command).action(
    (cluster: string | undefined, options: UpgradeOptions & { finish?: true }) => {
      if ((options.to ?? options.rollback ?? options.finish) === undefined)
        command.error('error: give --to <version>, --rollback or --finish');
      return commands.on(cluster, async (session) =>
        (await import('./command.ts')).upgrade(session, options),
      );
    },
  );
}
