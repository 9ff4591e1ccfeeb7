/**
 * TLS for the daemon's sessions, following libpq's parameters and rules. Files are read with the configuration and
 * cached, so that a file that later becomes unreadable does not prevent a connection.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { type ConnectionOptions, checkServerIdentity } from 'node:tls';
import { messageOf } from '../../base/errors.ts';
import {
  CertificateError,
  readAuthority,
  readOwnCertificate,
} from '../../base/net/certificates.ts';
import { type TlsNames, tlsName } from '../../base/net/tls.ts';
import { readable } from '../../base/users/kept-files.ts';
import type { Credentials, LocalPostgresOptions } from '../options.ts';
import { PostgresError } from '../postgres.ts';

export type Users = Pick<LocalPostgresOptions, 'superuser' | 'replication' | 'rewind'>;

type Material = Pick<ConnectionOptions, 'ca' | 'cert' | 'key' | 'passphrase' | 'crl'>;

/** libpq's value for the certificate authorities that the system trusts. */
const SYSTEM = 'system';
const known = new WeakMap<Credentials, Material>();

const defaultPath = (name: string): string => join(homedir(), '.postgresql', name);

/** Returns the configured file, else libpq's default file if it exists. */
function fileOf(named: string | undefined, byDefault: string): string | undefined {
  return named ?? (existsSync(defaultPath(byDefault)) ? defaultPath(byDefault) : undefined);
}

function verifies({ sslmode }: Credentials): boolean {
  return sslmode === 'verify-ca' || sslmode === 'verify-full';
}

/**
 * Reads and caches the user's TLS files for all later connections.
 * @param section where the user is configured, for messages
 * @throws PostgresError a file cannot be used
 */
export function readEncryption(section: string, user: Credentials): void {
  try {
    known.set(user, user.sslmode === 'disable' ? {} : read(section, user));
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    throw new PostgresError(error.message, { cause: error });
  }
}

function read(section: string, user: Credentials): Material {
  const ca = fileOf(user.sslrootcert, 'root.crt');
  if (verifies(user) && ca === undefined) {
    const what = `is not set, and ${defaultPath('root.crt')} does not exist; sslmode ${user.sslmode} needs a root certificate`;
    throw new CertificateError(`${section}.sslrootcert`, what);
  }
  const authority = ca !== undefined && ca !== SYSTEM && needed(user, ca) ? ca : undefined;
  const cert = fileOf(user.sslcert, 'postgresql.crt');
  return {
    ...(authority === undefined ? {} : { ca: readAuthority(`${section}.sslrootcert`, authority) }),
    ...(cert === undefined || !needed(user, cert) ? {} : clientCertificate(section, user, cert)),
    ...revocationLists(section, user),
  };
}

/** libpq ignores a missing file unless TLS is required. */
function needed({ sslmode }: Credentials, file: string): boolean {
  return (
    ['require', 'verify-ca', 'verify-full'].includes(sslmode ?? '') || existsSync(readable(file))
  );
}

function clientCertificate(section: string, user: Credentials, certificate: string): Material {
  const key = user.sslkey ?? defaultPath('postgresql.key');
  const { passphrase, ...own } = readOwnCertificate(
    { section, certificate: 'sslcert', key: 'sslkey', password: 'sslpassword' },
    { certificate, key, password: user.sslpassword },
  );
  const { mode, uid } = statSync(readable(key));
  // libpq refuses such a key. Report that now, and not when a standby needs to stream.
  if ((mode & (uid === 0 ? 0o037 : 0o077)) !== 0) {
    const what = `${key} has group or world access (mode ${(mode & 0o777).toString(8)}), which libpq refuses; run chmod 600 on it`;
    throw new CertificateError(`${section}.sslkey`, what);
  }
  return { ...own, ...(passphrase === undefined ? {} : { passphrase }) };
}

/** Reads the certificate revocation lists from a file or a directory. */
function revocationLists(section: string, { sslcrl, sslcrldir }: Credentials): Material {
  const folder = sslcrldir;
  try {
    const files = folder === undefined ? [] : readdirSync(folder).map((name) => join(folder, name));
    if (sslcrl !== undefined) files.push(sslcrl);
    return files.length === 0 ? {} : { crl: files.map((file) => readFileSync(readable(file))) };
  } catch (error) {
    const key = sslcrl === undefined ? 'sslcrldir' : 'sslcrl';
    throw new CertificateError(`${section}.${key}`, messageOf(error), { cause: error });
  }
}

/** Names the user's TLS files for connection error messages. */
export function tlsNamesOf(user: Credentials): TlsNames {
  return {
    authority: tlsName('sslrootcert', fileOf(user.sslrootcert, 'root.crt')),
    own: tlsName('sslcert', fileOf(user.sslcert, 'postgresql.crt')),
  };
}

/**
 * Returns the connection attempts in order: TLS options, or false for no TLS.
 * @param names the server's names; with verify-full its certificate must match one
 * @param byDefault the mode to use if sslmode is not set
 */
export function tlsAttempts(
  user: Credentials,
  names: readonly string[],
  byDefault: 'prefer' | 'allow',
): readonly [ConnectionOptions | false, (ConnectionOptions | false)?] {
  const mode = user.sslmode ?? byDefault;
  if (mode === 'disable') return [false];
  if (!known.has(user)) readEncryption(`authentication of ${user.username}`, user);
  const material = known.get(user) ?? {};
  const tls: ConnectionOptions = {
    ...material,
    // If a root certificate is available, libpq verifies in every mode.
    rejectUnauthorized: verifies(user) || material.ca !== undefined,
    checkServerIdentity: (_host, shown) => {
      if (mode !== 'verify-full') return undefined;
      const faults = names.map((name) => checkServerIdentity(name, shown));
      return faults.includes(undefined) ? undefined : faults[0];
    },
  };
  if (mode === 'prefer') return [tls, false];
  return mode === 'allow' ? [false, tls] : [tls];
}

/** Reads the TLS files of all users. @throws PostgresError one of them cannot be used */
export function readUsers({ superuser, replication, rewind }: Users): void {
  const section = 'postgresql.authentication';
  readEncryption(`${section}.superuser`, superuser);
  readEncryption(`${section}.replication`, replication);
  if (rewind !== undefined) readEncryption(`${section}.rewind`, rewind);
}
