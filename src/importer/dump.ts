/** Runs pg_dump and pg_restore. The schema goes through a file, and the rows through a pipe. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { escapeIdentifier } from 'pg';
import { temporaryFolder } from '../base/files.ts';
import { failureOf, type RunResult, run, runOrThrow } from '../postgres/exec/run.ts';
import { parseVersion, Tools } from '../postgres/exec/tools.ts';
import { toolLogin, writePgpass } from '../postgres/sql/conninfo.ts';
import { type Endpoint, sessionOptions } from './connection.ts';
import type { Excluded } from './exclusions.ts';
import type { Job } from './job.ts';
import { restoreList } from './restore-list.ts';
import { ToolMessages } from './tool-messages.ts';

type Tool = 'pg_dump' | 'pg_restore';
export type DumpTools = Readonly<Record<Tool, string>>;

/** How long one tool may run on after the other has failed, so that it can report the cause. */
const GRACE_MS = 1000;

/** Only the target's own version is sure to produce SQL that the target accepts. */
export async function findDumpTools(job: Job, binDir: string, version: number): Promise<DumpTools> {
  const tools = new Tools(binDir);
  const remedy = `install the client programs of PostgreSQL ${version}, or name their directory with --bin-dir`;
  const find = async (name: Tool): Promise<string> => {
    if (tools.missing([name], version).length > 0)
      throw new Error(`${name} was not found; ${remedy}`);
    const file = tools.find(name, version);
    const { stdout } = await runOrThrow({
      file,
      args: ['--version'],
      clock: job.clock,
      signal: job.signal,
    });
    if (parseVersion(stdout) !== version) throw new Error(`${file} is ${stdout.trim()}; ${remedy}`);
    return file;
  };
  return { pg_dump: await find('pg_dump'), pg_restore: await find('pg_restore') };
}

export interface Transfer {
  readonly job: Job;
  readonly tools: DumpTools;
  readonly source: Endpoint;
  readonly target: Endpoint;
  readonly excluded: Excluded;
  /** Default: each run of pg_dump takes its own. */
  readonly snapshot?: string;
}

export interface RestoreOptions {
  /** Default: both. */
  readonly section?: 'pre-data' | 'post-data';
  /** With this, pg_restore goes on after an error, and fails at the end if one was not tolerated. */
  readonly tolerated?: ((error: string) => boolean) | undefined;
}

/** Dumps the schema to a private file, which `work` can restore in parts. */
export async function withSchema<T>(
  transfer: Transfer,
  dumpArgs: readonly string[],
  work: (restore: (options: RestoreOptions) => Promise<void>) => Promise<T>,
): Promise<T> {
  await using scratch = await temporaryFolder('tenure-import-');
  const { job, tools, excluded } = transfer;
  const file = (name: string): string => join(scratch.path, name);
  const [archive, contents, list] = [file('schema'), file('contents'), file('list')];
  const sections = ['--section=pre-data', '--section=post-data'];
  const args = [...dumpOptions(transfer), ...sections, ...dumpArgs, `--file=${archive}`];
  requireSuccess(job, [await runTool(transfer, scratch.path, 'pg_dump', args)]);
  await runOrThrow({
    file: tools.pg_restore,
    args: ['--list', '--verbose', `--file=${contents}`, archive],
    clock: job.clock,
    signal: job.signal,
  });
  await writeFile(list, restoreList(contents, excluded));
  return await work(async ({ section, tolerated }) => {
    const options = [
      ...(section === undefined ? [] : [`--section=${section}`]),
      ...(tolerated === undefined ? ['--exit-on-error'] : []),
      '--no-tablespaces',
      `--use-list=${list}`,
      archive,
    ];
    requireSuccess(job, [
      await runTool(transfer, scratch.path, 'pg_restore', options, { tolerated }),
    ]);
  });
}

