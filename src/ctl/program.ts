/** Commands, arguments and options of `tenurectl`, as patronictl has them (C-7). */

import { parseArgs } from 'node:util';
import { Command, InvalidArgumentError, Option } from 'commander';
import { TENURE_VERSION } from '../base/version.ts';
import { CtlError, NoClusterName } from '../procedures/errors.ts';
import type { Described, Done, Session } from '../procedures/session.ts';
import type { Terminal } from '../procedures/terminal.ts';
import { addBackup, type BackupCommands } from './backup/arguments.ts';
import { addCompletion } from './completion/arguments.ts';
import type { HistoryOptions } from './config/history.ts';
import { type EditTools, editConfig, revertConfig, showConfig } from './config-commands.ts';
import { withConfirmedWrites } from './confirmed-writes.ts';
import { FORMATS, type Format, formatOption } from './formats.ts';
import { groupCommands } from './help-groups.ts';
import { history } from './history.ts';
import { addImport } from './import/arguments.ts';
import type { RunImport } from './import/command.ts';
import type { Globals, Inputs } from './inputs.ts';
import { addMachineCommands, type MachineCommands, tokenFileOption } from './machines/arguments.ts';
import { seconds, timeoutOption, withProcedureOptions } from './maintenance/arguments.ts';
import { addDrain } from './maintenance/drain/arguments.ts';
import {
  type RestartArguments,
  rollingOptionsOf,
  withRollingOptions,
} from './maintenance/rolling/arguments.ts';
import { addUpgrade } from './maintenance/upgrade/arguments.ts';
import {
  flush,
  type MemberOptions,
  type ReinitOptions,
  reinit,
  reload,
  restart,
} from './member-commands.ts';
import { ROLES, type Role } from './member-selection.ts';
import { setPause } from './pause.ts';
import { type QueryOptions, query, type RunSql } from './query.ts';
import { remove } from './remove.ts';
import { addReport } from './report/arguments.ts';
import { resultOption } from './results.ts';
import { addSilences } from './silences/arguments.ts';
import type { Sites } from './sites/access.ts';
import { demoteCluster, promoteCluster } from './sites/cluster-role.ts';
import type { PromoteOptions } from './sites/promote.ts';
import type { RejoinOptions } from './sites/rejoin.ts';
import type { RemoveOptions } from './sites/remove.ts';
import type { SiteOptions } from './sites/switchover-site.ts';
import { dsn, type ListOptions, list, version } from './status-commands.ts';
import { type HandoverOptions, handOver } from './switchover.ts';
import { dryRun } from './switchover-plan.ts';
import { addTokens } from './tokens/arguments.ts';
import { why } from './why.ts';

/** The commands' dependencies, which src/cli.ts provides. */
export interface Wiring {
  readonly terminal: Terminal;
  readonly runSql: RunSql;
  readonly backup: (globals: Globals) => Promise<BackupCommands>;
  readonly machines: () => Promise<MachineCommands>;
  /** Whether `init` or `join` set up this machine. */
  readonly isMachine?: () => boolean;
  /** The configuration that `open` will read. Undefined: the environment alone. */
  readonly configFile?: (globals: Globals) => string | undefined;
  readonly runImport: RunImport;
  readonly editTools: () => Promise<EditTools>;
  /** Opens a session for each cluster, or for the configured one if none is named. */
  readonly open: (
    globals: Globals,
    clusters: readonly string[],
    inputs?: Inputs,
  ) => Promise<readonly Session[]>;
}

const FORCE = ['--force', 'do not prompt for input or confirmation', false] as const;
const CLUSTER = '[cluster]';

