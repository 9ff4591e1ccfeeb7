/** The arguments of the commands that set up and remove machines. commands.ts carries them out. */

import { type Command, Option } from 'commander';
import { type ProcedureOptions, SETUP_TIMEOUT_SECONDS } from '../../procedures/procedure.ts';
import { type Format, formatOption } from '../formats.ts';
import { afterCluster } from '../inputs.ts';
import { timeoutOption, withProcedureOptions } from '../maintenance/arguments.ts';
import { type ResultOption, resultOption } from '../results.ts';
import { type InitBackupOptions, withInitBackupOptions } from './setup/backups/arguments.ts';
import { setupArguments } from './setup/container/variables.ts';

export interface RootOption {
  readonly root?: string;
}

export interface SetupOptions extends RootOption, ResultOption {
  readonly name?: string;
  readonly address?: string;
  readonly zone?: string;
  readonly dataDir?: string;
  readonly memory?: string;
  readonly stopPostgresql?: boolean;
  /** For `join`, and for `init --standby-of`. */
  readonly allowCollationMismatch?: boolean;
  readonly timeout?: number;
  readonly dryRun?: boolean;
}

export interface InitOptions extends SetupOptions, InitBackupOptions, JoinToken {
  readonly standbyOf?: string;
  /** Absent only with `restoreFrom`, `adopt` or `standbyOf`. */
  readonly scope?: string;
  readonly tokenUses: string;
  readonly tokenTtl: string;
  readonly certificateLifetime: string;
  readonly portOffset: string;
  readonly postgresVersion?: string;
  readonly pgbouncer?: boolean;
  /** This option and `dnsName` are comma-separated lists. */
  readonly clientNetworks?: string;
  readonly dnsName?: string;
  readonly adopt?: boolean;
  readonly reindex?: boolean;
  readonly replaceCertificate?: boolean;
  readonly newCluster?: boolean;
  readonly dsn?: string;
  readonly etcd?: string;
  readonly etcdCacert?: string;
  readonly etcdCert?: string;
  readonly etcdKey?: string;
  readonly etcdUser?: string;
  readonly etcdPasswordFile?: string;
}

export interface JoinToken {
  readonly token?: string;
  readonly tokenFile?: string;
}

export interface JoinOptions extends SetupOptions, JoinToken {
  readonly witness?: boolean;
  readonly readOnly?: boolean;
  readonly delay?: string;
  readonly adopt?: boolean;
}

export interface SecretOptions extends RootOption {
  readonly file?: string;
  readonly secretsFile?: string;
  readonly force?: boolean;
}

export interface CertificateOptions extends RootOption {
  readonly key?: string;
  readonly ca?: string;
  readonly force?: boolean;
  readonly dryRun?: boolean;
}

export type TokenOptions = RootOption &
  ResultOption & { readonly uses: string; readonly ttl: string };
export type ProcedureFlags = RootOption & ProcedureOptions;
export type RotateOptions = ProcedureFlags & {
  readonly finish?: boolean;
  readonly passwords?: boolean;
};
export type RecoverOptions = ProcedureFlags & {
  readonly address?: readonly string[];
  readonly ignoreArchive?: boolean;
  readonly ignoreOtherSite?: boolean;
};
export type AdoptOptions = ProcedureOptions & {
  readonly finish?: boolean;
  readonly rollback?: boolean;
};
export type LeaveOptions = ProcedureFlags & { readonly local?: boolean };
export type MigrateOptions = RootOption & ProcedureOptions & { readonly unify?: readonly string[] };
export type ReindexOptions = RootOption & {
  readonly all?: boolean;
  readonly dryRun?: boolean;
  readonly force?: boolean;
};
export type ListingOptions = RootOption & { readonly format: Format };

export const DRIVERS = [
  'libpq',
  'pg_dump',
  'sqlalchemy',
  'django',
  'asyncpg',
  'rails',
  'jdbc',
  'pgx',
  'node-postgres',
  'postgres.js',
  'tenure-client',
  'url',
] as const;
export type Driver = (typeof DRIVERS)[number];

