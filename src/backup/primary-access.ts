import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { temporaryFolder } from '../base/files.ts';
import { isReachable } from '../base/net/accepts.ts';
import { pollUntil } from '../base/wait.ts';
import { backupFolder } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import { isWildcard } from '../config/schema/address.ts';
import { failureOf } from '../postgres/exec/run.ts';
import { type Options, type PgBackRest, sectionOf } from './pgbackrest.ts';
import type { Endpoint } from './state.ts';
import { runChild, type Task } from './task.ts';

const CLIENT_NAME = 'tenure-replica';
const PROBE_MS = 100;
/** A certificate is valid from its creation, by a clock that may be ahead of the other host's. */
const CLOCK_SKEW_MS = 1000;

/** Sends the replica's certificate to the primary and waits for its server. */
export type AskPrimary = (certificate: string) => Promise<Endpoint>;

export const keysFolder = (config: Config): string => join(backupFolder(config), 'tls');

type KeyFiles = Readonly<Record<'key' | 'cert' | 'ca', string>>;

/** @param host the server's name or address; null for the client */
async function withKey(
  task: Task,
  config: Config,
  host: string | null,
  work: (files: KeyFiles, certificate: string) => Promise<void>,
): Promise<void> {
  await mkdir(keysFolder(config), { recursive: true, mode: 0o700 });
  await using folder = await temporaryFolder('key-', keysFolder(config));
  const files = {
    key: join(folder.path, 'key.pem'),
    cert: join(folder.path, 'cert.pem'),
    ca: join(folder.path, 'peer.pem'),
  };
  // Older versions of pgBackRest compare an address with the DNS names only.
  const names =
    host === null
      ? []
      : ['-addext', `subjectAltName=DNS:${host}${isIP(host) ? `,IP:${host}` : ''}`];
  const result = await runChild(task, {
    file: 'openssl',
    args: [
      ...'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30'.split(' '),
      ...['-subj', `/CN=${host === null ? CLIENT_NAME : 'tenure-primary'}`, ...names],
      ...['-keyout', files.key, '-out', files.cert],
    ],
  });
  if (result.exitCode !== 0) throw new Error(failureOf(result));
  await work(files, await readFile(files.cert, 'utf8'));
}

/** On the replica: runs `work` with the options that describe the primary as pg2. */
export function withPrimaryAccess(
  task: Task,
  config: Config,
  ask: AskPrimary,
  work: (options: Options) => Promise<void>,
): Promise<void> {
  return withKey(task, config, null, async (files, certificate) => {
    task.progress("waiting for the primary's TLS server");
    const endpoint = await ask(certificate);
    await writeFile(files.ca, endpoint.certificate);
    await task.clock.wait(CLOCK_SKEW_MS, task.signal);
    await work({
      'pg2-host': endpoint.host,
      'pg2-host-type': 'tls',
      'pg2-host-port': endpoint.port,
      // A path with a space would arrive in quotes. The server then uses PGBACKREST_CONFIG.
      ...(!endpoint.configFile.includes(' ') && { 'pg2-host-config': endpoint.configFile }),
      'pg2-host-ca-file': files.ca,
      'pg2-host-cert-file': files.cert,
      'pg2-host-key-file': files.key,
      'pg2-path': endpoint.dataDir,
      'pg2-port': endpoint.postgresPort,
      'pg2-user': config.postgresql.authentication.superuser.username,
      'pg2-database': config.postgresql.database,
    });
  });
}

export interface ServeRequest {
  /** The replica's. */
  readonly certificate: string;
  readonly onListening: (endpoint: Endpoint) => Promise<unknown>;
}

/** On the primary: runs the server until the task is cancelled. @param env how libpq reaches the local server */
export function servePrimary(
  task: Task,
  config: Config,
  tool: PgBackRest,
  env: Readonly<Record<string, string>>,
  request: ServeRequest,
): Promise<void> {
  const { connect_address, listen, data_dir: dataDir } = config.postgresql;
  const { host } = connect_address;
  const { port } = sectionOf(config);
  const [everywhere, loopback] =
    isIP(host) === 6 || listen.hosts.includes('::') ? ['::', '::1'] : ['0.0.0.0', '127.0.0.1'];
  const isOpen = listen.hosts.some(isWildcard);
  return withKey(task, config, host, async (files, certificate) => {
    const isListening = (): Promise<boolean> => isReachable(isOpen ? loopback : host, port);
    if (await isListening()) throw new Error(`port ${port} is in use; change tenure.backup.port`);
    await writeFile(files.ca, request.certificate);
    const options = {
      'tls-server-address': isOpen ? everywhere : host,
      'tls-server-port': port,
      'tls-server-auth': `${CLIENT_NAME}=${tool.stanza}`,
      'tls-server-ca-file': files.ca,
      'tls-server-cert-file': files.cert,
      'tls-server-key-file': files.key,
    };
    const announce = async (): Promise<void> => {
      await pollUntil(
        task.clock,
        { limitMs: Infinity, everyMs: PROBE_MS, signal: task.signal },
        isListening,
      );
      await request.onListening({
        host,
        port,
        certificate,
        configFile: tool.file,
        dataDir,
        postgresPort: listen.port,
      });
    };
    await Promise.all([
      tool.run(task, ['server'], options, {
        env: { ...env, PGBACKREST_CONFIG: tool.file },
        stallMs: undefined,
      }),
      announce(),
    ]);
  });
}
