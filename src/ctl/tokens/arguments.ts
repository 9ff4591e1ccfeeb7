/** The arguments and options of `tenurectl token`. */

import { type Command, Option } from 'commander';
import { type Format, formatOption } from '../formats.ts';
import { afterCluster, type OnCluster } from '../inputs.ts';

const load = () => import('./commands.ts');

export function addTokens(program: Command, commands: OnCluster): void {
  const token = program.command('token').description('manage the tokens of the REST API');
  const named = (name: string, description: string): Command =>
    token
      .command(name)
      .description(description)
      .usage('[options] [cluster] <name>')
      .argument('<name...>');
  named('create', 'create a token and print it, once')
    .addOption(
      new Option('--role <role>', 'what the token may do')
        .choices(['viewer', 'operator', 'admin'])
        .makeOptionMandatory(),
    )
    .action((words: string[], { role }: { role: string }, command: Command) => {
      const [name, cluster] = afterCluster(words, command, 'name');
      return commands.on(cluster, async (session) => (await load()).create(session, name, role));
    });
  token
    .command('list')
    .description('list the tokens, without their secrets')
    .argument('[cluster]')
    .addOption(formatOption())
    .action((cluster: string | undefined, { format }: { format: Format }) =>
      commands.on(cluster, async (session) => (await load()).list(session, format)),
    );
  named('revoke', 'revoke a token, and check that no member still accepts it').action(
    (words: string[], _options: object, command: Command) => {
      const [name, cluster] = afterCluster(words, command, 'name');
      return commands.on(cluster, async (session) => (await load()).revoke(session, name));
    },
  );
}
