/** The arguments and options of `tenurectl drain` and `undrain`. */

import type { Command } from 'commander';
import { afterCluster, type OnCluster } from '../../inputs.ts';
import { withProcedureOptions } from '../arguments.ts';
import type { DrainOptions, UndrainOptions } from './commands.ts';

const load = () => import('./commands.ts');

export function addDrain(program: Command, commands: OnCluster): void {
  const define = (name: string, description: string): Command =>
    withProcedureOptions(program.command(name))
      .description(description)
      .usage('[options] [cluster] <member>')
      .argument('<member...>');
  define('drain', 'move all duties off a member, so that its machine can be switched off')
    .option('--skip-etcd-check', "do not check etcd's quorum, and do not move etcd's leader")
    .action((words: string[], options: DrainOptions, command: Command) => {
      const [name, cluster] = afterCluster(words, command, 'member');
      return commands.on(cluster, async (session) => (await load()).drain(session, name, options));
    });
  define('undrain', 'return a drained member to service once it has caught up')
    .option('--now', 'do not wait for the member to stream and catch up')
    .action((words: string[], options: UndrainOptions, command: Command) => {
      const [name, cluster] = afterCluster(words, command, 'member');
      return commands.on(cluster, async (session) =>
        (await load()).undrain(session, name, options),
      );
    });
}
