/** The cluster's CA and the machines' certificates, made by the openssl program. */

import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { isIPv4 } from 'node:net';
import { join } from 'node:path';
import { exists, temporaryFolder, writeAtomically } from '../../base/files.ts';
import { validFromMs } from '../../base/net/certificates.ts';
import type { Layout } from '../layout.ts';
import { clusterClock } from '../system/cluster-clock.ts';
import { output } from '../system/programs.ts';

export const CA_SECONDS = 30 * 365 * 86_400;
/** The organizational unit of the machines that hold the CA's key. Only they are sent a join token. */
export const DATABASE_UNIT = 'database';

/** `lib` takes the temporary files. */
type AuthorityFiles = Pick<Layout, 'caCert' | 'caKey' | 'lib'>;

export interface Subject {
  readonly name: string;
  readonly address: string;
  readonly witness: boolean;
  /** The machine's certificate signing request, in PEM. Only its public key is used. */
  readonly request: string;
}

export function fingerprintOf(certificate: string | Buffer): string {
  return new X509Certificate(certificate).fingerprint256.replaceAll(':', '').toLowerCase();
}

/** Whether the certificate is for the key of one of these signing requests. */
export function isKeyOfAny(
  certificate: X509Certificate | undefined,
  requests: readonly string[],
): boolean {
  const key = certificate?.publicKey.export({ type: 'spki', format: 'der' });
  const holds = (request: string): boolean =>
    key !== undefined && Buffer.from(request.replace(/-----.*-----/g, ''), 'base64').includes(key);
  return requests.some(holds);
}

/**
 * A certificate is renewed halfway through its life, which leaves the other half for retries. One that is not valid
 * yet is renewed at once.
 */
export function isRenewalDue(certificate: string, lifetimeSeconds: number, now: Date): boolean {
  const { validFromDate, validToDate } = new X509Certificate(certificate);
  const leftMs = validToDate.getTime() - now.getTime();
  return validFromDate > now || leftMs < (lifetimeSeconds * 1000) / 2;
}

/** The witness to which this CA issued `certificate` for the key of `request`, whatever its dates. Null: there is none. */
export async function witnessOf(
  layout: Layout,
  certificate: string,
  request: string,
  addresses: readonly string[],
): Promise<Subject | null> {
  const former = new X509Certificate(certificate);
  const authority = new X509Certificate(await readFile(layout.caCert));
  const name = /^OU=witness\nCN=(.+)$/.exec(former.subject)?.[1];
  const address = addresses.find((one) => former.checkIP(one));
  if (!former.verify(authority.publicKey) || name === undefined || address === undefined)
    return null;
  const subject = { name, address, witness: true, request };
  // Node.js cannot parse a request, but it can parse a certificate that is made from it.
  const { publicKey } = new X509Certificate(await issue(layout, subject, 1));
  return publicKey.equals(former.publicKey) ? subject : null;
}

export async function createKey(path: string): Promise<void> {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  await writeAtomically(path, String(privateKey.export({ type: 'pkcs8', format: 'pem' })), 0o600);
}

export function requestFor(key: string): Promise<string> {
  return output('openssl', 'req', '-new', '-key', key, '-subj', '/CN=tenure');
}

/**
 * Returns this machine's signing request, and first creates it and the key if necessary. Renewals keep the key, so
 * that replacing one file is enough and no program can read a certificate with the wrong key.
 */
export async function ensureRequest({
  key,
  request,
}: Pick<Layout, 'key' | 'request'>): Promise<string> {
  if (!(await exists(key))) await createKey(key);
  if (!(await exists(request))) await writeAtomically(request, await requestFor(key), 0o600);
  return await readFile(request, 'utf8');
}

export async function createAuthority(
  layout: AuthorityFiles,
  scope: string,
  name = 'Tenure CA',
): Promise<void> {
  await createKey(layout.caKey);
  const certificate = await sign(layout, {
    request: await requestFor(layout.caKey),
    subject: `/O=${scope}/CN=${name}`,
    seconds: CA_SECONDS,
    issuer: ['-selfsign'],
    extensions: [
      'basicConstraints = critical, CA:TRUE, pathlen:0',
      'keyUsage = critical, keyCertSign, cRLSign',
    ],
  });
  await writeAtomically(layout.caCert, certificate, 0o644);
}

/** Identifies one machine in etcd, the REST API and tenure-machine, as a server and as a client. */
export function issue(
  layout: AuthorityFiles,
  { name, address, witness, request }: Subject,
  seconds: number,
  otherNames: readonly string[] = [],
): Promise<string> {
  const names = [
    `IP:${address}`,
    'IP:127.0.0.1',
    `DNS:${name}`,
    'DNS:localhost',
    ...otherNames.map((other) => `DNS:${other}`),
    // Before version 15, libpq looks for an IP address among the DNS names.
    ...(isIPv4(address) ? [`DNS:${address}`] : []),
  ];
  return sign(layout, {
    request,
    subject: `/OU=${witness ? 'witness' : DATABASE_UNIT}/CN=${name}`,
    seconds,
    issuer: ['-cert', layout.caCert],
    extensions: [
      'basicConstraints = critical, CA:FALSE',
      'keyUsage = critical, digitalSignature',
      'extendedKeyUsage = serverAuth, clientAuth',
      'authorityKeyIdentifier = keyid',
      `subjectAltName = ${names.join(', ')}`,
    ],
  });
}

interface Signing {
  readonly request: string;
  readonly subject: string;
  readonly seconds: number;
  readonly issuer: readonly string[];
  readonly extensions: readonly string[];
}

/** Uses `openssl ca` with a throwaway database, because `openssl x509` counts in whole days before version 3.4. */
export async function sign(layout: AuthorityFiles, signing: Signing): Promise<string> {
  await using folder = await temporaryFolder('signing-', layout.lib);
  const file = (name: string): string => join(folder.path, name);
  const config = `[ca]
default_ca = tenure
[tenure]
database = ${file('index')}
new_certs_dir = ${folder.path}
rand_serial = yes
default_md = sha256
policy = policy
x509_extensions = extensions
[policy]
organizationName = optional
organizationalUnitName = optional
commonName = supplied
[extensions]
subjectKeyIdentifier = hash
${signing.extensions.join('\n')}
`;
  const now = clusterClock.wall().getTime();
  const lifetimeMs = signing.seconds * 1000;
  const time = (ms: number): string => new Date(ms).toISOString().replace(/[-:T]|\.\d+/g, '');
  await writeFile(file('index'), '');
  await writeFile(file('config'), config);
  await writeFile(file('request'), signing.request);
  return await output(
    'openssl',
    ...['ca', '-batch', '-notext', '-config', file('config'), '-in', file('request')],
    ...['-keyfile', layout.caKey, ...signing.issuer, '-subj', signing.subject],
    ...['-startdate', time(validFromMs(lifetimeMs)), '-enddate', time(now + lifetimeMs)],
  );
}