export interface ConnectionOptions extends RootOption {
  readonly driver?: Driver;
  readonly user?: string;
  readonly dbname?: string;
  readonly replicas?: boolean;
  readonly pgbouncer?: boolean;
  readonly direct?: boolean;
  readonly longStatements?: boolean;
  readonly host?: string;
  readonly caFile?: string;
}

export interface RenewPoolsOptions extends RootOption {
  readonly dbname?: string;
  readonly timeout: number;
}

export interface MachineCommands {
  recover(options: RecoverOptions): Promise<void>;
  setAddress(address: string, options: ProcedureFlags): Promise<void>;
  connection(options: ConnectionOptions): Promise<void>;
  init(options: InitOptions): Promise<void>;
  join(host: string, options: JoinOptions): Promise<void>;
  createToken(options: TokenOptions): Promise<void>;
  listTokens(options: ListingOptions): Promise<void>;
  revokeToken(id: string, options: RootOption): Promise<void>;
  setSecrets(names: readonly string[], options: SecretOptions): Promise<void>;
  listSecrets(options: ListingOptions): Promise<void>;
  removeSecrets(names: readonly string[], options: SecretOptions): Promise<void>;
  setCertificate(file: string, options: CertificateOptions): Promise<void>;
  removeCertificate(options: CertificateOptions): Promise<void>;
  listMachines(options: ListingOptions): Promise<void>;
  removeMachine(name: string, options: ProcedureFlags): Promise<void>;
  rotate(options: RotateOptions): Promise<void>;
  renewPools(options: RenewPoolsOptions): Promise<void>;
  reindex(options: ReindexOptions): Promise<void>;
  migrateConfig(options: MigrateOptions): Promise<void>;
  serve(options: RootOption): Promise<void>;
  prepareEtcd(options: RootOption): Promise<void>;
  adopt(options: AdoptOptions): Promise<void>;
  leave(options: LeaveOptions): Promise<void>;
  updateServices(): Promise<void>;
  serveRoot(options: RootOption): Promise<void>;
}

type Load = () => Promise<MachineCommands>;
/** Makes a command's action. Commander passes the arguments and then the options, as each method takes them. */
type Run = (name: keyof MachineCommands) => (...args: unknown[]) => Promise<void>;
type Remove = (cluster: string | undefined, name: string, options: ProcedureFlags) => Promise<void>;

const RENEWAL_TIMEOUT_SECONDS = 30;
const DRY_RUN = ['--dry-run', 'check, and show the steps without changing anything'] as const;
const collect = (value: string, earlier: readonly string[] = []): string[] => [...earlier, value];

export const tokenFileOption = (): Option =>
  new Option('--token-file <file>', 'a file that holds it; - for standard input').conflicts(
    'token',
  );

export function addMachineCommands(program: Command, load: Load, remove: Remove): void {
  const run: Run =
    (name) =>
    async (...args) =>
      await Reflect.apply((await load())[name], undefined, args);
  addInit(program, run);
  addServiceCommands(program, run);
  addConnection(program, run);
  addSecrets(program, run);
  addCertificate(program, run);
  addMigration(program, run);
  addRotate(program, run);
  addRenewal(program, run);
  addReindex(program, run);
  addJoin(program, run);
  addMembership(program, run, remove);
}

