/**
 * Finds out whether PostgreSQL would start with given settings, without touching the running server.
 *
 * A postmaster runs on a temporary directory that has only a copy of pg_control. It reads the settings, loads the
 * libraries, the TLS files and pg_hba.conf, and exits when its startup process finds no WAL.
 */
import { access, constants, copyFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { exists, readIfThere } from '../../base/files.ts';
import { failureOf, type RunResult, run, serverEnvironment } from '../exec/run.ts';
import { type Parts, toolFor } from '../parts.ts';
import { PostgresError, type ServerSettings } from '../postgres.ts';
import { dataVersion } from '../sql/connect.ts';
import { controlledSettings, isControlled } from './commandline.ts';
import { isRecoverySetting, isSettingName, readSetting, settingLine } from './conftext.ts';
import { withFilePlaces } from './files.ts';
import { readWithIncludes } from './included.ts';
import { findRejectedSettings } from './invalid-settings.ts';
import { privateSettings, withoutWorkerLimit } from './private-settings.ts';
import { memoryProblem, readMemory } from './shared-memory.ts';

const RUN_MS = 10_000;
const AUTO_CONF = 'postgresql.auto.conf';
/** The postmaster opens these before it starts the startup process. */
const FOLDERS = ['global', 'base', 'pg_tblspc', 'pg_notify', 'pg_dynshmem', 'pg_stat_tmp'];
/** A relative path in these starts at the data directory. */
const TLS_PATHS = ['cert_file', 'key_file', 'ca_file', 'crl_file', 'crl_dir', 'dh_params_file'];
/** The running server holds the machine's memory, so the real size is only computed. */
const LITTLE_MEMORY = {
  shared_buffers: '1MB',
  wal_buffers: '64kB',
  huge_pages: 'off',
  max_locks_per_transaction: '10',
  max_pred_locks_per_transaction: '10',
};
const MOST_CONNECTIONS = 1000;

type Values = Readonly<Record<string, string>>;

export type TrialSettings = Pick<
  ServerSettings,
  'parameters' | 'recoveryConf' | 'pgHba' | 'pgIdent'
>;

export interface TrialResult {
  /** The reason for each invalid parameter. The server starts without these. */
  readonly rejected: ReadonlyMap<string, string>;
  readonly failures: readonly string[];
}

/** @throws PostgresError, or an error of the file system: the trial could not be made */
export async function trialStart(parts: Parts, settings: TrialSettings): Promise<TrialResult> {
  const postgres = await toolFor(parts, 'postgres');
  const trial = new Trial(parts, postgres, await mkdtemp(join(tmpdir(), 'tenure-trial-')));
  try {
    return await trial.run(settings);
  } finally {
    await trial.remove();
  }
}

class Trial {
  readonly #parts: Parts;
  readonly #postgres: string;
  readonly #folder: string;
  /** The configuration key of each rules file that was written. */
  readonly #ruleFiles = new Map<string, string>();
  /** All configuration files, in the order in which PostgreSQL reads them. */
  #text = '';

  constructor(parts: Parts, postgres: string, folder: string) {
    this.#parts = parts;
    this.#postgres = postgres;
    this.#folder = folder;
  }

  async run(settings: TrialSettings): Promise<TrialResult> {
    const { places, options, listen } = this.#parts;
    const parameters = withFilePlaces(settings.parameters, places);
    const rejected = new Map(await this.#writeDirectory({ ...settings, parameters }));
    const identity = { listenAddresses: '', port: listen.port, scope: options.scope };
    const controlled = controlledSettings(parameters, identity, null).file;
    const common = {
      ...controlled,
      ...this.#isolation(),
      hba_file: parameters.hba_file ?? (await this.#rules('pg_hba', places.hba, settings.pgHba)),
      ident_file:
        parameters.ident_file ?? (await this.#rules('pg_ident', places.ident, settings.pgIdent)),
    };
    const failures = [...(await this.#memoryFailures(common)), ...(await this.#folderFailures())];
    const started = await this.#run([], {
      ...common,
      // Libraries such as pg_cron check their parameters against max_worker_processes. The trial has no data, and exits
      // before a worker that connects to a database could start.
      ...withoutWorkerLimit(privateSettings(await dataVersion(places))),
      ...LITTLE_MEMORY,
      max_connections: String(Math.min(Number(controlled.max_connections), MOST_CONNECTIONS)),
      shared_preload_libraries: this.#libraries(),
    });
    // A library checks its own parameters when it is loaded.
    for (const [, why = '', name = ''] of started.stderr.matchAll(
      /^WARNING: +(.*parameter (?:name )?"([^"]+)".*)$/gm,
    ))
      rejected.set(name.toLowerCase(), why);
    const ruleErrors = this.#ruleErrors(started.stderr);
    if (ruleErrors.length === 0 && !/^LOG: +startup process \(PID/m.test(started.stderr))
      failures.push(causeOf(started));
    return { rejected, failures: [...new Set([...failures, ...ruleErrors])] };
  }

  async remove(): Promise<void> {
    for (const path of this.#ruleFiles.keys()) await rm(path, { force: true });
    await rm(this.#folder, { recursive: true, force: true, maxRetries: 2 });
  }

  /** Leaves out the parameters that PostgreSQL rejects, and returns them. */
  async #writeDirectory({
    parameters,
    recoveryConf,
  }: TrialSettings): Promise<TrialResult['rejected']> {
    const { places, clock } = this.#parts;
    const dataDir = this.#folder;
    for (const name of FOLDERS) await mkdir(join(dataDir, name));
    for (const name of ['PG_VERSION', 'global/pg_control'])
      await copyFile(join(places.dataDir, name), join(dataDir, name));
    const entries = [
      ...Object.entries(parameters).filter(([name]) => !isRecoverySetting(name)),
      ...Object.entries(recoveryConf),
    ].filter(([name]) => isSettingName(name) && !isControlled(name));
    const textWithout = (left: Pick<ReadonlySet<string>, 'has'>): string =>
      [
        settingLine('include_if_exists', places.userConf),
        ...entries.flatMap(([name, value]) => (left.has(name) ? [] : settingLine(name, value))),
        `${settingLine('data_directory', dataDir)}\n`,
      ].join('\n');
    const path = join(dataDir, 'postgresql.conf');
    const dry = { clock, postgres: this.#postgres, dataDir, path };
    const rejected = await findRejectedSettings(
      dry,
      textWithout,
      new Set(entries.map(([name]) => name)),
    );
    const auto = (await readIfThere(join(places.dataDir, AUTO_CONF))) ?? '';
    await writeFile(path, textWithout(rejected));
    await writeFile(join(dataDir, AUTO_CONF), auto);
    this.#text = `${await readWithIncludes(path)}\n${auto}`;
    return rejected;
  }

  #setting(name: string): string | null {
    return readSetting(this.#text, name);
  }

  #isolation(): Values {
    const usual: Values = { cert_file: 'server.crt', key_file: 'server.key' };
    const tls = TLS_PATHS.flatMap((name) => {
      const path = this.#setting(`ssl_${name}`) ?? usual[name];
      return path ? [[`ssl_${name}`, resolve(this.#parts.places.dataDir, path)]] : [];
    });
    return {
      ...Object.fromEntries(tls),
      data_directory: this.#folder,
      unix_socket_directories: this.#folder,
      external_pid_file: join(this.#folder, 'external.pid'),
      logging_collector: 'off',
      log_destination: 'stderr',
      log_min_messages: 'warning',
      log_error_verbosity: 'default',
      log_line_prefix: '',
      lc_messages: 'C',
    };
  }

  /** A server starts without the libraries of its sessions, but then refuses every login. */
  #libraries(): string {
    const list = (name: string): string[] =>
      (this.#setting(name) ?? '').split(',').flatMap((one) => one.trim() || []);
    return [
      ...['shared_preload_libraries', 'session_preload_libraries', 'archive_library'].flatMap(list),
      ...list('local_preload_libraries').map((one) =>
        one.includes('/') ? one : `$libdir/plugins/${one.replaceAll('"', '')}`,
      ),
    ].join(',');
  }

  async #rules(key: string, real: string, lines: readonly string[] | null): Promise<string> {
    if (lines === null) return real;
    const text = `${lines.join('\n')}\n`;
    // Files that the rules refer to are found relative to the rules.
    const path = /@|^\s*include/m.test(text)
      ? `${real}.${basename(this.#folder)}`
      : join(this.#folder, basename(real));
    this.#ruleFiles.set(path, key);
    await writeFile(path, text, { mode: 0o600 });
    return path;
  }

  /** A `hostssl` rule on a server without TLS is logged in the same way, but is no error. */
  #ruleErrors(stderr: string): string[] {
    return stderr.split(/^(?:LOG|FATAL): +/m).flatMap((message) => {
      const [why = ''] = message.split('\n');
      const [path, key] = [...this.#ruleFiles].find(([one]) => message.includes(`"${one}"`)) ?? [];
      const line = /\bline (\d+)/.exec(message)?.[1];
      if (key === undefined || line === undefined || why.includes('cannot match')) return [];
      return [`line ${line} of ${key} is invalid: ${why.replace(` in file "${path}"`, '')}`];
    });
  }

  async #memoryFailures(values: Values): Promise<string[]> {
    // Earlier versions do not compute the whole size.
    const [name, unit] =
      (await dataVersion(this.#parts.places)) >= 15
        ? ['shared_memory_size', 2 ** 20]
        : ['shared_buffers', 8192];
    const result = await this.#run(['-C', name], values);
    if (result.exitCode !== 0) return [causeOf(result)];
    const memory = await readMemory(this.#setting('huge_page_size'));
    const problem = memoryProblem(
      Number(result.stdout) * unit,
      this.#setting('huge_pages'),
      memory,
    );
    return problem === null ? [] : [problem];
  }

  /** The trial itself must write to neither of these. PostgreSQL creates one missing level, and the daemon two. */
  async #folderFailures(): Promise<string[]> {
    const logs = /^(on|t|y|1)/i.test(this.#setting('logging_collector') ?? '');
    const sockets = (this.#setting('unix_socket_directories') ?? '').split(',');
    const folders: (readonly [name: string, folder: string, levels: number])[] = [
      ['log_directory', (logs && this.#setting('log_directory')) || '', 1],
      ...sockets.map(
        (one) => ['unix_socket_directories', one.trim().replaceAll('"', ''), 2] as const,
      ),
    ];
    const failures: string[] = [];
    for (const [name, folder, levels] of folders.filter(([, one]) => /^[^@]/.test(one)))
      if (!(await canWrite(resolve(this.#parts.places.dataDir, folder), levels).catch(() => false)))
        failures.push(`${name}: PostgreSQL cannot write to ${folder}`);
    return failures;
  }

  async #run(first: readonly string[], values: Values): Promise<RunResult> {
    const settings = Object.entries(values).map(([name, value]) => `--${name}=${value}`);
    const result = await run({
      file: this.#postgres,
      args: [...first, '-D', this.#folder, ...settings],
      env: { ...serverEnvironment(), LC_ALL: 'C' },
      clock: this.#parts.clock,
      timeoutMs: RUN_MS,
    });
    if (result.exitCode !== null && !result.timedOut) return result;
    throw new PostgresError(failureOf({ ...result, what: this.#postgres }, RUN_MS));
  }
}

async function canWrite(path: string, missingLevels: number): Promise<boolean> {
  if (await exists(path)) return await access(path, constants.W_OK).then(() => true);
  return missingLevels > 0 && (await canWrite(dirname(path), missingLevels - 1));
}

function causeOf({ stderr, exitCode }: RunResult): string {
  const messages = stderr
    .split('\n')
    .filter((line) => !/LOG: +(starting|listening|skipping|database system)|WARNING: /.test(line))
    .flatMap((line) => line.replace(/^.*?\b(?:[A-Z]{3,}: {2}|postgres: )/, '').trim() || []);
  const cause = messages.slice(-3).join('; ') || `PostgreSQL exits with code ${exitCode}`;
  const library = /could not access file "([^"]+)": No such file/.exec(cause)?.[1];
  return library === undefined
    ? cause
    : `the library "${library}" is not installed; install its package`;
}