/** @returns the exit code. @throws CommanderError for help and wrong usage; else what the command throws */
export async function run(args: readonly string[], wiring: Wiring): Promise<number> {
  const program = new Command('tenurectl')
    .description('Manage Tenure and Patroni clusters.')
    .option('-c, --config-file <file>', 'configuration file with at least scope and etcd3')
    .option(
      '-d, --dcs-url <url>',
      'address of etcd, etcd3://host:port/namespace, or of a REST API, tenure+https://host:port',
    )
    .addOption(new Option('--dcs <url>').hideHelp())
    .option('-k, --insecure', 'do not verify REST API certificates')
    .option('--strict', 'exit with 1 if the result of doctor, why or report is incomplete')
    .version(`tenurectl version ${TENURE_VERSION}`, '--version', 'show the tenurectl version')
    // Global options may follow any command but `query`, which has its own -c and -d.
    .enablePositionalOptions(commandName(args) === 'query')
    .exitOverride()
    .configureOutput({
      writeOut: (text) => wiring.terminal.say(text.trimEnd()),
      writeErr: (text) => wiring.terminal.warn(text.trimEnd()),
      outputError: (text, write) => write(text.replace(/^error: /, 'Error: ')),
    });
  const commands = new Commands(program, wiring);
  addViews(program, commands);
  addDoctor(program, commands);
  addScan(program, commands);
  addReport(program, commands);
  addLeaderChanges(program, commands);
  addMemberCommands(program, commands);
  addConfiguration(program, commands);
  addConfigHistory(program, commands);
  addQuery(program, commands);
  addBackup(program, commands, async () => {
    const { dcs, ...globals } = program.opts<Globals & { readonly dcs?: string }>();
    return await wiring.backup({ dcsUrl: dcs, ...globals });
  });
  addImport(program, commands, seconds);
  addTokens(program, commands);
  addNotify(program, commands);
  addSilences(program, commands);
  addDrain(program, commands);
  addUpgrade(program, commands);
  addClusterRoles(program, commands);
  addSiteLink(program, commands);
  addSiteSwitchover(program, commands);
  addMachines(program, commands);
  addCompletion(program, wiring);
  groupCommands(program);
  for (const command of program.commands)
    command.addOption(new Option('--group <number>').hideHelp()).on('option:group', () => {
      command.error('error: --group selects a Citus group, and Tenure does not support Citus');
    });
  await program.parseAsync(args, { from: 'user' });
  const { outcome } = commands;
  return outcome === false || (outcome === 'incomplete' && program.opts<Globals>().strict) ? 1 : 0;
}

function commandName(args: readonly string[]): string | undefined {
  const options = {
    'config-file': { type: 'string', short: 'c' },
    'dcs-url': { type: 'string', short: 'd' },
    dcs: { type: 'string' },
  } as const;
  return parseArgs({ args: [...args], options, strict: false }).positionals[0];
}

/** Opens sessions from the parsed options, and records whether the command succeeded. */
class Commands {
  readonly #program: Command;
  readonly wiring: Wiring;
  outcome: Done | Described = true;

  constructor(program: Command, wiring: Wiring) {
    this.#program = program;
    this.wiring = wiring;
  }

  async sessions(
    clusters: readonly string[],
    overrides: Globals = {},
    inputs: Inputs = {},
  ): Promise<readonly Session[]> {
    // An unset shell variable gives an empty name, whose key prefix would cover every cluster.
    const nameless = clusters.find((name) => /^[\s/]*$/.test(name));
    if (nameless !== undefined) throw new CtlError(`"${nameless}" is not a valid cluster name`);
    const { dcs, ...globals } = this.#program.opts<Globals & { readonly dcs?: string }>();
    const dcsUrl = globals.dcsUrl ?? dcs;
    const sessions = await this.wiring.open(
      { ...globals, ...(dcsUrl !== undefined && { dcsUrl }), ...overrides },
      clusters,
      inputs,
    );
    return sessions.map(withConfirmedWrites);
  }

  /** Runs `work` on the cluster. Its result is the outcome if it is false or `incomplete`. */
  async on(
    cluster: string | undefined,
    work: (session: Session) => Promise<unknown>,
    inputs?: Inputs,
  ) {
    const [session] = await this.sessions(cluster === undefined ? [] : [cluster], {}, inputs);
    if (session === undefined) return;
    const result = await work(session);
    if (result === false || result === 'incomplete') this.outcome = result;
  }
}

