/** The arguments and options of `tenurectl silence`. */

import { type Command, Option } from 'commander';
import { type Format, formatOption } from '../formats.ts';
import { afterCluster, type OnCluster } from '../inputs.ts';
import type { AddOptions } from './commands.ts';

const load = () => import('./commands.ts');

export function addSilences(program: Command, commands: OnCluster): void {
  const silence = program.command('silence').description('silence a finding for a time');
  const withId = (name: 'add' | 'remove', description: string): Command =>
    silence
      .command(name)
      .description(description)
      .usage('[options] [cluster] <id>')
      .argument('<id...>')
      .option('-m, --member <name>', 'only for this member')
      .option('--subject <subject>', "only for this subject, such as a slot's name")
      .action((words: string[], options: AddOptions, command: Command) => {
        const [id, cluster] = afterCluster(words, command, 'id');
        if (name === 'add' && (options.for ?? options.until) === undefined)
          command.error('error: a silence needs an end; give --for or --until');
        return commands.on(cluster, async (session) => (await load())[name](session, id, options));
      });
  withId('add', 'silence the findings with this id')
    .requiredOption('--reason <text>', 'why; shown with the finding')
    .option('--for <duration>', 'how long, such as 30min, 4h or 7d')
    .addOption(new Option('--until <time>', 'when it ends (ISO 8601)').conflicts('for'));
  silence
    .command('list')
    .description('list the silences in force')
    .argument('[cluster]')
    .addOption(formatOption())
    .action((cluster: string | undefined, { format }: { format: Format }) =>
      commands.on(cluster, async (session) => (await load()).list(session, format)),
    );
  withId('remove', 'lift the silences with this id');
}