/** Streams the rows through a named pipe. */
export async function copyData(transfer: Transfer, dumpArgs: readonly string[]): Promise<void> {
  await using scratch = await temporaryFolder('tenure-import-');
  const { job } = transfer;
  const pipe = join(scratch.path, 'dump');
  await runOrThrow({ file: 'mkfifo', args: [pipe], clock: job.clock });
  const failed = new AbortController();
  const signal = AbortSignal.any([job.signal, failed.signal]);
  const start = async (tool: Tool, args: readonly string[]): Promise<Outcome> => {
    const outcome = await runTool(transfer, scratch.path, tool, args, { signal });
    if (outcome.failure !== null) job.clock.after(GRACE_MS, () => failed.abort());
    return outcome;
  };
  requireSuccess(
    job,
    await Promise.all([
      start('pg_dump', [...dumpOptions(transfer), ...dumpArgs, `--file=${pipe}`]),
      start('pg_restore', ['--exit-on-error', pipe]),
    ]),
  );
}

function dumpOptions({ snapshot, excluded }: Transfer): string[] {
  const exclusions = [
    ...excluded.schemas.map((name) => `--exclude-schema=${escapeIdentifier(name)}`),
    ...excluded.relations.map((name) => `--exclude-table=${name}`),
  ];
  return [
    ...(snapshot === undefined ? [] : [`--snapshot=${snapshot}`]),
    ...exclusions,
    // DDL that waits for the snapshot's locks would block pg_dump, and PostgreSQL would see no deadlock.
    '--lock-wait-timeout=30000',
    '--quote-all-identifiers',
    '--no-publications',
    '--no-subscriptions',
    '--compress=0',
    '--no-sync',
  ];
}

interface Outcome {
  readonly result: RunResult;
  readonly failure: string | null;
}

async function runTool(
  { job, tools, source, target }: Transfer,
  directory: string,
  tool: Tool,
  args: readonly string[],
  { signal = job.signal, tolerated }: RestoreOptions & { readonly signal?: AbortSignal } = {},
): Promise<Outcome> {
  const { args: connection, env } = await login(directory, tool === 'pg_dump' ? source : target);
  const messages = new ToolMessages(
    (text) => job.warn(`${tool}: ${text}`),
    tolerated ?? (() => false),
  );
  // pg_dump reads the names in its options in the encoding of the dump.
  const names = args.filter((arg) => arg.startsWith('--exclude-')).join();
  const encoding = /\P{ASCII}/u.test(names) ? ['--encoding=UTF8'] : [];
  // Errors that are expected do not belong in the leader's log.
  const quiet = tolerated === undefined ? '' : ' -c log_min_messages=fatal';
  const result = await run({
    file: tools[tool],
    // Only --verbose shows the server's warnings.
    args: [...connection, '--format=custom', '--verbose', ...encoding, ...args],
    env: { ...env, PGOPTIONS: `${env.PGOPTIONS}${quiet}` },
    clock: job.clock,
    signal,
    onLine: (line) => messages.add(line),
  });
  messages.flush();
  const onlyTolerated =
    messages.completed && messages.toleratedCount > 0 && messages.errorCount === 0;
  if (result.exitCode === 0 || (result.exitCode === 1 && onlyTolerated))
    return { result, failure: null };
  const errors = messages.failure();
  return {
    result,
    failure: errors ? `${tool}: ${errors}` : failureOf({ ...result, what: tool, stderr: '' }),
  };
}

/** Of two tools on a pipe, reports the one that failed first. */
function requireSuccess(job: Job, outcomes: readonly Outcome[]): void {
  job.signal.throwIfAborted();
  const failures = outcomes.filter(({ failure }) => failure !== null);
  const cause =
    failures.find(
      ({ result }) =>
        !result.cancelled && result.signal !== 'SIGPIPE' && !/Broken pipe/.test(result.stderr),
    ) ?? failures[0];
  if (cause?.failure) throw new Error(cause.failure);
}

interface Login {
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

async function login(directory: string, endpoint: Endpoint): Promise<Login> {
  const { side, database, user, port, applicationName = '' } = endpoint;
  const passfile = join(directory, `${side}.pgpass`);
  const { dsn, env } = await toolLogin(passfile, database, user, endpoint, [
    ['keepalives_idle', '10'],
    ['keepalives_interval', '10'],
    // Long, because it also ends a COPY that a busy server has not read for this time.
    ['tcp_user_timeout', '300000'],
  ]);
  // libpq matches "localhost" only to its default socket directory.
  await writePgpass(passfile, '*', port, user);
  return {
    args: [`--dbname=${dsn}`, '--no-password'],
    env: { ...env, PGOPTIONS: sessionOptions(endpoint), PGAPPNAME: applicationName },
  };
}