function addMachines(program: Command, commands: Commands): void {
  const { wiring } = commands;
  const namesCluster = (): boolean => {
    const { configFile, dcsUrl, dcs } = program.opts<Globals & { readonly dcs?: string }>();
    return (configFile ?? dcsUrl ?? dcs) !== undefined;
  };
  const load = async (): Promise<MachineCommands> => {
    if (namesCluster())
      throw new CtlError("this command acts on this machine's own cluster; leave out -c and -d");
    return await wiring.machines();
  };
  addMachineCommands(program, load, async (cluster, name, options) => {
    if (
      options.root !== undefined ||
      (cluster === undefined && !namesCluster() && wiring.isMachine?.())
    )
      return await (await load()).removeMachine(name, options);
    const { forgetMember } = await import('./forget-member.ts');
    await commands.on(cluster, (session) => forgetMember(session, name, options));
  });
}

function roleOption(fallback?: Role): Option {
  const option = new Option('-r, --role <role>', 'only members with this role').choices(ROLES);
  return fallback === undefined ? option : option.default(fallback);
}

function wholeNumber(least: number, most: number): (text: string) => number {
  return (text) => {
    if (/^\d+$/.test(text) && Number(text) >= least && Number(text) <= most) return Number(text);
    throw new InvalidArgumentError(`Expected a whole number from ${least} to ${most}.`);
  };
}

function watched(command: Command): Command {
  return command
    .option('-W', 'refresh every 2 seconds')
    .option('-w, --watch <seconds>', 'refresh at this interval', seconds);
}

function addViews(program: Command, commands: Commands): void {
  watched(program.command('list').description('list the members').argument('[clusters...]'))
    .option('-e, --extended', 'show all columns')
    .option('-t, --timestamp', 'print the current time')
    .addOption(formatOption())
    .action(async (clusters: string[], options: ListOptions) =>
      list(await commands.sessions(clusters), options),
    );
  watched(program.command('topology').description('show the replication tree'))
    .argument('[clusters...]')
    .action(async (clusters: string[], options: object) =>
      list(await commands.sessions(clusters), { ...options, format: 'topology' }),
    );
  program
    .command('why')
    .description('show the latest decision of each daemon, and who would win a failover')
    .usage('[options] [cluster] [members...]')
    .argument('[names...]')
    .addOption(formatOption())
    .action(async (names: string[], { format }: { format: Format }) => {
      commands.outcome = await why((clusters) => commands.sessions(clusters), names, format);
    });
  program
    .command('history')
    .description('show past failovers and switchovers')
    .argument(CLUSTER)
    .addOption(formatOption())
    .action((cluster: string | undefined, { format }: { format: Format }) =>
      commands.on(cluster, (session) => history(session, format)),
    );
  program
    .command('dsn')
    .description('print the host and port of a member (default: the leader)')
    .argument(CLUSTER)
    .addOption(roleOption())
    .option('-m, --member <name>', 'select a member by name')
    .action((cluster: string | undefined, options: { role?: Role; member?: string }) =>
      commands.on(cluster, (session) => dsn(session, options)),
    );
  program
    .command('version')
    .description('show the version of tenurectl and of the members')
    .argument(CLUSTER)
    .argument('[members...]')
    .action(async (cluster: string | undefined, members: string[]) => {
      const { terminal } = commands.wiring;
      if (cluster === undefined) await version(terminal, null, []);
      else await commands.on(cluster, (session) => version(terminal, session, members));
    });
}

function addDoctor(program: Command, commands: Commands): void {
  program
    .command('doctor')
    .description('check the cluster and suggest remedies; exit with 1 on errors')
    .argument(CLUSTER)
    .addOption(formatOption().choices(FORMATS.filter((format) => format !== 'tsv')))
    .action((cluster: string | undefined, { format }: { format: Format }) =>
      commands.on(cluster, async (session) => {
        const { doctor } = await import('./doctor/command.ts');
        return await doctor(session, program.opts<Globals>(), format);
      }),
    );
}

function addScan(program: Command, commands: Commands): void {
  program
    .command('scan')
    .description('check and compare the data of members; exit with 1 unless all pass')
    .usage('[options] [cluster] [members...]')
    .argument('[names...]')
    .option('--limited', 'read at the limited rate of the weekly scan')
    .addOption(formatOption().choices(FORMATS.filter((format) => format !== 'tsv')))
    .action(async (names: string[], { format, limited }: { format: Format; limited?: true }) => {
      const { scan } = await import('./scan.ts');
      const options = { format, pace: limited ? 'limited' : 'full' } as const;
      commands.outcome = await scan((clusters) => commands.sessions(clusters), names, options);
    });
}

