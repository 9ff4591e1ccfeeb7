/**
 * The entry point of `tenurectl`: configuration, store and REST behind its commands, errors in one
 * line each. Slow modules are loaded on demand.
 */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { CommanderError } from 'commander';
import { RealClock } from './base/clock.ts';
import { isContainerMachine, SIDECAR_CONFIG } from './base/container.ts';
import { messageOf } from './base/errors.ts';
import { become, isRoot, withAccountHint, withSudoHint } from './base/users/account.ts';
import { keptListing, readable } from './base/users/kept-files.ts';
import type { Globals, Inputs } from './ctl/inputs.ts';
import { leftoverNote, leftoverVariables, namesAnotherCluster } from './ctl/patroni-leftovers.ts';
import { run, type Wiring } from './ctl/program.ts';
import {
  adoptionFolder,
  layoutOf,
  layoutWithDaemonFile,
  machineConfigFile,
} from './machines/layout.ts';
import type { Machine } from './machines/settings.ts';
import { HttpMemberApi } from './peers/member-api.ts';
import { CtlError, NoClusterName } from './procedures/errors.ts';
import type { Session } from './procedures/session.ts';
import { StreamTerminal } from './procedures/terminal.ts';

/** The timeout of one etcd operation. A login to a busy etcd takes seconds. */
const STORE_MS = 10_000;
/** The exit code for wrong usage, as in click and most shells. */
const WRONG_USAGE = 2;
/** Variables that describe the local site, and so must not override the file of another one. */
const SITE_VARIABLE = /^(DCS_URL$|(TENURE|PATRONI)_(SCOPE|NAMESPACE|ETCD|CTL_|RESTAPI_))/;

const { env, stdin, stdout, stderr } = process;
// The image names the file of a container that runs only the daemon.
if (env.TENURECTL_CONFIG_FILE === '/etc/tenure/tenure.yml') {
  if (isContainerMachine()) delete env.TENURECTL_CONFIG_FILE;
  else if (existsSync(SIDECAR_CONFIG)) env.TENURECTL_CONFIG_FILE = SIDECAR_CONFIG;
}
/** In the home directory of the user who started the command. */
let usualFile: string | undefined;
let hasNotedLeftovers = false;
const terminal = new StreamTerminal({ input: stdin, output: stdout, errors: stderr });

/** The `postgresql` section of the configuration file, once a session is open. */
let localPostgresql: () => unknown = () => undefined;

/** The configuration file whose etcd did not answer the last request. */
let unansweredFile: string | undefined;
/** The configuration file in use. */
let usedFile: string | undefined;

const wiring: Wiring = {
  terminal,
  open,
  configFile,
  runSql: async (request) =>
    (await import('./postgres/sql/user-query.ts')).runUserQuery(request, env),
  backup: async (globals) => {
    const { Commands } = await import('./ctl/backup/commands.ts');
    const path = configFile(globals);
    const { dcsUrl: storeUrl = env.DCS_URL || undefined, insecure = false } = globals;
    await leaveRoot(path, {});
    if (storeUrl === undefined) await checkAdoption(path);
    return new Commands({ path, storeUrl, insecure }, env, terminal);
  },
  machines: async () => (await import('./ctl/machines/commands.ts')).machineCommands(terminal),
  isMachine: () => machineConfigFile(layoutOf('/')) !== undefined,
  runImport: async (request, operator) => {
    const { importTarget } = await import('./config/import-target.ts');
    const { runImport } = await import('./importer/import.ts');
    await runImport(request, operator, importTarget(localPostgresql()));
  },
  editTools: async () => {
    const [{ parseYaml }, { dynamicFaults, dynamicWarnings }, { plainly }] = await Promise.all([
      import('./config/input/yaml.ts'),
      import('./config/dynamic-validation.ts'),
      import('./config/unit-conversion.ts'),
    ]);
    const { edit, keep } = await import('./ctl/editor.ts');
    const { parseRules } = await import('./postgres/diagnostics/hba-rules.ts');
    const { EDITOR: editor } = env;
    return {
      parse: parseYaml,
      parseRules,
      warnings: async (before, after, checked) => {
        if (checked) return dynamicWarnings(before, after);
        const { parametersOf } = await import('./config/unusable-parameters.ts');
        const { rejectedParameters } = await import('./preflight/parameter-check.ts');
        const rejected = await rejectedParameters(parametersOf(after, before), localPostgresql());
        return [...dynamicWarnings(before, after), ...rejected];
      },
      faults: dynamicFaults,
      plain: plainly,
      keep,
      edit: (text, name) => edit(text, name, editor),
    };
  },
};

