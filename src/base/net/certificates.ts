/** Reads certificate and key files, and validates them before use. */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContextOptions, TLSSocket } from 'node:tls';
import { messageOf } from '../errors.ts';
import { readable } from '../users/kept-files.ts';

/** A file of certificates or keys cannot be used. The message names the key, the file and the fault. */
export class CertificateError extends Error {
  override readonly name = 'CertificateError';
  /** The key of the configuration that names the file. */
  readonly key: string;
  /** What is wrong. */
  readonly what: string;

  constructor(key: string, what: string, options?: ErrorOptions) {
    super(`${key}: ${what}`, options);
    this.key = key;
    this.what = what;
  }
}

/** This node's certificate and private key, in PEM. */
export interface OwnCertificate {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly passphrase?: string;
}

/** The names of a configuration section's keys, for messages. */
export interface OwnKeys {
  readonly section: string;
  readonly certificate: string;
  readonly key: string;
  /** Absent if the section does not support encrypted keys. */
  readonly password?: string;
}

export interface OwnFiles {
  readonly certificate: string;
  /** Absent: the key is in the certificate's file. */
  readonly key?: string | undefined;
  readonly password?: string | undefined;
}

export const EXPIRY_WARNING_MS = 14 * 24 * 3_600_000;

const CERTIFICATES = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/g;

/** @throws CertificateError it cannot be read */
function read(name: string, file: string): Buffer {
  try {
    return readFileSync(readable(file));
  } catch (error) {
    throw fault(name, `${file} cannot be read: ${messageOf(error)}`, error);
  }
}

function fault(name: string, text: string, cause?: unknown): CertificateError {
  return new CertificateError(name, text, { cause });
}

/** All certificates of a PEM text. @throws CertificateError there is none, or one is damaged */
function certificatesOf(name: string, file: string, pem: Buffer): X509Certificate[] {
  const found = pem.toString('latin1').match(CERTIFICATES) ?? [];
  if (found.length === 0) throw fault(name, `${file} holds no certificate in PEM`);
  try {
    return found.map((one) => new X509Certificate(one));
  } catch (error) {
    throw fault(name, `${file} holds a certificate that cannot be read`, error);
  }
}

/**
 * Reads a file of CA certificates.
 * @throws CertificateError
 */
export function readAuthority(name: string, file: string): Buffer {
  const pem = read(name, file);
  certificatesOf(name, file, pem);
  return pem;
}

/** @throws CertificateError unreadable, damaged, encrypted without a password, or key and certificate do not match */
export function readOwnCertificate(keys: OwnKeys, files: OwnFiles): OwnCertificate {
  const certName = `${keys.section}.${keys.certificate}`;
  const cert = read(certName, files.certificate);
  const [first] = certificatesOf(certName, files.certificate, cert) as [X509Certificate];
  const inside = files.key === undefined;
  const keyName = inside ? certName : `${keys.section}.${keys.key}`;
  const keyFile = files.key ?? files.certificate;
  const key = inside ? cert : read(keyName, keyFile);
  const parsed = readKey(keys, keyName, keyFile, key, files.password);
  if (!first.checkPrivateKey(parsed)) {
    throw fault(
      keyName,
      `the key in ${keyFile} does not match the certificate in ${files.certificate}`,
    );
  }
  return { cert, key, ...(files.password === undefined ? {} : { passphrase: files.password }) };
}

function readKey(
  keys: OwnKeys,
  name: string,
  file: string,
  key: Buffer,
  password: string | undefined,
): KeyObject {
  const text = key.toString('latin1');
  const setting = keys.password === undefined ? null : `${keys.section}.${keys.password}`;
  if (!/-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(text)) {
    const where = name.endsWith(`.${keys.certificate}`)
      ? `, and ${keys.section}.${keys.key} is not set`
      : '';
    throw fault(name, `${file} holds no private key in PEM${where}`);
  }
  const encrypted = /ENCRYPTED/.test(text);
  if (encrypted && password === undefined) {
    const way = setting === null ? 'use an unencrypted key' : `${setting} is not set`;
    throw fault(name, `the key in ${file} is encrypted: ${way}`);
  }
  try {
    return createPrivateKey({ key, ...(password === undefined ? {} : { passphrase: password }) });
  } catch (error) {
    const why = encrypted ? `is not the password of the key in ${file}` : null;
    if (why !== null && setting !== null) throw fault(setting, why, error);
    throw fault(name, `${file} holds a key that cannot be read`, error);
  }
}