function addQuery(program: Command, commands: Commands): void {
  watched(program.command('query').description('run SQL on a member (default: the leader)'))
    .argument(CLUSTER)
    .option('-c, --command <sql>', 'SQL to run')
    .option('-f, --file <file>', 'file with the SQL to run; - for standard input')
    .addOption(roleOption())
    .option('-m, --member <name>', 'select a member by name')
    .option('-d, --dbname <name>', 'database to connect to')
    .option('-U, --username <name>', 'database user')
    .option('--password', 'prompt for the password')
    .addOption(new Option('--format <format>', 'output format').choices(FORMATS).default('tsv'))
    .option('--delimiter <text>', 'column delimiter of the tsv format', '\t')
    .action((cluster: string | undefined, options: QueryOptions) =>
      commands.on(cluster, (session) => query(session, commands.wiring.runSql, options), {
        files: [options.file],
        libpq: true,
      }),
    );
}

function demotingCommand(program: Command, name: string, description: string): Command {
  return program
    .command(name)
    .description(description)
    .argument(CLUSTER)
    .option('--host <hosts>', 'comma-separated hosts that the demoted cluster replicates from')
    .option('--port <port>', 'port of those hosts', wholeNumber(1, 65_535))
    .option('--restore-command <command>', 'command that fetches WAL of the remote primary')
    .option('--primary-slot-name <name>', 'replication slot on the remote primary')
    .option(...FORCE);
}

function addNotify(program: Command, commands: Commands): void {
  program
    .command('notify')
    .description('test the notifications')
    .addHelpText(
      'after',
      '\nSet a receiver with "tenurectl secret set NAME", where NAME is notify-webhook,\nnotify-command or notify-heartbeat.',
    )
    .command('test')
    .description('make every daemon send a test message')
    .argument(CLUSTER)
    .action((cluster: string | undefined) =>
      commands.on(cluster, async (session) =>
        (await import('./notify.ts')).testNotifications(session),
      ),
    );
}

/** @returns false if `init --standby-of` has not linked the cluster with another site */
async function onSites(session: Session, work: (sites: Sites) => Promise<void>): Promise<boolean> {
  return await (await import('./sites/access.ts')).withSites(session, work);
}

const siteRoles = () => import('./sites/promote.ts');

function addClusterRoles(program: Command, commands: Commands): void {
  demotingCommand(program, 'demote-cluster', 'turn a cluster into a standby cluster').action(
    (cluster: string | undefined, options: Parameters<typeof demoteCluster>[1]) =>
      commands.on(cluster, async (session) => {
        const stop = async (sites: Sites) => (await siteRoles()).demoteSite(sites, options.force);
        const namesSource = options.host ?? options.port ?? options.restoreCommand;
        if (namesSource || !(await onSites(session, stop))) await demoteCluster(session, options);
      }),
  );
  program
    .command('promote-cluster')
    .description('make a standby cluster writable, after the loss of the primary site')
    .argument(CLUSTER)
    .option(...FORCE)
    .addOption(
      new Option(
        '--drill',
        'at a second site: accept writes for a rehearsal, while the primary site goes on',
      ).conflicts('stopOtherSite'),
    )
    .option(
      '--stop-other-site',
      'of two linked sites, keep this one although the other accepts writes',
    )
    .action((cluster: string | undefined, options: PromoteOptions) =>
      commands.on(cluster, async (session) => {
        const promote = async (sites: Sites) =>
          options.drill
            ? (await import('./sites/drill.ts')).beginDrill(sites, options.force)
            : (await siteRoles()).promoteSite(sites, options);
        if (await onSites(session, promote)) return;
        if (options.drill || options.stopOtherSite)
          throw new CtlError(`${session.scope} has no site of tenurectl init --standby-of`);
        await promoteCluster(session, options.force);
      }),
    );
}

