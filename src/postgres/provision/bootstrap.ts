/** Bootstraps a cluster: runs initdb, configures and starts the server, runs post_bootstrap and creates the users. */
import { appendFile, mkdir, readdir, rename, rm, rmdir, writeFile } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { within } from '../../base/clock.ts';
import { messageOf, orElse } from '../../base/errors.ts';
import { entriesOf, exists, isMissing, makePrivateFolder, readIfThere } from '../../base/files.ts';
import { removeTree } from '../../base/remove-tree.ts';
import { failureOf, run, runOrThrow } from '../exec/run.ts';
import { INITDB_OWN, shellWords, toolArguments } from '../exec/tool-options.ts';
import { localToolLimits } from '../exec/tool-progress.ts';
import { parseVersion, refuseOld } from '../exec/tools.ts';
import { ctlTimeout, databaseOf, type Parts, readControl } from '../parts.ts';
import { type BootstrapOutcome, PostgresError, type Progress } from '../postgres.ts';
import { startServer } from '../process/start.ts';
import { killOrphanedProcesses, waitUntilGone } from '../process/wait-for-exit.ts';
import { dataVersion, localTarget } from '../sql/connect.ts';
import { toolLogin } from '../sql/conninfo.ts';
import { ownSession } from '../sql/local-session.ts';
import { createRoles, samplePasswordRefusal, setSuperuser } from '../sql/roles.ts';
import { readControlHeader } from '../wal/controlfile.ts';
import { runBootstrapMethod, saveAccessRules, startRestored } from './custom-bootstrap.ts';
import { lacksInitdbLogin, withInitdbDefaults } from './initdb-defaults.ts';
import { newIncarnation, type WorkMarker } from './markers.ts';
import { realDataDir } from './swap.ts';
import { withSyncfs } from './syncfs.ts';
import { linkedDirectories, removePostgresFiles } from './tablespaces.ts';

/** Timeout for reading pg_control. */
const CONTROL_READ_MS = 2000;
/** From sysexits.h: the command's configuration is wrong. */
const EX_CONFIG = 78;
const NO_LOGIN =
  'the daemon could not log in to the new server; set postgresql.authentication.superuser.password or postgresql.use_unix_socket';

/** Another attempt with this configuration would fail too. */
export class BootstrapRefused extends PostgresError {}

/** @throws PostgresError on failure; the server is then stopped, and the directory is kept as `<dataDir>.failed` */
export async function bootstrapServer(
  parts: Parts,
  progress: Progress,
  signal: AbortSignal,
): Promise<BootstrapOutcome> {
  const { options, markers, clock } = parts;
  const method = options.bootstrapMethod;
  const initdb = initdbArguments(parts);
  const lacksLogin = !method && lacksInitdbLogin(initdb, options, parts.configuration.settings);
  const refusal = lacksLogin ? NO_LOGIN : samplePasswordRefusal(options);
  if (refusal !== null) throw new BootstrapRefused(`${refusal}, and restart the daemon`);
  await clearUnfinished(parts);
  const incarnation = newIncarnation();
  const marker: WorkMarker = {
    kind: 'bootstrap',
    startedAt: clock.wall().toISOString(),
    from: null,
    folder: null,
    swapping: false,
    incarnation,
    replaces: null,
    ...(method !== undefined && { program: true }),
  };
  await markers.begin(marker);
  const restoreRules = await saveAccessRules(parts);
  try {
    if (method !== undefined) await runBootstrapMethod(parts, method, progress, signal);
    else {
      progress('initdb');
      await runInitdb(parts, initdb, signal);
    }
    const { systemIdentifier } = await readControl(parts);
    await markers.begin({ ...marker, made: systemIdentifier });
    await parts.configuration.restoreCopies();
    await appendHba(parts);
    const restoreAccess = await startNew(parts, progress, signal);
    const asSuperuser = async (work: typeof createRoles): Promise<void> => {
      using session = ownSession(parts, '-c synchronous_commit=local');
      await work(session, options);
    };
    if (method !== undefined) await asSuperuser(setSuperuser);
    // The script may create the other users itself. Access stays restricted until their passwords are set.
    if (options.postBootstrap) {
      progress('running post_bootstrap');
      await runPostBootstrap(parts, options.postBootstrap, signal);
    }
    progress('creating users');
    await asSuperuser(createRoles);
    await restoreAccess();
    if (signal.aborted) throw new PostgresError('the bootstrap was cancelled');
    await markers.setIncarnation(incarnation);
    await markers.end();
    return { systemIdentifier };
  } catch (error) {
    await cleanUpFailure(parts);
    await restoreRules();
    if (error instanceof BootstrapRefused) throw error;
    throw new PostgresError(messageOf(error), { cause: error });
  }
}