/** Every command that reads a configuration passes here first. */
async function leaveRoot(path: string | undefined, inputs: Inputs): Promise<void> {
  usedFile ??= path;
  if (!isRoot()) return;
  const { files = [], otherSite, libpq, source } = inputs;
  const { prepareOwner } = await import('./config/owner.ts');
  const named = files.flatMap((file) => (file && file !== '-' ? file : []));
  const owner = prepareOwner(otherSite === undefined ? [path] : [path, otherSite], named, env);
  if (owner === null) return;
  if (libpq) (await import('./postgres/sql/client-files.ts')).keepClientFiles(env, owner);
  if (source) await (await import('./importer/root-access.ts')).keepSource(source, owner);
  become(owner);
}

async function open(
  globals: Globals,
  clusters: readonly string[],
  inputs: Inputs = {},
): Promise<readonly Session[]> {
  const [{ isApiUrl, loadApiClient, loadClient }, { ClusterStore }, { EtcdKeyValueStore }, api] =
    await Promise.all([
      import('./config/client.ts'),
      import('./store/cluster.ts'),
      import('./store/etcd/etcd.ts'),
      import('./ctl/api-store.ts'),
    ]);
  const { withoutSecrets } = await import('./config/withheld-secrets.ts');
  const { storedRestLogin } = await import('./protocol/identity.ts');
  const path = configFile(globals);
  await leaveRoot(path, inputs);
  const variables = globals.otherSite
    ? Object.fromEntries(Object.entries(env).filter(([name]) => !SITE_VARIABLE.test(name)))
    : env;
  const { dcsUrl: storeUrl = variables.DCS_URL || undefined, insecure = false } = globals;
  if (isApiUrl(storeUrl)) {
    const client = loadApiClient({ path, storeUrl, insecure }, variables);
    localPostgresql = client.postgresql;
    const shared = { clock: new RealClock(), members: new HttpMemberApi(client), terminal };
    return await api.sessionsThroughApi(shared, client.urls, clusters);
  }
  if (storeUrl === undefined && !globals.otherSite) await checkAdoption(path);
  const config = loadClient({ path, storeUrl, insecure }, variables);
  localPostgresql = config.postgresql;
  const scopes = clusters.length > 0 ? clusters : [config.scope];
  const clock = new RealClock();
  const onCall = (_kind: string, outcome: string): void => {
    unansweredFile = outcome === 'answered' || storeUrl !== undefined ? undefined : path;
  };
  const etcd = new EtcdKeyValueStore({ ...config.store, onCall, shortLived: true }, clock);
  return scopes.map((scope) => {
    if (scope === null) throw new NoClusterName();
    // With -d, a cluster of the same name may be a different one.
    const localApiUrl =
      scope === config.scope && storeUrl === undefined ? config.apiUrl : undefined;
    const options = { namespace: config.namespace, scope, clock, retryTimeoutMs: STORE_MS };
    const inspectEtcd: Session['inspectEtcd'] = async () =>
      (await import('./store/etcd/inspect.ts')).inspectEtcd(config.store, options);
    const warn = (text: string): void => terminal.warn(`Warning: ${text}`);
    const store = new ClusterStore(etcd, { ...options, configHistory: { withoutSecrets, warn } });
    // Without etcd, the requests that need no login still work.
    const members = new HttpMemberApi(config, async () =>
      storedRestLogin((await store.restPassword.read().catch(() => null))?.value),
    );
    return {
      clock,
      scope,
      members,
      localApiUrl,
      inspectEtcd,
      withWayOut,
      ...machineParts(storeUrl === undefined ? path : undefined, scope),
      terminal,
      store: config.token === undefined ? store : api.withWritesThroughApi(store, members),
    };
  });
}

/** @throws CtlError `path` is Patroni's file of this adopted member, as in an alias or a script */
async function checkAdoption(path: string | undefined): Promise<void> {
  if (path === undefined) return;
  const layout = layoutWithDaemonFile(path);
  if (layout !== null) {
    if ((await import('./machines/adoption/files.ts')).formerManages(layout))
      terminal.warn(
        'Note: the former daemon manages this member, so use its tools. tenurectl adopt --dry-run shows where the adoption stands.',
      );
  } else if (wiring.isMachine?.() && !isRoot()) {
    const { formerProductOf } = await import('./machines/adoption/former-file.ts');
    const product = await formerProductOf(layoutOf('/'), path);
    const problem = `${path} names the store from before the adoption, which no member reads; leave out -c, and unset TENURECTL_CONFIG_FILE`;
    if (product === 'Patroni') throw new CtlError(problem);
    // No other tool reaches a former Tenure's store, which a rollback needs.
    if (product === 'Tenure') terminal.warn(`Warning: ${problem}`);
  }
}