/**
 * Validates options that only a complete TLS context can check, such as the cipher list.
 * @throws CertificateError
 */
export function checkContext(name: string, options: SecureContextOptions): void {
  try {
    createSecureContext(options);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const text =
      code === 'ERR_SSL_NO_CIPHER_MATCH' ? 'the list contains no supported cipher' : message;
    throw fault(name, text, error);
  }
}

/** Returns a warning if a certificate is not valid now or expires soon, otherwise null. */
export function validity(name: string, file: string, pem: Buffer, now: Date): string | null {
  const all = certificatesOf(name, file, pem);
  const [from, to] = [(all[0] as X509Certificate).validFromDate, firstToExpire(all).validToDate];
  if (from > now)
    return `${name}: the certificate in ${file} is not valid before ${from.toISOString()}`;
  if (to < now)
    return `${name}: the certificate in ${file} has been expired since ${to.toISOString()}`;
  const soon = to.getTime() - now.getTime() < EXPIRY_WARNING_MS;
  return soon ? `${name}: the certificate in ${file} expires on ${to.toISOString()}` : null;
}

export const signs = (issuer: X509Certificate, one: X509Certificate): boolean =>
  one.issuer === issuer.subject && one.verify(issuer.publicKey);

const lastFirst = (a: X509Certificate, b: X509Certificate): number =>
  b.validToDate.getTime() - a.validToDate.getTime();

/**
 * The certificate that ends the validity of a file's first one, which may be one of its CAs. If the file has several
 * certificates of one CA, clients can use the one that lasts longest.
 */
function firstToExpire(all: readonly X509Certificate[]): X509Certificate {
  const [candidates, chain] = [all.toSorted(lastFirst), new Set(all.slice(0, 1))];
  // The loop also visits the issuers that it adds, and a Set ends a cycle of cross-signed CAs.
  for (const one of chain) chain.add(candidates.find((issuer) => signs(issuer, one)) ?? one);
  return [...chain].reduce((a, b) => (b.validToDate < a.validToDate ? b : a));
}

type Dates = Readonly<Record<'notBefore' | 'notAfter', string>>;

/**
 * The certificates that Tenure issues are valid from long ago, so that clients accept one that was issued by a clock that
 * was ahead. Their validity begins one lifetime before this date, which lets the health checks tell the lifetime.
 */
const LIFETIME_ORIGIN_MS = Date.UTC(2019, 0, 1);
/** How long before its issue a certificate with a later start became valid. */
const BACKDATE_MS = 300_000;

export const validFromMs = (lifetimeMs: number): number => LIFETIME_ORIGIN_MS - lifetimeMs;

/** The time from the issue of one of Tenure's certificates to its expiry. */
export function lifetimeMs({ notBefore, notAfter }: Dates): number {
  const from = Date.parse(notBefore);
  return from < LIFETIME_ORIGIN_MS
    ? LIFETIME_ORIGIN_MS - from
    : Date.parse(notAfter) - from - BACKDATE_MS;
}

function datesOf({ validFromDate, validToDate }: X509Certificate): Dates {
  return { notBefore: validFromDate.toISOString(), notAfter: validToDate.toISOString() };
}

/**
 * Returns the dates of a file's first certificate, or those of its CA if that expires earlier; `authority` then names
 * the CA. For a CA bundle, which may keep retired certificates, it uses the last to expire.
 * @throws CertificateError
 */
export function certificateDates(
  setting: string,
  pem: Buffer,
  kind: 'own' | 'authority',
): Dates & { readonly setting: string; readonly authority?: string } {
  const all = certificatesOf(setting, 'the file', pem);
  if (kind === 'authority')
    return { setting, ...datesOf(all.toSorted(lastFirst)[0] as X509Certificate) };
  const limiting = firstToExpire(all);
  const authority = limiting.subject.replaceAll('\n', ', ');
  return { setting, ...datesOf(limiting), ...(limiting !== all[0] && { authority }) };
}

/** The dates of the certificate that the other side presented. Null without TLS. */
export function peerDates(socket: unknown): Dates | null {
  const raw = socket instanceof TLSSocket ? socket.getPeerCertificate()?.raw : undefined;
  return raw === undefined ? null : datesOf(new X509Certificate(raw));
}
