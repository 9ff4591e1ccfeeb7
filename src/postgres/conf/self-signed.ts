/**
 * A self-signed certificate for a server that has `hostssl` rules, but no TLS settings. It keeps passwords and rows from
 * whoever reads the network. Clients that verify the server need the operator's own certificate.
 */
import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { exists, writePrivate } from '../../base/files.ts';
import { runOrThrow } from '../exec/run.ts';

const OPENSSL_MS = 10_000;
/** Nothing renews the certificate, and nobody is meant to verify it. */
const REQUEST =
  'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 36500 -subj /CN=tenure -keyout -';

/** The operator who sets one of these has taken charge of TLS. */
export const OWN_TLS_SETTINGS = ['ssl', 'ssl_cert_file', 'ssl_key_file'];

export const hasTlsRule = (pgHba: readonly string[] | null): boolean =>
  pgHba?.some((rule) => /^\s*hostssl\s/.test(rule)) ?? false;

/** Creates the certificate if it is missing. @throws Error */
export async function selfSignedSettings(
  stateDir: string,
  clock: Clock,
): Promise<Record<string, string>> {
  const file = join(stateDir, 'self-signed.pem');
  if (!(await exists(file))) {
    const request = { file: 'openssl', args: REQUEST.split(' '), clock, timeoutMs: OPENSSL_MS };
    const { stdout: keyAndCertificate } = await runOrThrow(request);
    await writePrivate(file, keyAndCertificate);
  }
  return { ssl: 'on', ssl_cert_file: file, ssl_key_file: file };
}
