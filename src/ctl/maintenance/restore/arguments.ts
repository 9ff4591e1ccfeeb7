/** The options of `tenurectl backup restore --in-place`. */
import { type Command, Option } from 'commander';
import type { ProcedureOptions } from '../../../procedures/procedure.ts';
import { withProcedureOptions } from '../arguments.ts';

export interface InPlaceOptions extends ProcedureOptions {
  readonly inPlace?: true;
  readonly time?: string;
  readonly lsn?: string;
  readonly end?: boolean;
  readonly backup?: string;
  readonly member?: string;
  readonly preview?: true;
  readonly clone?: true;
  readonly cancel?: true;
  readonly rollback?: true;
  readonly finish?: true;
}

const NEW_CLUSTER = ['from', 'tablespaceDir'];
const STARTING = ['time', 'lsn', 'end', 'backup', 'member', 'preview', 'clone'];
const ENDINGS = {
  cancel: 'delete the preview, or stop a restore that has not switched yet',
  rollback: 'return to the data from before the restore in place',
  finish: 'delete the data that were kept for a rollback',
};

export function withInPlaceOptions(command: Command): Command {
  const before = command.options.length;
  command
    .argument('[cluster]', 'with --in-place')
    .option('--in-place', 'take this cluster back to the target; without one, continue')
    .option('--member <name>', 'the member that restores and becomes the primary')
    .option('--preview', 'stop when the restored data can be queried')
    .addOption(
      new Option('--clone', 'at the switch, clone every standby instead of rewinding it').conflicts(
        'preview',
      ),
    );
  for (const [name, description] of Object.entries(ENDINGS)) {
    const others = Object.keys(ENDINGS).filter((other) => other !== name);
    const option = new Option(`--${name}`, description).conflicts([...STARTING, ...others]);
    command.addOption(option.implies({ inPlace: true }));
  }
  for (const option of withProcedureOptions(command).options.slice(before))
    option.conflicts(NEW_CLUSTER);
  return command;
}
