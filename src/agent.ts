/** The daemon's entry point, `tenure CONFIG.yml`. It handles arguments, signals and exit codes. */
import './base/interpreted-schemas.ts';
import { parseArgs } from 'node:util';
import { isContainerMachine } from './base/container.ts';
import { hideMemory } from './base/core-dumps.ts';
import { messageOf } from './base/errors.ts';
import type { Log } from './base/log/log.ts';
import { createLogger, type LogOptions, logOptions, type RootLogger } from './base/log/log.ts';
import { asPostgresExample } from './base/system-commands.ts';
import { isRoot, withAccountHint } from './base/users/account.ts';
import { TENURE_VERSION } from './base/version.ts';
import {
  type Config,
  ConfigError,
  keepLastGood,
  type Loaded,
  lastGood,
  loadConfig,
  secretsOf,
  securityWarnings,
} from './config/index.ts';
import { Daemon, type DaemonHooks, type MachineHooks } from './daemon/daemon.ts';
import { startAgain, takeLauncherVariables } from './daemon/launcher.ts';
import { filtered, named } from './daemon/loggers.ts';
import { Reloads } from './daemon/reloads.ts';
import { SystemdNotifier } from './daemon/systemd.ts';
import { layoutWithDaemonFile } from './machines/layout.ts';
import { rememberAddress, waitForFormerAddress } from './machines/system/former-address.ts';
import { runReportPart } from './postgres/exec/report-part.ts';
import { PostgresError } from './postgres/postgres.ts';
import { leaveRoot, validate, writeConfigOf, writeSample } from './preflight/config-commands.ts';

const USAGE = `usage: tenure CONFIG.yml                               run the daemon
       tenure --validate-config [-p] [-i] CONFIG.yml   check the configuration; -p: print it,
                                                       -i: do not check that ports are free
       tenure --generate-sample-config [FILE]          write a sample configuration
       tenure --generate-config [--dsn DSN] [FILE]     write a configuration for a running PostgreSQL
       tenure --version`;

/** Root would create files that the PostgreSQL user cannot read, and later starts would fail on them. */
const AS_ROOT = `cannot run as root: start the daemon as the user who owns the data directory (${asPostgresExample('tenure')})`;

const OPTIONS = {
  version: { type: 'boolean' },
  help: { type: 'boolean', short: 'h' },
  'validate-config': { type: 'boolean' },
  print: { type: 'boolean', short: 'p' },
  'ignore-listen-port': { type: 'boolean', short: 'i' },
  'generate-sample-config': { type: 'boolean' },
  'generate-config': { type: 'boolean' },
  dsn: { type: 'string' },
} as const;

async function main(): Promise<number> {
  // Until reloads are handled, SIGHUP would terminate the process, and systemd counts that as a clean exit.
  process.on('SIGHUP', () => undefined);
  hideMemory();
  const notifySocket = takeLauncherVariables();
  const args = readArguments();
  if (typeof args === 'number') return args;
  const { path, options } = args;
  try {
    if (options['generate-sample-config']) return writeSample(path);
    if (options['generate-config']) return await writeConfigOf(path, options.dsn);
    if (isRoot() && !options['validate-config']) throw new Error(AS_ROOT);
    if (isRoot()) leaveRoot(path);
  } catch (error) {
    process.stderr.write(`tenure: ${messageOf(error)}\n`);
    return 1;
  }
  const hooks = options['validate-config'] ? {} : await checkMachine(path);
  const loaded = readConfig(path, options['validate-config'] !== true);
  if (loaded === null) return 1;
  if (!options['validate-config']) {
    const { postgresql, tenure } = loaded.config;
    if (hooks.machines === undefined)
      await waitForFormerAddress(postgresql.connect_address.host, tenure.state_dir, logEarly);
    return serve(path, loaded, notifySocket, hooks);
  }
  return await validate(path, loaded, {
    print: options.print ?? false,
    ignorePorts: options['ignore-listen-port'] ?? false,
  });
}

