/** Fetches the certificate that PostgreSQL, PgBouncer or a machine's service presents, without a login. */

import type { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect, isIP } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { succeeds } from '../../base/attempt.ts';
import type { Address } from '../../config/schema/address.ts';
import { TLS_REQUEST } from '../../postgres/sql/ssl-request.ts';

const ANSWER_MS = 1000;

export interface Served {
  readonly certificate: X509Certificate;
  /** Why it is not valid under the given CAs. */
  readonly rejection: string | null;
}

/** Null: the server does not answer. */
export async function servedCertificate(
  server: Address,
  ca?: string,
): Promise<Served | 'no-tls' | null> {
  const signal = AbortSignal.timeout(ANSWER_MS);
  const socket = connect(server).on('error', () => undefined);
  try {
    socket.write(TLS_REQUEST);
    if (String(await once(socket, 'data', { signal })) === 'N') return 'no-tls';
    const options = { socket, ca, rejectUnauthorized: false, checkServerIdentity: () => undefined };
    const secure = connectTls(options).on('error', () => undefined);
    await once(secure, 'secureConnect', { signal });
    const certificate = secure.getPeerX509Certificate();
    const rejection = secure.authorized ? null : String(secure.authorizationError);
    // PostgreSQL logs a connection that ends without TLS's closing message.
    await once(secure.end(), 'finish', { signal }).catch(() => undefined);
    return certificate ? { certificate, rejection } : null;
  } catch {
    return null;
  } finally {
    socket.destroy();
  }
}

/** What a TLS server presents. It has proved to hold the key, but no issuer is verified. Undefined: it does not answer. */
export async function unverifiedCertificate(
  server: Address,
  timeoutMs: number,
): Promise<X509Certificate | undefined> {
  const socket = connectTls({ ...server, rejectUnauthorized: false });
  const secured = once(socket, 'secureConnect', { signal: AbortSignal.timeout(timeoutMs) });
  const certificate = (await succeeds(secured)) ? socket.getPeerX509Certificate() : undefined;
  socket.destroy();
  return certificate;
}

/** Whether `verify-full` accepts the certificate under this name or address. */
export function isValidFor(certificate: X509Certificate, host: string): boolean {
  return (isIP(host) ? certificate.checkIP(host) : certificate.checkHost(host)) !== undefined;
}