function addSiteLink(program: Command, commands: Commands): void {
  withProcedureOptions(
    program
      .command('rejoin-site')
      .description(
        'make this site stream from the primary site, by a rewind or a clone if need be',
      ),
  )
    .option('--clone', 'replace the data by a clone in any case')
    .addOption(
      new Option(
        '--delete-first',
        "clone, and delete each member's data first, even the site's last copy",
      ).implies({ clone: true }),
    )
    .option('--ignore-absent', 'continue although a member that may have more commits is off')
    .option('--bin-dir <directory>', 'after a major upgrade: the programs, if not in a usual place')
    .addOption(
      new Option(
        '--with <host>',
        'first renew the link, through this database machine of the primary site',
      ).conflicts('dryRun'),
    )
    .option('--token <token>', 'with --with: a join token of that site')
    .addOption(tokenFileOption())
    .action((options: RejoinOptions, command: Command) => {
      if ((options.with === undefined) !== ((options.token ?? options.tokenFile) === undefined))
        command.error('error: --with and --token need each other');
      const rejoin = async (session: Session): Promise<void> => {
        const { rejoinSite } = await import('./sites/rejoin.ts');
        if (!(await onSites(session, (sites) => rejoinSite(sites, options))))
          throw new CtlError(`${session.scope} has no site of tenurectl init --standby-of`);
      };
      return commands.on(undefined, rejoin, { files: [options.tokenFile] });
    });
  program
    .command('remove-site')
    .description('forget the other site, and keep no WAL for it')
    .option(...FORCE)
    .option(
      '--keep-stanza',
      'go on with the shared backups, because the other site is lost for good',
    )
    .action((options: RemoveOptions) =>
      commands.on(undefined, async (session) =>
        (await import('./sites/remove.ts')).removeSite(session, options),
      ),
    );
}

function addSiteSwitchover(program: Command, commands: Commands): void {
  type Given = SiteOptions & Partial<Record<'to' | 'toConfigFile' | 'toDcsUrl', string>>;
  demotingCommand(program, 'switchover-site', 'move the primary role to a standby cluster')
    .option('--to <cluster>', 'name of the target cluster')
    .option('--to-config-file <file>', 'configuration file for the target cluster')
    .option('--to-dcs-url <url>', 'address of the etcd of the target cluster')
    .option('--max-lag <MB>', 'refuse if the target is further behind', wholeNumber(0, 1e9), 64)
    .addOption(timeoutOption())
    .option('--abandon-logical-slots', 'move although the logical slots of the source are lost')
    .option('--skip-hba-check', 'do not check that pg_hba.conf of the target admits the source')
    .option('--resume', 'only end a move that was interrupted, and never begin one')
    .option('--dry-run', 'run the checks and show the next step')
    .action((cluster: string | undefined, options: Given, command: Command) => {
      const { to, toConfigFile: configFile, toDcsUrl: dcsUrl } = options;
      const unnamed = (): never =>
        command.error('error: name the target with --to, --to-config-file or --to-dcs-url');
      const isNamed = (to ?? configFile ?? dcsUrl) !== undefined;
      if (options.port !== undefined && options.host === undefined)
        command.error('error: --port requires --host');
      const move = async (source: Session): Promise<void> => {
        const { faults } = await commands.wiring.editTools();
        const moveLinked = async (sites: Sites) =>
          (await import('./sites/move.ts')).moveSite(sites, options, faults);
        if ((configFile ?? dcsUrl) === undefined && (await onSites(source, moveLinked))) return;
        if (!isNamed) unnamed();
        const [target] = await (configFile === undefined
          ? commands.sessions([to ?? source.scope], dcsUrl === undefined ? {} : { dcsUrl })
          : commands.sessions(to === undefined ? [] : [to], {
              configFile,
              dcsUrl,
              otherSite: true,
            }));
        if (target === undefined) throw new NoClusterName();
        const { SiteSwitchover } = await import('./sites/switchover-site.ts');
        await new SiteSwitchover({ source, target }, options, faults).run();
      };
      return commands.on(cluster, move, { otherSite: configFile });
    });
}

