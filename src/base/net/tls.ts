/** Turns TLS errors into messages that name the setting to check. */
import { messageOf } from '../errors.ts';

/** The client's TLS settings as they appear in messages: the key, and its file if it is set. */
export interface TlsNames {
  /** Such as `etcd3.cacert (/etc/ca.pem)`. */
  readonly authority: string;
  /** Such as `etcd3.cert (/etc/client.pem)`; `no etcd3.cert is set`. */
  readonly own: string;
}

/** A connection failed because of certificates or the TLS handshake. */
export class TlsError extends Error {}

/** Formats a configuration key with its file, or with "not set". */
export function tlsName(key: string, file: string | undefined): string {
  return file === undefined ? `${key} (not set)` : `${key} (${file})`;
}

const UNKNOWN_AUTHORITY = new Set([
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'CERT_SIGNATURE_FAILURE',
  'INVALID_CA',
  'CERT_UNTRUSTED',
]);

/** Certificate errors whose message is clear, but does not say whose certificate is meant. */
const BAD_CERTIFICATE = new Set([
  'CERT_HAS_EXPIRED',
  'CERT_NOT_YET_VALID',
  'CERT_REVOKED',
  'CERT_REJECTED',
  'CRL_HAS_EXPIRED',
  'CRL_NOT_YET_VALID',
  'UNABLE_TO_GET_CRL',
  'INVALID_PURPOSE',
  'ERR_TLS_CERT_ALTNAME_INVALID',
]);

/** OpenSSL alerts with which a server rejects a client certificate, or the lack of one. */
const CLIENT_REJECTED =
  /alert (?:unknown ca|bad certificate|certificate required|certificate unknown|certificate expired|certificate revoked|unsupported certificate|access denied|handshake failure)/i;
/** OpenSSL errors which mean that the server does not use TLS. */
const NO_TLS = /wrong version number|packet length too long|unexpected message/i;

/** Returns null if the error is not a recognized TLS problem. */
export function tlsProblem(error: unknown, names: TlsNames): string | null {
  const code = codeOf(error);
  const message = messageOf(error);
  if (UNKNOWN_AUTHORITY.has(code)) {
    // Remove the advice for programmers that Node.js appends.
    const [reason = message] = message.split(';');
    return `its certificate is not signed by an authority of ${names.authority}: ${reason}`;
  }
  if (BAD_CERTIFICATE.has(code)) return `its certificate cannot be accepted: ${message}`;
  if (code !== 'EPROTO' && !code.startsWith('ERR_SSL_')) return null;
  const alert = CLIENT_REJECTED.exec(message)?.[0];
  if (alert !== undefined)
    return `it does not accept ${names.own} as a client certificate: ${alert}`;
  return NO_TLS.test(message) ? 'it does not speak TLS' : null;
}

/** Like {@link tlsProblem}, but falls back to the error's own message. */
export function connectionProblem(error: unknown, names: TlsNames): string {
  const message = messageOf(error);
  return tlsProblem(error, names) ?? message;
}

/** Also true of the rarer failures that {@link tlsProblem} has no text for. */
export function isTlsFailure(error: unknown): boolean {
  const code = codeOf(error);
  return (
    UNKNOWN_AUTHORITY.has(code) ||
    BAD_CERTIFICATE.has(code) ||
    /^(EPROTO$|ERR_SSL_|ERR_TLS_)|CERT/.test(code)
  );
}

function codeOf(error: unknown): string {
  const { code } = (error ?? {}) as { readonly code?: unknown };
  return typeof code === 'string' ? code : '';
}