/** For the waits before the log is open. */
function logEarly(line: string): void {
  process.stderr.write(`tenure: ${line}\n`);
}

/** Only on a machine of `init` or `join`. A recovery may change the configuration meanwhile, so it is read afterwards. */
async function checkMachine(path: string | undefined): Promise<MachineHooks> {
  const layout = path === undefined ? null : layoutWithDaemonFile(path);
  if (layout === null) return {};
  const { DaemonCheck } = await import('./machines/recovery/daemon-check.ts');
  const { MachineFacts } = await import('./machines/health/machine-facts.ts');
  const check = new DaemonCheck(layout, logEarly);
  await check.beforeStart();
  return {
    beforeCycle: (seen, loopWaitMs) => check.beforeCycle(seen, loopWaitMs),
    machines: (clocks) => new MachineFacts(layout, clocks),
  };
}

type Options = ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>['values'];

function readArguments():
  | { readonly path: string | undefined; readonly options: Options }
  | number {
  try {
    const { values, positionals } = parseArgs({ allowPositionals: true, options: OPTIONS });
    if (values.version === true) process.stdout.write(`tenure ${TENURE_VERSION}\n`);
    if (values.help === true) process.stdout.write(`${USAGE}\n`);
    if (values.version === true || values.help === true) return 0;
    if (positionals.length > 1)
      throw new TypeError(`one configuration file expected, found ${positionals.length}`);
    return { path: positionals[0], options: values };
  } catch (error) {
    process.stderr.write(`tenure: ${messageOf(error)}\n${USAGE}\n`);
    return 2;
  }
}

/** With `allowLastGood`, an unusable file is replaced by the last good one, and `problem` gives the reason. */
function readConfig(
  path: string | undefined,
  allowLastGood: boolean,
): (Loaded & { readonly problem?: string }) | null {
  try {
    return loadConfig(path, process.env);
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const old = allowLastGood ? lastGood(path, process.env) : null;
    if (old !== null) {
      const problem = `the configuration cannot be used; starting with the last good one, saved at ${old.savedAt}: ${error.message}`;
      return { ...old, problem };
    }
    process.stderr.write(`tenure: ${withAccountHint(error.message)}\n`);
    return null;
  }
}

async function serve(
  path: string | undefined,
  loaded: Loaded & { readonly problem?: string },
  notifySocket: number | null,
  hooks: MachineHooks,
): Promise<number> {
  const { config, warnings, problem } = loaded;
  const logging = logOptions(config.log);
  // The levels are applied by `filtered`, for each logger.
  const logger = openLog({
    ...logging.options,
    level: 'DEBUG',
    member: config.name,
    secrets: secretsToMask(config),
  });
  let levels = config.log;
  const log = filtered(
    () => levels,
    (level, text, fields) => logger[level](text, fields),
  );
  const configLog = named('config', log);
  if (problem !== undefined) configLog('error', problem);
  for (const warning of [...warnings, ...securityWarnings(config), ...logging.warnings])
    configLog('warning', warning);
  log(
    'info',
    `Tenure ${TENURE_VERSION}: starting member ${config.name} of cluster ${config.scope}, process ${process.pid}`,
    { event: 'daemon.started' },
  );
  const daemon = createDaemon(config, log, logger.mask, { ...hooks, ...fileHooks(path, logger) });
  if (daemon === null) {
    await logger.close();
    return 1;
  }
  const systemd = new SystemdNotifier(notifySocket, (text) => log('warning', text));
  const stop = (): void => {
    systemd.stopping();
    daemon.stop();
  };
  process.on('SIGTERM', stop);
  process.on('SIGINT', stop);
  const reloads = new Reloads((text) => log('error', text, { event: 'reload.failed' }));
  const reload = (): void => {
    const reloaded = reloadConfig(path, log, (config) => {
      logger.hide(secretsToMask(config));
      const apply = daemon.prepare(config);
      levels = config.log;
      return apply;
    });
    if (reloaded === null) return;
    for (const warning of [...reloaded.warnings, ...securityWarnings(reloaded.config)])
      configLog('warning', warning);
    reloads.add(reloaded.apply, () => keepLastGood(path, reloaded, new Date()));
  };
  process.on('SIGHUP', () => systemd.reloading(reload));
  // An unhandled rejection is a bug, but exiting would leave a primary unmanaged.
  process.on('unhandledRejection', (reason) =>
    log('error', `unhandled rejection, please report it as a bug: ${String(reason)}`),
  );
  const onStarted = (): void => {
    if (hooks.machines === undefined)
      void rememberAddress(config.postgresql.connect_address.host, config.tenure.state_dir);
    systemd.ready();
    if (problem === undefined) void keepLastGood(path, loaded, new Date());
  };
  const exit = await daemon.run(onStarted);
  log(exit.code === 0 ? 'info' : 'critical', exit.message, {
    event: exit.code === 0 ? 'daemon.stopped' : 'daemon.failed',
  });
  await logger.close();
  if (exit.restarts) startAgain();
  return exit.code;
}

