/** Streams pg_dump into pg_restore through a named pipe. */
import { join } from 'node:path';
import { failureOf, type RunResult, run, runOrThrow } from '../exec/run.ts';
import { parseVersion, Tools } from '../exec/tools.ts';
import { toolLogin, writePgpass } from '../sql/conninfo.ts';
import { type Endpoint, sessionOptions } from './connection.ts';
import type { Job } from './job.ts';
import { withScratch } from './scratch.ts';

export type DumpTools = Readonly<Record<'pg_dump' | 'pg_restore', string>>;

/** How long one tool may run on after the other has failed, so that it can report the cause. */
const GRACE_MS = 1000;

/** Only the target's own version is sure to produce SQL that the target accepts. */
export async function findDumpTools(job: Job, binDir: string, version: number): Promise<DumpTools> {
  const tools = new Tools(binDir);
  const remedy = `install the client programs of PostgreSQL ${version}, or name their directory with --bin-dir`;
  const find = async (name: keyof DumpTools): Promise<string> => {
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

export function dumpAndRestore(
  job: Job,
  tools: DumpTools,
  source: Endpoint,
  target: Endpoint,
  snapshot: string,
): Promise<void> {
  return withScratch(async (directory) => {
    const { clock } = job;
    const pipe = join(directory, 'dump');
    await runOrThrow({ file: 'mkfifo', args: [pipe], clock });
    const failed = new AbortController();
    const signal = AbortSignal.any([job.signal, failed.signal]);
    const [reader, writer] = [await login(directory, source), await login(directory, target)];
    const start = async (
      file: string,
      { args, env }: Login,
      more: readonly string[],
    ): Promise<RunResult> => {
      const result = await run({
        file,
        args: [...args, '--format=custom', ...more],
        env,
        clock,
        signal,
      });
      if (result.exitCode !== 0) clock.after(GRACE_MS, () => failed.abort());
      return result;
    };
    const results = await Promise.all([
      start(tools.pg_dump, reader, [
        `--snapshot=${snapshot}`,
        // DDL that waits for the snapshot's locks would block pg_dump, and PostgreSQL would see no deadlock.
        '--lock-wait-timeout=30000',
        '--quote-all-identifiers',
        '--no-publications',
        '--no-subscriptions',
        '--compress=0',
        '--no-sync',
        `--file=${pipe}`,
      ]),
      start(tools.pg_restore, writer, ['--exit-on-error', '--no-tablespaces', pipe]),
    ]);
    job.signal.throwIfAborted();
    const failures = results.filter(({ exitCode }) => exitCode !== 0);
    const cause =
      failures.find(
        (one) => !one.cancelled && one.signal !== 'SIGPIPE' && !/Broken pipe/.test(one.stderr),
      ) ?? failures[0];
    // The failed statement is left out, because that of a user mapping contains a password.
    if (cause !== undefined)
      throw new Error(cause.stderr.replace(/Command was:.*/s, '').trim() || failureOf(cause));
  });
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
  ]);
  // libpq matches "localhost" only to its default socket directory.
  await writePgpass(passfile, '*', port, user);
  return {
    args: [`--dbname=${dsn}`, '--no-password'],
    env: { ...env, PGOPTIONS: sessionOptions(endpoint), PGAPPNAME: applicationName },
  };
}