/** Starts the server as a primary. Returns a function to call once the roles exist. */
async function startNew(
  parts: Parts,
  progress: Progress,
  signal: AbortSignal,
): Promise<() => Promise<void>> {
  const { bootstrapMethod: method } = parts.options;
  if (method !== undefined) return await startRestored(parts, method, progress, signal);
  await startServer(parts, {
    as: 'primary',
    upstream: null,
    timeoutMs: ctlTimeout(parts.options),
    whileAdvancing: true,
    progress,
    signal,
  });
  return async () => undefined;
}

function initdbArguments({ options }: Parts): string[] {
  return toolArguments('bootstrap.initdb', options.initdb, INITDB_OWN);
}

/**
 * Whether another cluster, such as a restored backup, has replaced the one that a bootstrap made (S7).
 * @throws Error if pg_control cannot be read
 */
export async function isReplacedCluster(
  { places, clock }: Parts,
  { kind, made }: WorkMarker,
): Promise<boolean> {
  if (kind !== 'bootstrap' || made === undefined) return false;
  try {
    const glance = readControlHeader(places.dataDir);
    return (await within(clock, CONTROL_READ_MS, 'pg_control', glance)).systemIdentifier !== made;
  } catch (error) {
    if (isMissing(error)) return false;
    throw error;
  }
}

/** The data directory must be empty, or the remains of a bootstrap of our own (S7). */
async function clearUnfinished(parts: Parts): Promise<void> {
  const { places, markers } = parts;
  const entries = await entriesOf(places.dataDir);
  if (entries.every((name) => name === 'lost+found')) {
    // A new file system has lost+found, and initdb needs an empty directory. rmdir fails if it has contents.
    for (const name of entries) await rmdir(join(places.dataDir, name));
    return;
  }
  if ((await markers.read())?.kind !== 'bootstrap') {
    throw new PostgresError(`${places.dataDir} is not empty`);
  }
  await killOrphanedProcesses(parts, ctlTimeout(parts.options));
  await setAside(parts);
}

async function runInitdb(
  parts: Parts,
  given: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const { options, places, clock, tools } = parts;
  const file = tools.find('initdb', null);
  const { stdout } = await runOrThrow({
    file,
    args: ['--version'],
    clock,
    timeoutMs: ctlTimeout(options),
  });
  const version = parseVersion(stdout);
  if (version !== null) refuseOld(version);
  const machine = { version, systemUser: orElse(() => userInfo().username, '') };
  const initdb = withInitdbDefaults(given, options, parts.configuration.settings, machine);
  await mkdir(places.configDir, { recursive: true, mode: 0o700 });
  const { username, password } = options.superuser;
  const target = { parts, folder: places.dataDir, options: initdb, signal };
  const passwordFile = join(places.stateDir, `initdb.${process.pid}`);
  try {
    if (password !== undefined) await writeFile(passwordFile, `${password}\n`, { mode: 0o600 });
    const result = await withSyncfs(target, (flags) =>
      runOrThrow({
        file,
        args: [
          `--pgdata=${places.dataDir}`,
          ...initdb,
          ...flags,
          `--username=${username}`,
          ...(password === undefined ? [] : [`--pwfile=${passwordFile}`]),
        ],
        clock,
        ...localToolLimits(parts),
        signal,
        locale: 'inherited',
      }),
    );
    parts.log('debug', result.stdout.trim());
  } finally {
    await rm(passwordFile, { force: true });
  }
  refuseOld(await dataVersion(places));
}