function addMembership(program: Command, run: Run, remove: Remove): void {
  withProcedureOptions(
    program
      .command('adopt')
      .description('continue, finish or roll back the adoption of a running cluster'),
  )
    .option('--rollback', 'return to the former daemon; run it on each machine')
    .addOption(new Option('--finish', 'give up that way back').conflicts('rollback'))
    .action(run('adopt'));
  const tokens = program.command('join-token').description('manage the tokens that admit machines');
  local(tokens, 'create', 'create a token, and print the join command')
    .option('--uses <number>', 'how many machines it admits', '1')
    .option('--ttl <duration>', 'how long it is valid', '1h')
    .addOption(resultOption())
    .action(run('createToken'));
  listing(tokens, 'list the tokens that can still be used').action(run('listTokens'));
  local(tokens, 'revoke', 'revoke a token').argument('<id>').action(run('revokeToken'));
  const member = program.command('member').description('list the machines, or remove a member');
  listing(member, 'list the machines and their etcd members').action(run('listMachines'));
  addRemove(member, remove);
  withProcedureOptions(local(member, 'set-address', 'give this machine a new address'))
    .argument('<ip>')
    .action(run('setAddress'));
  withProcedureOptions(
    local(program, 'recover', "bring the cluster back after the loss of etcd's quorum"),
  )
    .option('--address <name=ip,...>', 'the new addresses of the machines that have one', collect)
    .option('--ignore-archive', 'continue although the WAL archive cannot be read or replayed')
    .option('--ignore-other-site', 'continue although the other site may have later commits')
    .action(run('recover'));
  local(program, 'serve-machine', 'run the service tenure-machine').action(run('serve'));
  program
    .command('__prepare-etcd', { hidden: true })
    .option('--root <directory>')
    .action(run('prepareEtcd'));
  program.command('__setup-from-variables', { hidden: true }).action(async () => {
    await program.parseAsync(setupArguments(program, process.env), { from: 'user' });
  });
  program
    .command('__create-authority <folder>', { hidden: true })
    .action(async (folder: string) => (await certificates()).createContainerAuthority(folder));
  program
    .command('__issue-certificate <authority> <folder> <name> [address]', { hidden: true })
    .action(async (authority: string, folder: string, name: string, address?: string) =>
      (await certificates()).issueContainerCertificate(authority, folder, name, address),
    );
  program
    .command('__root-worker', { hidden: true })
    .option('--root <directory>')
    .action(run('serveRoot'));
}

const certificates = () => import('./container-certificates.ts');

function addJoin(program: Command, run: Run): void {
  setup(program, 'join', 'add this machine to a cluster that init created')
    .argument('<host>', 'any database machine of the cluster')
    .option('--token <token>', 'the join token')
    .addOption(tokenFileOption())
    .option('--witness', 'run only etcd, as the third machine beside two database machines')
    .addOption(
      new Option(
        '--read-only',
        "add a standby for reports, which never leads, confirms commits or gets the applications' reads",
      ).conflicts(['witness', 'adopt']),
    )
    .option('--allow-collation-mismatch', 'join although this machine may sort text differently')
    .option('--delay <duration>', 'with --read-only: replay each commit this much later')
    .addOption(
      new Option(
        '--adopt',
        'bring in the running member of the cluster that is being adopted',
      ).conflicts(['witness', 'stopPostgresql']),
    )
    .action(run('join'));
}

function addRemove(member: Command, remove: Remove): void {
  withProcedureOptions(
    local(member, 'remove', 'take a machine out of the cluster, or forget a stopped member'),
  )
    .usage('[options] [cluster] <name>')
    .argument('<name...>')
    .action((words: string[], options: ProcedureFlags, command: Command) => {
      const [name, cluster] = afterCluster(words, command, 'name');
      if (cluster !== undefined && options.root !== undefined)
        command.error('error: with --root, give only the name of the machine');
      return remove(cluster, name, options);
    });
}

function addMigration(program: Command, run: Run): void {
  const description = "compare the machines' files, and move what they share into the cluster";
  withProcedureOptions(local(program, 'migrate-config', description))
    .option(
      '--unify <key>',
      "give all machines the cluster's value of KEY, or one member's with KEY=MEMBER; can be repeated",
      collect,
    )
    .action(run('migrateConfig'));
}

function addSecrets(program: Command, run: Run): void {
  const secret = program.command('secret').description('manage secrets, such as the keys for S3');
  const force = ['--force', 'go on although backups would fail, or need the former value'] as const;
  local(secret, 'set', 'store secrets on every database machine, from a prompt or standard input')
    .argument('[names...]')
    .option('--file <file>', 'read the value from this file; one line each for several names')
    .addOption(
      new Option(
        '--secrets-file <file>',
        'read lines of NAME=VALUE; - for standard input',
      ).conflicts('file'),
    )
    .option(...force)
    .action(run('setSecrets'));
  listing(secret, 'list the names of the secrets').action(run('listSecrets'));
  local(secret, 'remove', 'delete secrets on every database machine')
    .argument('<names...>')
    .option(...force)
    .action(run('removeSecrets'));
}

