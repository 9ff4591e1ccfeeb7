/** Builds the `pg` client configurations for the local server and for other servers. */

import { readFile, realpath } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { Client } from 'pg';
import { readIfThere } from '../../base/files.ts';
import type { Address } from '../../base/net/accepts.ts';
import { type Credentials, type Listen, localAddress, type Places } from '../options.ts';
import { PostgresError } from '../postgres.ts';
import { tlsAttempts, tlsNamesOf } from './encryption.ts';
import type { Destination, Row } from './session.ts';

/**
 * Overrides the server, database and user defaults in every session. A standby refuses all queries in a serializable
 * transaction, and would seem to have no LSN. JIT compilation of a catalog query can take many seconds.
 */
export const ANY_SESSION =
  '-c default_transaction_isolation=read\\ committed -c jit=off -c enable_indexscan=on';
const SESSION_SETTINGS = `${ANY_SESSION} -c statement_timeout=2000 -c search_path=pg_catalog -c synchronous_commit=local`;

/**
 * Returns the local server's TCP address, or its socket directory if that is requested or it has no TCP address.
 * @param configured unix_socket_directories, if it is set
 */
export async function localTarget(
  places: Places,
  listen: Listen,
  useUnixSocket: boolean,
  configured: string | undefined,
): Promise<Address> {
  const address = localAddress(listen);
  if (!useUnixSocket && address !== null) return { host: address, port: listen.port };
  // A running server records its first socket directory in postmaster.pid.
  const reported = (await readIfThere(places.postmasterPid))?.split('\n')[4]?.trim();
  const folders = (reported || (configured ?? '/tmp')).split(',').map((folder) => folder.trim());
  // An abstract socket (`@…`) is not a directory.
  const folder = folders.find((one) => one !== '' && !one.startsWith('@'));
  if (folder === undefined && address !== null) return { host: address, port: listen.port };
  // The server resolves a relative path against its data directory.
  return { host: resolve(places.dataDir, folder ?? '/tmp'), port: listen.port };
}

/** @param own set for the local server, whose certificate may carry other names and whose default sslmode is allow */
export function clientConfig(
  target: Address,
  user: Credentials,
  database: string,
  own: { readonly connectAddress: string } | null = null,
): Destination {
  const { host, port } = target;
  const names =
    own === null ? [host] : [host, 'localhost', own.connectAddress.replace(/:\d+$/, '')];
  const [ssl, otherwise] = host.startsWith('/')
    ? [false]
    : tlsAttempts(user, names, own === null ? 'prefer' : 'allow');
  return {
    host,
    port,
    user: user.username,
    database,
    application_name: 'Tenure',
    options: SESSION_SETTINGS,
    keepAlive: true,
    ssl: ssl ?? false,
    ...(otherwise === undefined ? {} : { otherwise }),
    tlsNames: tlsNamesOf(user),
    bound: user.channel_binding === 'require',
    // Always set, because pg would otherwise read it from the environment.
    sslnegotiation: user.sslnegotiation === 'direct' && ssl !== false ? 'direct' : 'postgres',
    ...(user.password === undefined ? {} : { password: user.password }),
  };
}

/**
 * The first query on a local connection. It checks that no other server has taken the port, and disables timeouts that
 * would end the session. The login's time limit covers it.
 * @throws PostgresError the server has another data directory
 */
export async function initLocalSession(client: Client, places: Places): Promise<void> {
  const {
    rows: [row],
  } = await client.query<Row>(
    `SELECT current_setting('data_directory') AS directory,
       (SELECT count(set_config(name, '0', false)) FROM pg_settings
         WHERE name IN ('idle_session_timeout', 'idle_in_transaction_session_timeout', 'transaction_timeout'))`,
  );
  const theirs = row?.directory ?? '';
  const resolved = async (path: string): Promise<string> => await realpath(path).catch(() => path);
  if ((await resolved(theirs)) !== (await resolved(places.dataDir))) {
    throw new PostgresError(
      `the server on this member's port has data directory ${theirs}, not ${places.dataDir}`,
    );
  }
}

/** Major version of a data directory. @throws PostgresError there is none */
export async function dataVersion(places: Pick<Places, 'dataDir'>): Promise<number> {
  const text = await readFile(`${places.dataDir}/PG_VERSION`, 'utf8').catch(() => '');
  const version = Number.parseInt(text, 10);
  if (!Number.isInteger(version)) {
    throw new PostgresError(`${places.dataDir} is not a PostgreSQL data directory`);
  }
  return version;
}