interface LeaderNames {
  readonly leader?: string;
  readonly primary?: string;
  readonly master?: string;
}

/** Defines the options that `switchover` and `failover` share, including the former names of `--leader`. */
function leaderChangeCommand(program: Command, name: string, description: string): Command {
  return program
    .command(name)
    .description(description)
    .argument(CLUSTER)
    .option('--leader <name>', 'name of the current leader')
    .addOption(new Option('--primary <name>').hideHelp())
    .addOption(new Option('--master <name>').hideHelp())
    .option('--candidate <name>', 'member to promote')
    .option(...FORCE);
}

function addLeaderChanges(program: Command, commands: Commands): void {
  type Given = LeaderNames &
    Omit<HandoverOptions, 'action' | 'leader'> & { readonly dryRun?: true };
  const begin = (
    requested: HandoverOptions['action'],
    cluster: string | undefined,
    { primary, master, ...options }: Given,
  ): Promise<void> => {
    const leader = options.leader ?? primary ?? master;
    // A failover that names the leader is a switchover.
    const action = leader === undefined ? requested : 'switchover';
    const named = leader === undefined ? {} : { leader };
    const command = options.dryRun ? dryRun : handOver;
    return commands.on(cluster, (session) => command(session, { ...options, ...named, action }));
  };
  leaderChangeCommand(program, 'switchover', 'move the leader role to a replica')
    .option('--scheduled <time>', 'schedule for this time (ISO 8601)')
    .addOption(
      new Option(
        '--dry-run',
        'show what would happen now; exit with 1 if it would be refused',
      ).conflicts('scheduled'),
    )
    .action((cluster: string | undefined, options: Given) => begin('switchover', cluster, options));
  leaderChangeCommand(program, 'failover', 'promote a replica, even if there is no leader')
    .option('--scheduled <time>', 'schedule for this time (ISO 8601); requires --leader')
    .action((cluster: string | undefined, options: Given) => begin('failover', cluster, options));
}

function memberCommand(
  program: Command,
  name: string,
  description: string,
  cluster = '<cluster>',
): Command {
  return program
    .command(name)
    .description(description)
    .argument(cluster)
    .argument('[members...]')
    .option(...FORCE);
}

function addRestart(program: Command, commands: Commands): void {
  const plain = memberCommand(program, 'restart', 'restart PostgreSQL, replicas first', CLUSTER)
    .addOption(roleOption('any'))
    .option('--any', 'restart one member, chosen at random')
    .option('--scheduled <time>', 'schedule for this time (ISO 8601)')
    .option('--pg-version <version>', 'only members with an older PostgreSQL version')
    .option(
      '--pending',
      'only members with a pending restart; with --rolling, also those with outdated binaries',
    )
    .option(
      '--timeout <time>',
      'fail over if the primary takes longer to restart; with --rolling, stop when a step makes no progress for this many seconds',
    );
  withRollingOptions(plain).action(
    (cluster: string | undefined, members: string[], options: RestartArguments) => {
      const rolling = rollingOptionsOf(plain, options);
      return commands.on(cluster, async (session) => {
        if (rolling === null) return await restart(session, members, options);
        const { rollingRestart } = await import('./maintenance/rolling/command.ts');
        return await rollingRestart(session, rolling);
      });
    },
  );
}

function addMemberCommands(program: Command, commands: Commands): void {
  addRestart(program, commands);
  memberCommand(program, 'reload', 'reload the configuration file of members')
    .addOption(roleOption('any'))
    .action((cluster: string, members: string[], options: MemberOptions) =>
      commands.on(cluster, (session) => reload(session, members, options)),
    );
  memberCommand(program, 'reinit', 'replace the data directory of replicas with a new clone')
    .option('--from-leader', 'clone from the leader')
    .option('--wait', 'wait until PostgreSQL is running again')
    .action((cluster: string, members: string[], options: ReinitOptions) =>
      commands.on(cluster, (session) => reinit(session, members, options)),
    );
  program
    .command('flush')
    .description('cancel a scheduled restart or switchover')
    .usage('[options] <cluster> [members...] <restart|switchover>')
    .argument('<cluster>')
    .argument('<members-and-target...>')
    .addOption(roleOption('any'))
    .option(...FORCE)
    .action((cluster: string, words: string[], options: MemberOptions, command: Command) => {
      const target = words.at(-1);
      if (target !== 'restart' && target !== 'switchover')
        return command.error(
          `error: the last argument must be restart or switchover, not ${target}`,
        );
      return commands.on(cluster, (session) => flush(session, words.slice(0, -1), target, options));
    });
}