function addCertificate(program: Command, run: Run): void {
  const certificate = program
    .command('certificate')
    .description('give PostgreSQL and PgBouncer a certificate of your CA');
  const force = ['--force', 'do not ask, even if clients need new settings'] as const;
  local(certificate, 'set', 'install or renew the certificate on every database machine')
    .argument('<file>', 'the certificate and its intermediate CAs, in PEM')
    .option('--key <file>', 'its unencrypted private key (default: in the same file)')
    .option('--ca <file>', "the root CA, unless it is in the same file or among the system's CAs")
    .option(...force)
    .option(...DRY_RUN)
    .action(run('setCertificate'));
  local(certificate, 'remove', "return to the certificates of the cluster's CA")
    .option(...force)
    .option(...DRY_RUN)
    .action(run('removeCertificate'));
}

/** Lets an option be repeated. */
function joined(value: string, before: string | undefined): string {
  return before === undefined ? value : `${before},${value}`;
}

function addConnection(program: Command, run: Run): void {
  local(program, 'connection', 'print the connection settings for applications')
    .addOption(
      new Option('--driver <name>', 'print only the text for this driver').choices(DRIVERS),
    )
    .option('-U, --user <name>', 'the role (default: the superuser)')
    .option('--dbname <name>', 'the database', 'postgres')
    .option('--replicas', 'connect to a replica')
    .addOption(new Option('--pgbouncer', 'connect through PgBouncer').conflicts('direct'))
    .option('--direct', "bypass the proxies, so that pg_hba sees the client's address")
    .option('--long-statements', 'for migrations, reports and bulk loads: no limit on a statement')
    .option(
      '--host <list>',
      'names or addresses (default: tenure.dns_names, or the machines)',
      joined,
    )
    .option('--ca-file <path>', 'where the client keeps its copy of ca.crt')
    .action(run('connection'));
}

function addRenewal(program: Command, run: Run): void {
  local(program, 'renew-pools', "replace PgBouncer's server connections, as after a migration")
    .option('--dbname <name>', 'only those to this database')
    .addOption(timeoutOption(RENEWAL_TIMEOUT_SECONDS))
    .action(run('renewPools'));
}

function addReindex(program: Command, run: Run): void {
  local(program, 'reindex', 'rebuild the indexes whose collation has a new version')
    .option(
      '--all',
      'rebuild every index that depends on libc or ICU, whatever version is recorded',
    )
    .option('--dry-run', 'list the indexes without changing anything')
    .option('--force', 'do not ask for confirmation')
    .action(run('reindex'));
}

function addRotate(program: Command, run: Run): void {
  const command = local(
    program,
    'rotate',
    "replace Tenure's passwords, the machines' keys and the CA",
  )
    .option('--passwords', 'replace only the passwords')
    .addOption(
      new Option('--finish', 'end the period in which both CAs are valid').conflicts('passwords'),
    );
  withProcedureOptions(command).action(run('rotate'));
}

function addServiceCommands(program: Command, run: Run): void {
  withProcedureOptions(
    local(program, 'leave', 'take this machine out of service, and keep its data'),
  )
    .option('--local', 'do not ask or tell the cluster, even if it needs this machine')
    .action(run('leave'));
  program
    .command('update-services')
    .description("update this machine's units after an upgrade with npm")
    .action(run('updateServices'));
}

/** The options of `init` whose values a second site gets from the first. */
const FROM_FIRST_SITE = [
  ...['adopt', 'restoreFrom', 'postgresVersion', 'portOffset', 'certificateLifetime', 'etcd'],
  ...['clientNetworks', 'dnsName', 'pgbouncer', 'backupRepository', 'backupOption', 'secretsFile'],
];

