/** Groups the commands in `tenurectl --help` by task. */
import { type Command, Help } from 'commander';

const GROUPS: Readonly<Record<string, readonly string[]>> = {
  'Inspect the cluster:': [
    'list',
    'topology',
    'why',
    'history',
    'doctor',
    'scan',
    'report',
    'silence',
    'connection',
    'dsn',
    'query',
    'version',
  ],
  'Control failover:': ['switchover', 'failover', 'pause', 'resume', 'flush', 'recover'],
  'Maintain and upgrade:': [
    'restart',
    'drain',
    'undrain',
    'upgrade',
    'reindex',
    'reinit',
    'rotate',
    'renew-pools',
  ],
  'Configure:': [
    'show-config',
    'edit-config',
    'config-history',
    'revert-config',
    'migrate-config',
    'reload',
    'secret',
    'certificate',
    'notify',
    'token',
  ],
  'Back up and import:': ['backup', 'import'],
  'Manage standby clusters:': [
    'switchover-site',
    'promote-cluster',
    'rejoin-site',
    'demote-cluster',
    'remove-site',
  ],
  'Set up and remove:': [
    'init',
    'join',
    'join-token',
    'member',
    'adopt',
    'leave',
    'update-services',
    'serve-machine',
    'remove',
  ],
  'Get help:': ['completion', 'help'],
};

/** Call it after all commands have been added. */
export function groupCommands(program: Command): void {
  const order = Object.values(GROUPS).flat();
  const visible = (parent: Command): Command[] =>
    new Help()
      .visibleCommands(parent)
      .toSorted((a, b) => order.indexOf(a.name()) - order.indexOf(b.name()));
  for (const command of visible(program))
    for (const [heading, names] of Object.entries(GROUPS))
      if (names.includes(command.name())) command.helpGroup(heading);
  program
    .configureHelp({
      visibleCommands: visible,
      // Commander would order the groups by the order in which their commands were added.
      groupItems: (_all, items, groupOf) => Map.groupBy(items, groupOf),
      // With the arguments, the descriptions do not fit into 80 columns.
      subcommandTerm: (command) => command.name(),
    })
    .addHelpText('after', '\nRun "tenurectl help COMMAND" for its arguments and options.');
}