async function machineOf(path: string | undefined): Promise<Machine | null> {
  return path === undefined ? null : (await import('./machines/settings.ts')).machineWithFile(path);
}

/** What a session has only if `init` or `join` wrote its configuration file. */
function machineParts(path: string | undefined, scope: string): Partial<Session> {
  const on =
    <T>(work: (machine: Machine) => Promise<T>) =>
    async (): Promise<T | null> => {
      const machine = await machineOf(path);
      return machine?.scope === scope ? await work(machine) : null;
    };
  return {
    inspectOwnEtcd: async () =>
      (await import('./machines/etcd/inspect.ts')).inspectOwnEtcd(await machineOf(path)),
    inspectRotation: on(async (one) =>
      (await import('./machines/rotation/inspect.ts')).inspectRotation(one),
    ),
    machineFile: path,
    inspectOtherSite: on(async (one) =>
      (await import('./machines/sites/inspect.ts')).inspectOtherSite(one),
    ),
    machineProgress: on(async (one) =>
      (await import('./ctl/machines/config-progress.ts')).machineProgress(one),
    ),
    services: on(async (one) =>
      (await import('./machines/services-client.ts')).machineServices(one),
    ),
  };
}

/** Undefined: the environment alone. @throws CtlError a file that was named is not there */
function configFile({ configFile: option, dcsUrl, otherSite }: Globals): string | undefined {
  const chosen = option ?? (env.TENURECTL_CONFIG_FILE || undefined);
  usualFile ??= join(env.XDG_CONFIG_HOME || join(homedir(), '.config'), 'patroni/patronictl.yaml');
  const ownFile = dcsUrl === undefined && !otherSite ? machineFile(chosen, usualFile) : undefined;
  if (ownFile !== undefined) return ownFile;
  const named = chosen ?? (env.PATRONICTL_CONFIG_FILE || undefined);
  if (named !== undefined) {
    if (keptListing(named) || existsSync(readable(named))) return named;
    const hint = `Check the ${otherSite ? '--to-config-file' : '-c/--config-file'} parameter`;
    throw new CtlError(`Provided config file ${named} not existing or no read rights. ${hint}`);
  }
  // A cluster that is named in another way must not get the login and certificates of this machine's.
  return existsSync(readable(usualFile)) ? usualFile : undefined;
}

/**
 * The machine's own file, unless the command is for another cluster. Patroni's leftovers do not count. Their variables
 * are deleted, so that no later reader of the configuration finds them.
 */
function machineFile(chosen: string | undefined, patronictlFile: string): string | undefined {
  const layout = chosen === undefined ? layoutOf('/') : layoutWithDaemonFile(chosen);
  const path = layout === null ? undefined : machineConfigFile(layout);
  if (layout === null || path === undefined) return undefined;
  const variables = leftoverVariables(env, existsSync(adoptionFolder(layout)));
  if (chosen === undefined && namesAnotherCluster(env, variables)) return undefined;
  for (const name of variables) delete env[name];
  const hasFile = chosen === undefined && existsSync(patronictlFile);
  const ignored = hasFile ? [...variables, patronictlFile] : variables;
  if (ignored.length > 0 && !hasNotedLeftovers) terminal.warn(leftoverNote(ignored));
  hasNotedLeftovers = true;
  return chosen ?? path;
}

/** Formats any error as one line. */
function lineOf(error: unknown): string {
  const message = withSudoHint(withAccountHint(messageOf(error)));
  return `Error: ${message.replace(/:\n\s*/, ': ').replace(/\n\s*/g, '; ')}`;
}

/** A machine that missed a rotation would otherwise show only TLS errors. */
async function warnIfLockedOut(path: string): Promise<void> {
  const machine = await machineOf(path);
  const why =
    machine && (await (await import('./machines/rotation/missed.ts')).whyLockedOut(machine));
  if (why) terminal.warn(`Cause: ${why}`);
}

async function withWayOut(message: string): Promise<string> {
  const machine = await machineOf(usedFile);
  if (machine === null) return message;
  return await (await import('./ctl/machines/way-out.ts')).withWayOut(machine, message);
}

async function main(): Promise<number> {
  try {
    return await run(process.argv.slice(2), wiring);
  } catch (error) {
    // Commander has already printed the message.
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : WRONG_USAGE;
    const line = lineOf(error);
    terminal.warn(await withWayOut(line).catch(() => line));
    return 1;
  }
}

void main().then(async (code) => {
  if (unansweredFile !== undefined) await warnIfLockedOut(unansweredFile).catch(() => undefined);
  const lost = await terminal.lost();
  // A reader that closes the pipe early, as `head` does, is not an error.
  process.exit(lost === null || lost.code === 'EPIPE' ? code : code || 1);
});