function withSiteOptions(init: Command): Command {
  return init
    .addOption(
      new Option(
        '--standby-of <host>',
        'found a second site, which follows the cluster of this database machine',
      ).conflicts(FROM_FIRST_SITE),
    )
    .option('--token <token>', 'with --standby-of: a join token of that cluster')
    .addOption(tokenFileOption())
    .option(
      '--allow-collation-mismatch',
      'with --standby-of: go on although this machine may sort text differently',
    );
}

function addInit(program: Command, run: Run): void {
  const external = (flags: string, text: string): Option =>
    new Option(flags, `with --etcd: ${text}`);
  const init = setup(
    program,
    'init',
    'create a cluster on this machine, with etcd, HAProxy and TLS',
  )
    .option(
      '--scope <name>',
      'name of the cluster, unless --adopt finds one; with --restore-from, another name makes a copy; with --standby-of, the name of this site (default: that of the first, with -2)',
    )
    .addOption(
      new Option(
        '--postgres-version <major>',
        'version of PostgreSQL (default: the newest supported one that is installed)',
      ).conflicts('adopt'),
    )
    .option(
      '--token-uses <number>',
      'how many machines the printed token admits; 0 for no token',
      '2',
    )
    .option('--token-ttl <duration>', 'how long that token is valid', '1h')
    .option('--certificate-lifetime <duration>', "lifetime of the machines' certificates", '90d')
    .option('--port-offset <number>', 'add this to every port, on all machines', '0')
    .option(
      '--client-networks <list>',
      'networks that may connect, or none (default: the private networks)',
      joined,
    )
    .option(
      '--dns-name <name>',
      'a name under which clients reach the machines; can be repeated',
      joined,
    )
    .option('--pgbouncer', 'run PgBouncer on every database machine')
    .addOption(
      new Option(
        '--adopt',
        "take over the running server or Patroni cluster, or a stopped postgres container's volume",
      ).conflicts('stopPostgresql'),
    )
    .option('--new-cluster', 'go on although this address seems to belong to an existing cluster')
    .option('--dsn <dsn>', "with --adopt: its socket, as 'host=DIRECTORY port=PORT'")
    .option(
      '--replace-certificate',
      "with --adopt of one server: use the cluster's CA, not its own certificate",
    )
    .option(
      '--reindex',
      'with --adopt of a volume: rebuild the indexes if the sort order may differ',
    );
  withSiteOptions(init)
    .option('--etcd <urls>', 'use this external etcd; separate its URLs by commas')
    .addOption(external('--etcd-cacert <file>', 'its CA'))
    .addOption(external('--etcd-cert <file>', 'a client certificate'))
    .addOption(external('--etcd-key <file>', "that certificate's key"))
    .addOption(external('--etcd-user <name>', 'a user'))
    .addOption(external('--etcd-password-file <file>', "a file with that user's password"));
  withInitBackupOptions(init).action(async (options: InitOptions) => {
    if ((options.scope ?? options.restoreFrom ?? options.adopt ?? options.standbyOf) === undefined)
      init.error("error: required option '--scope <name>' not specified");
    await run('init')(options);
  });
}

function local(parent: Command, name: string, description: string): Command {
  return parent
    .command(name)
    .description(description)
    .option('--root <directory>', 'keep all files below this directory, and do not use systemd');
}

function listing(parent: Command, description: string): Command {
  return local(parent, 'list', description).addOption(formatOption());
}

function setup(program: Command, name: string, description: string): Command {
  return local(program, name, description)
    .option('--name <name>', 'name of this member (default: the host name)')
    .option('--address <ip>', 'address at which the other machines reach this one')
    .addOption(
      new Option(
        '--data-dir <directory>',
        "PostgreSQL's data directory (default: /var/lib/postgresql/SCOPE; on RHEL, /var/lib/pgsql/SCOPE)",
      ).conflicts(['adopt', 'witness']),
    )
    .option('--zone <zone>', 'the tag zone')
    .option('--memory <size>', "memory to size PostgreSQL for (default: the machine's)")
    .option('--stop-postgresql', "stop Debian's own cluster on PostgreSQL's port; its data stays")
    .addOption(timeoutOption(SETUP_TIMEOUT_SECONDS))
    .addOption(resultOption())
    .option(...DRY_RUN);
}