function addConfigHistory(program: Command, commands: Commands): void {
  const revision = (text: string): number => {
    if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
    throw new InvalidArgumentError('Expected a revision that config-history lists.');
  };
  program
    .command('config-history')
    .description('list the last 50 changes of the dynamic configuration')
    .argument(CLUSTER)
    .option('--show <revision>', 'print the whole configuration of that revision', revision)
    .addOption(formatOption().choices(['pretty', 'json', 'yaml']))
    .action(async (cluster: string | undefined, options: HistoryOptions) => {
      const { configHistory } = await import('./config/history.ts');
      await commands.on(cluster, (session) => configHistory(session, options));
    });
  program
    .command('revert-config')
    .description('return to an earlier dynamic configuration')
    .argument(CLUSTER)
    .option(
      '--to <revision>',
      'a revision from config-history (default: the previous one)',
      revision,
    )
    .option('-q, --quiet', 'do not show the diff')
    .option('--no-check', "store the change even if a member's check fails")
    .option('--no-wait', 'do not wait for the members to apply the change')
    .option(...FORCE)
    .action((cluster: string | undefined, options: Parameters<typeof revertConfig>[2]) =>
      commands.on(cluster, async (session) =>
        revertConfig(session, await commands.wiring.editTools(), options),
      ),
    );
}

function addConfiguration(program: Command, commands: Commands): void {
  for (const [name, description, paused] of [
    ['pause', 'disable automatic failover (maintenance mode)', true],
    ['resume', 'enable automatic failover again', false],
  ] as const) {
    program
      .command(name)
      .description(description)
      .argument(CLUSTER)
      .option('--wait', 'wait until every member has applied the change')
      .action((cluster: string | undefined, { wait }: { wait?: boolean }) =>
        commands.on(cluster, (session) => setPause(session, paused, wait === true)),
      );
  }
  program
    .command('show-config')
    .description('show the dynamic configuration')
    .argument(CLUSTER)
    .action((cluster: string | undefined) => commands.on(cluster, showConfig));
  const several = (pair: string, others: readonly string[]): string[] => [...others, pair];
  program
    .command('edit-config')
    .description('change the dynamic configuration (default: in an editor)')
    .argument(CLUSTER)
    .option('-q, --quiet', 'do not show the diff')
    .option('-s, --set <key=value>', 'set a key; can be repeated', several, [])
    .option('-p, --pg <key=value>', 'set a PostgreSQL parameter; can be repeated', several, [])
    .option(
      '--add <key=item>',
      'put an item first in a list, such as postgresql.pg_hba; can be repeated',
      several,
      [],
    )
    .option('--append <key=item>', 'put an item last in a list; can be repeated', several, [])
    .option('--remove <key=item>', 'take an item out of a list; can be repeated', several, [])
    .option('--no-check', "store the change even if a member's check fails")
    .option('--no-wait', 'do not wait for the members to apply the change')
    .option('--apply <file>', 'merge a YAML file into the configuration; - for standard input')
    .option('--replace <file>', 'replace the configuration with a YAML file; - for standard input')
    .option('--dry-run', 'show the change, its checks and its warnings, and store nothing')
    .addOption(resultOption())
    .option(...FORCE)
    .action((cluster: string | undefined, options: Parameters<typeof editConfig>[2]) =>
      commands.on(
        cluster,
        async (session) => editConfig(session, await commands.wiring.editTools(), options),
        { files: [options.apply, options.replace] },
      ),
    );
  program
    .command('remove')
    .description('delete all keys of a cluster from etcd')
    .argument('<cluster>')
    .addOption(formatOption())
    .action((cluster: string, { format }: { format: Format }) =>
      commands.on(cluster, (session) => remove(session, format)),
    );
}
