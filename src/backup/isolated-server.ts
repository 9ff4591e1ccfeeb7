/**
 * Runs a private server on a restored directory, without any of the source's configuration. It therefore has no
 * replication connection and no preloaded libraries.
 */

import { open, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { escapeIdentifier } from 'pg';
import { succeeds } from '../base/attempt.ts';
import { readIfThere, temporaryFolder, writeAtomically } from '../base/files.ts';
import { identify, type ProcessIdentity, signalProcess } from '../base/proc.ts';
import { settingLine } from '../postgres/conf/conftext.ts';
import { privateSettings, withoutWorkerLimit } from '../postgres/conf/private-settings.ts';
import { failureOf, type RunResult } from '../postgres/exec/run.ts';
import { dataVersion } from '../postgres/sql/connect.ts';
import { DEFAULT_LOGIN_MS, Session } from '../postgres/sql/session.ts';
import { runChild, type Task } from './task.ts';

const READY = /database system is ready to accept (?:read.only )?connections$/;
/** Recovery logs a line for each WAL file. A server that is in use may be silent for any time. */
const SILENCE_MS = 3_600_000;
/** Overrides what ALTER ROLE and ALTER DATABASE have set. Login triggers must not fire: they could connect to the source. */
const SESSION_OPTIONS =
  '-c search_path=pg_catalog -c statement_timeout=0 -c default_transaction_read_only=off -c jit=off -c role=none -c session_replication_role=replica';

const SERVER_SETTINGS = {
  hot_standby: 'off',
  huge_pages: 'off',
  // PostgreSQL 13 would store MD5 hashes, which a rule with scram-sha-256 rejects.
  password_encryption: 'scram-sha-256',
  lc_messages: 'C',
  log_line_prefix: '',
};

/** Runs `work` on a connection as the superuser. */
export type Connect = <T>(database: string, work: (session: Session) => Promise<T>) => Promise<T>;

export interface ServerRequest {
  readonly postgres: string;
  readonly dataDir: string;
  readonly superuser: string;
  /** Creates that role after the recovery, if it cannot log in. */
  readonly createsSuperuser?: boolean;
  /** Only a part of the socket's name. */
  readonly port: number;
  readonly settings: Readonly<Record<string, string>>;
  /** Unlike `settings`, these also replace a part of the isolation. A socket directory must be private. */
  readonly overrides?: Readonly<Record<string, string>> | undefined;
  readonly onLine: (line: string) => void;
}

/** Waits until the server accepts connections, runs `work`, and shuts down cleanly. */
export async function withIsolatedServer(
  task: Task,
  request: ServerRequest,
  work: (connect: Connect, socketDir: string) => Promise<void>,
): Promise<void> {
  const auto = join(request.dataDir, 'postgresql.auto.conf');
  const alterSystem = (await readIfThere(auto)) ?? '';
  // Private, because it has trust authentication; short, because a socket's path is limited.
  await using folder = await temporaryFolder('tenure-');
  const settings = {
    ...request.settings,
    ...SERVER_SETTINGS,
    ...(await isolationOf(request)),
    port: String(request.port),
    unix_socket_directories: folder.path,
    hba_file: join(folder.path, 'pg_hba.conf'),
    ident_file: '/dev/null',
    ...request.overrides,
  };
  const lines = Object.entries(settings).map(([name, value]) => `${settingLine(name, value)}\n`);
  await writeFile(join(folder.path, 'postgresql.conf'), lines.join(''));
  await writeFile(settings.hba_file, 'local all all trust\n');
  await rm(auto, { force: true });
  const { unix_socket_directories: host } = settings;
  const connect = connector(task, request, host);
  let hasLogin = true;
  await serve(task, request, folder.path, async () => {
    if (request.createsSuperuser) hasLogin = await logsIn(connect);
    if (hasLogin) await work(connect, host);
  });
  if (!hasLogin) {
    await createSuperuser(task, request, folder.path);
    await serve(task, request, folder.path, () => work(connect, host));
  }
  await writeAtomically(auto, alterSystem, 0o600);
}

/** A hot standby needs the primary's `max_worker_processes`. Without a preloaded library, it has no worker to start. */
async function isolationOf({
  dataDir,
  overrides,
}: ServerRequest): Promise<Readonly<Record<string, string>>> {
  const settings = privateSettings(await dataVersion({ dataDir }));
  return overrides?.hot_standby === 'on' ? withoutWorkerLimit(settings) : settings;
}

async function serve(
  task: Task,
  request: ServerRequest,
  folder: string,
  work: () => Promise<void>,
): Promise<void> {
  const ready = Promise.withResolvers<null>();
  let postmaster: ProcessIdentity | null = null;
  let lines = 0;
  let isInUse = false;
  const stop = (signal: NodeJS.Signals): void =>
    void (postmaster && signalProcess(postmaster, signal));
  // The SIGTERM that a cancelled program gets would only start a smart shutdown.
  const quit = (): void => stop('SIGQUIT');
  task.signal.addEventListener('abort', quit);
  const exit = runChild(
    task,
    {
      file: request.postgres,
      args: ['-D', request.dataDir, `--config-file=${join(folder, 'postgresql.conf')}`],
      own: true,
      stallMs: SILENCE_MS,
      measure: () => (isInUse ? task.clock.now() : lines),
      onStart: (pid) => {
        postmaster = identify(pid);
      },
      onLine: (line) => {
        lines += 1;
        if (READY.test(line)) ready.resolve(null);
        request.onLine(line);
      },
    },
    'QUIT',
  );
  try {
    const early = await Promise.race([ready.promise, exit]);
    if (early !== null) throw new Error(`recovery failed: ${causeOf(early)}`);
    isInUse = true;
    const ended = await Promise.race([work(), exit]);
    isInUse = false;
    if (ended) throw new Error(`PostgreSQL exited: ${causeOf(ended)}`);
    stop('SIGINT');
    const result = await exit;
    if (result.exitCode !== 0)
      throw new Error(`the shutdown after recovery failed: ${causeOf(result)}`);
  } finally {
    quit();
    task.signal.removeEventListener('abort', quit);
    await exit.catch(() => undefined);
  }
}

function logsIn(connect: Connect): Promise<boolean> {
  return succeeds(connect('postgres', (session) => session.query('SELECT', DEFAULT_LOGIN_MS)));
}

/** Single-user mode needs no role's name, and goes on after the error for a role that exists. */
async function createSuperuser(
  task: Task,
  { postgres, dataDir, superuser }: ServerRequest,
  folder: string,
): Promise<void> {
  const script = join(folder, 'superuser.sql');
  const role = escapeIdentifier(superuser);
  await writeFile(script, `CREATE ROLE ${role}\nALTER ROLE ${role} LOGIN SUPERUSER\n`);
  const input = await open(script);
  const args = [
    '--single',
    '-D',
    dataDir,
    `--config-file=${join(folder, 'postgresql.conf')}`,
    'postgres',
  ];
  const result = await runChild(task, { file: postgres, args, stdin: input.fd }).finally(() =>
    input.close(),
  );
  // The detail names a missing locale.
  const detail = /DETAIL: +(.*)\./.exec(result.stderr)?.[1];
  if (result.exitCode !== 0)
    throw new Error(
      `cannot log in to the restored server: ${causeOf(result)}${detail ? ` (${detail})` : ''}`,
    );
}

function causeOf(result: RunResult): string {
  return /(?:ERROR|FATAL|PANIC): +(.*)/.exec(result.stderr)?.[1] ?? failureOf(result);
}

function connector(
  { clock }: Task,
  { port, superuser: user }: ServerRequest,
  host: string,
): Connect {
  return async (database, work) => {
    using session = new Session({
      clock,
      loginMs: () => DEFAULT_LOGIN_MS,
      target: async () => ({
        host,
        port,
        user,
        database,
        ssl: false,
        sslnegotiation: 'postgres',
        options: SESSION_OPTIONS,
      }),
    });
    return await work(session);
  };
}
