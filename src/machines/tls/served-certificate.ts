/** Fetches the certificate that PostgreSQL or PgBouncer presents, without a login. */
import type { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect, isIP } from 'node:net';
import { connect as connectTls } from 'node:tls';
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

/** Whether `verify-full` accepts the certificate under this name or address. */
export function isValidFor(certificate: X509Certificate, host: string): boolean {
  return (isIP(host) ? certificate.checkIP(host) : certificate.checkHost(host)) !== undefined;
}