/** `bootstrap.pg_hba` adds to initdb's lines, unless a `postgresql.pg_hba` replaces them anyway. */
async function appendHba({ options, places, configuration }: Parts): Promise<void> {
  const lines = options.bootstrapPgHba ?? [];
  const { pgHba, parameters } = configuration.settings;
  if (lines.length === 0 || pgHba !== null || parameters.hba_file !== undefined) return;
  const added = `\n${lines.join('\n')}\n`;
  // A failed bootstrap may have left these lines in a file outside the data directory.
  if ((await readIfThere(places.hba))?.endsWith(added)) return;
  await appendFile(places.hba, added, { flush: true });
}

async function runPostBootstrap(parts: Parts, command: string, signal: AbortSignal): Promise<void> {
  const { options, places, listen, configuration } = parts;
  const { superuser } = options;
  const [file, ...words] = shellWords(command);
  if (file === undefined) return;
  const configured = configuration.settings.parameters.unix_socket_directories;
  const target = await localTarget(places, listen, options.useUnixSocket ?? false, configured);
  const login = await toolLogin(options.pgpassPath, databaseOf(options), superuser, target);
  const result = await run({
    file,
    args: [...words, login.dsn],
    clock: parts.clock,
    // No limit: the script is idle while the server runs its statements.
    signal,
    locale: 'inherited',
    own: true,
    env: {
      ...login.env,
      PGOPTIONS: '-c synchronous_commit=local -c statement_timeout=0',
    },
  });
  if (result.exitCode === EX_CONFIG) throw new BootstrapRefused(failureOf(result));
  if (result.exitCode !== 0 || result.cancelled) throw new PostgresError(failureOf(result));
  parts.log('info', `post_bootstrap: ${(result.stdout || result.stderr).trim() || 'done'}`);
}

/** Stops the server and sets the data directory aside, so that the next attempt starts afresh. */
async function cleanUpFailure(parts: Parts): Promise<void> {
  try {
    const running = parts.postmaster.current();
    parts.instance.kill(running);
    if (running !== null) await waitUntilGone(parts.clock, [running], ctlTimeout(parts.options));
    parts.session.reset();
    await killOrphanedProcesses(parts, ctlTimeout(parts.options));
    await setAside(parts);
    await parts.markers.end();
  } catch (error) {
    // The marker stays and records that the directory is unusable.
    parts.log('error', `cannot clean up after the failed bootstrap: ${messageOf(error)}`);
  }
}

/**
 * Renames the directory to `<dataDir>.failed`, or empties it if that fails, as for a mount point. A symlink to it
 * stays, so that the next attempt uses the disk that the operator chose.
 */
async function setAside({ places, log, options }: Parts): Promise<void> {
  if (!(await exists(places.dataDir))) return;
  const dataDir = await realDataDir(places);
  const aside = `${dataDir}.failed`;
  // initdb refuses a non-empty WAL directory, and a linked one would survive the rename. The links of a custom
  // method are not followed, because they may belong to the server that it copied.
  if (options.bootstrapMethod === undefined)
    await removePostgresFiles(await linkedDirectories(places.dataDir));
  try {
    await removeTree(aside);
    await rename(dataDir, aside);
    if (dataDir !== places.dataDir) await mkdir(dataDir, { mode: 0o700 });
    log('warning', `the failed bootstrap is kept in ${aside}`);
  } catch (error) {
    log(
      'warning',
      `deleting the failed bootstrap: cannot move it to ${aside}: ${messageOf(error)}`,
    );
    for (const name of await readdir(places.dataDir)) {
      await removeTree(join(places.dataDir, name));
    }
  }
  await makePrivateFolder(places.stateDir);
}
