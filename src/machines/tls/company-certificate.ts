/**
 * A certificate of the operator's own CA, which PostgreSQL and PgBouncer present in place of Tenure's. It is stored among
 * the cluster's secrets, so it also reaches a machine that is off or joins later, and a second site.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { duplexPair } from 'node:stream';
import { connect, createSecureContext, getCACertificates, TLSSocket } from 'node:tls';
import { messageOf } from '../../base/errors.ts';
import { certificateDates, signs } from '../../base/net/certificates.ts';
import { type Secrets, secretValue } from '../secrets/secrets.ts';
import { certificatesIn } from './authority-files.ts';

/** The certificate, its chain up to the root, and its key. */
export const CERTIFICATE_SECRET = 'tenure-server-certificate';
/** The roots that the machines trust. A change of the CA stores the new root here before any server uses it. */
export const ROOTS_SECRET = 'tenure-server-roots';
export const COMPANY_SECRETS: readonly string[] = [CERTIFICATE_SECRET, ROOTS_SECRET];

const MAX_CHAIN = 10;

export interface CompanyCertificate {
  /** The value of {@link CERTIFICATE_SECRET}. */
  readonly pem: string;
  readonly leaf: X509Certificate;
  readonly root: X509Certificate;
}

/** The text of the operator's files, in PEM. */
export interface CertificateFiles {
  readonly chain: string;
  readonly key: string;
  /** Further certificates in which to look for the issuers. The system's CAs are searched too. */
  readonly authorities: string;
}

export function storedCertificate(secrets: Secrets): CompanyCertificate | null {
  const pem = secretValue(secrets, CERTIFICATE_SECRET) ?? '';
  const chain = parsed(pem);
  const [leaf, root] = [chain[0], chain.at(-1)];
  return leaf && root ? { pem, leaf, root } : null;
}

/** The secrets' values while only this certificate is in use. */
export function secretsFor(certificate: CompanyCertificate | null): Map<string, string | null> {
  return new Map([
    [CERTIFICATE_SECRET, certificate?.pem ?? null],
    [ROOTS_SECRET, certificate?.root.toString() ?? null],
  ]);
}

export const oneLine = (name: string | undefined): string => (name ?? '').replaceAll('\n', ', ');

/** The day on which the certificate or one of its CAs expires. */
export function expiryOf({ pem }: CompanyCertificate): string {
  const { notAfter, authority } = certificateDates('', Buffer.from(pem), 'own');
  return `${notAfter.slice(0, 10)}${authority === undefined ? '' : `, with its CA "${authority}"`}`;
}

/** The DNS names and addresses for which a certificate is valid. */
export function namesIn({ subjectAltName, subject }: X509Certificate): string[] {
  const names = subjectAltName?.match(/(?<=(?:^|, )(?:DNS|IP Address):)[\w.:*-]+/g);
  return [...new Set(names ?? subject?.match(/(?<=^CN=)[\w.*-]+$/gm) ?? [])];
}

/** @throws Error a client could not verify a server with these files; the message says why */
export async function companyCertificate(files: CertificateFiles): Promise<CompanyCertificate> {
  const key = privateKey(files.key);
  const given = parsed(files.chain);
  if (given.length === 0) throw new Error('the file holds no certificate in PEM');
  const leaf = given.find((one) => one.checkPrivateKey(key));
  if (leaf === undefined) throw new Error('the key does not match the certificate');
  const system = getCACertificates('system').join('\n');
  const issuers = issuersOf(leaf, [...given, ...parsed(files.authorities), ...parsed(system)]);
  const root = issuers.at(-1) ?? leaf;
  // A cross-signed certificate in the given chain may be what some clients rely on.
  const others = given.filter((one) => one.ca && !one.raw.equals(root.raw));
  const chain = new Set([leaf, ...issuers.slice(0, -1), ...others, root].map(String));
  const pem = [...chain, key.export({ type: 'pkcs8', format: 'pem' })].join('');
  await tryHandshake(pem, root);
  requireSignatureHash(issuers[0] ?? leaf);
  return { pem, leaf, root };
}

function parsed(text: string): X509Certificate[] {
  try {
    return certificatesIn(text).map((one) => new X509Certificate(one));
  } catch (cause) {
    throw new Error('a certificate is damaged', { cause });
  }
}

function privateKey(text: string): KeyObject {
  if (/ENCRYPTED/.test(text))
    throw new Error('the key is encrypted; decrypt it with openssl pkey -in FILE -out NEW');
  try {
    return createPrivateKey(text);
  } catch (cause) {
    throw new Error('the key is not a private key in PEM', { cause });
  }
}

/** Ends with a self-signed certificate, because libpq trusts no other. Empty if `leaf` is one. */
function issuersOf(leaf: X509Certificate, known: readonly X509Certificate[]): X509Certificate[] {
  const issuers: X509Certificate[] = [];
  for (let last = leaf; !signs(last, last);) {
    const candidates = known
      .filter((one) => signs(one, last))
      .sort((a, b) => b.validToDate.getTime() - a.validToDate.getTime());
    const next = candidates.find((one) => signs(one, one)) ?? candidates[0];
    if (next === undefined || issuers.length === MAX_CHAIN)
      throw new Error(
        `the certificate of the CA "${oneLine(last.issuer)}" is missing; append it to the certificate's file`,
      );
    issuers.push(next);
    last = next;
  }
  return issuers;
}

/** SCRAM binds a login to the server's certificate with the hash function of its signature, and EdDSA names none. */
function requireSignatureHash({ publicKey, subject }: X509Certificate): void {
  const type = publicKey.asymmetricKeyType;
  if (type === 'ed25519' || type === 'ed448')
    throw new Error(
      `"${oneLine(subject)}" has signed it with an ${type.replace('e', 'E')} key, and libpq cannot use such a signature for the channel binding of SCRAM, so psql and the standbys could not log in; get a certificate from a CA with an RSA or ECDSA key`,
    );
}

/** Leaves the dates, the purposes and the key sizes of the whole chain to OpenSSL, as the real clients do. */
async function tryHandshake(pem: string, root: X509Certificate): Promise<void> {
  const [near, far] = duplexPair();
  try {
    const secureContext = createSecureContext({ cert: pem, key: pem });
    const server = new TLSSocket(far, { isServer: true, secureContext });
    const client = connect({
      socket: near,
      ca: String(root),
      checkServerIdentity: () => undefined,
    });
    server.on('error', (error) => client.destroy(error));
    await once(
      client.on('error', () => undefined),
      'secureConnect',
    );
  } catch (cause) {
    throw new Error(`clients would reject the certificate: ${messageOf(cause)}`, { cause });
  } finally {
    near.destroy();
    far.destroy();
  }
}