function fileHooks(configFile: string | undefined, logger: RootLogger): DaemonHooks {
  return {
    configFile,
    report: (queryText) =>
      runReportPart({
        configFile,
        environment: process.env,
        queryText,
        daemonLog: logger.recent(),
      }),
  };
}

/** The scope and the name are public, so masking one would reveal that it is also a password. */
function secretsToMask(config: Config): readonly string[] {
  return secretsOf(config).filter((secret) => secret !== config.scope && secret !== config.name);
}

/** Falls back to standard output, because an unwritable log must not leave PostgreSQL unmanaged. */
function openLog({ file, ...others }: LogOptions): RootLogger {
  if (file === undefined) return createLogger(others);
  try {
    // Messages and the manual send the operator to the journal, or to the container's log.
    const copiesWarnings = process.env.JOURNAL_STREAM !== undefined || isContainerMachine();
    return createLogger({ ...others, file, copiesWarnings });
  } catch (error) {
    const why = messageOf(error);
    const logger = createLogger(others);
    logger.error(
      `log.dir cannot be used; logging to standard output until the daemon is restarted: ${why}`,
    );
    return logger;
  }
}

/** Logs a fatal configuration problem, such as a missing binary, and returns null. */
function createDaemon(
  config: Config,
  log: Log,
  mask: (text: string) => string,
  hooks: DaemonHooks,
): Daemon | null {
  try {
    return new Daemon(config, log, mask, hooks);
  } catch (error) {
    if (!(error instanceof ConfigError || error instanceof PostgresError)) throw error;
    log('critical', error.message, { event: 'daemon.failed' });
    return null;
  }
}

/** Returns null if the file is unusable. The current configuration then stays. */
function reloadConfig(
  path: string | undefined,
  log: Log,
  prepare: (config: Config) => () => Promise<void>,
): (Loaded & { readonly apply: () => Promise<void> }) | null {
  try {
    const loaded = loadConfig(path, process.env);
    const apply = prepare(loaded.config);
    log('info', 'reloading the local configuration', { event: 'reload.started' });
    return { ...loaded, apply };
  } catch (error) {
    log('error', `reload failed; keeping the current configuration: ${messageOf(error)}`, {
      event: 'reload.failed',
    });
    return null;
  }
}

// Exit explicitly, as an unresponsive peer's socket could keep the process alive. The bundle is a script,
// so top-level await is not available.
void main().then(
  (code) => process.exit(code),
  (error: unknown) => {
    // Otherwise the process would linger, ignore SIGTERM, and look healthy to the service manager.
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    process.stderr.write(`tenure: unexpected error, please report it as a bug: ${text}\n`);
    process.exit(1);
  },
);
