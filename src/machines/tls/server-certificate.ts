/**
 * tls/server.pem, which PostgreSQL and PgBouncer present. HAProxy passes TLS through, so a client that names one machine
 * gets the certificate of another, which must therefore name them all. machine.crt still identifies the single machine
 * to etcd and its peers. The file holds its own key, so that both are replaced at once. A company's certificate, if
 * the secrets have one, takes the place of the one that is issued here.
 */

import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { orElse } from '../../base/errors.ts';
import { readIfThere, temporaryFolder, writeAtomically, writeIfChanged } from '../../base/files.ts';
import type { Layout } from '../layout.ts';
import { sha256 } from '../registry.ts';
import { readLocalSecrets } from '../secrets/files.ts';
import type { Machine } from '../settings.ts';
import { clusterClock } from '../system/cluster-clock.ts';
import { createKey, isRenewalDue, requestFor, sign } from './certificates.ts';
import { storedCertificate } from './company-certificate.ts';

export type Holder = Pick<Machine, 'layout' | 'name' | 'address'> & {
  readonly cluster: { readonly certificate_seconds: number };
};

const CERTIFICATES = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n/g;

const COMPANY_MARK = '# From tenurectl certificate set\n';

export const holdsCompanyCertificate = (pem: string): boolean => pem.includes(COMPANY_MARK);

/** The names and addresses for which the present file was issued. */
export async function serverNames({ layout }: Holder): Promise<string[]> {
  return ((await readIfThere(layout.serverCert)) ?? '').match(/(?<=^# name )[\w.:*-]+$/gm) ?? [];
}

/** Null: the machine has a certificate of the cluster's CA, or none that this user can read. */
export function presentCompanyCertificate({ serverCert }: Layout): X509Certificate | null {
  const pem = orElse(() => readFileSync(serverCert, 'utf8'), '');
  return holdsCompanyCertificate(pem) ? orElse(() => new X509Certificate(pem), null) : null;
}

/**
 * Issues the certificate unless it is current. It is replaced whenever machine.crt is, and so follows a new CA.
 * @param others the names besides this machine's own; by default, those of the present file
 * @returns whether the file changed
 */
export async function ensureServerCertificate(
  machine: Holder,
  others?: readonly string[],
): Promise<boolean> {
  const { layout, name, address, cluster } = machine;
  const given = others ?? (await serverNames(machine));
  const names = [...new Set([name, address, 'localhost', '127.0.0.1', ...given])].sort();
  const identity = await readFile(layout.cert, 'utf8');
  const heading = [
    '# Written by tenure-machine. This file holds a private key; clients need only ca.crt.\n',
    ...names.map((one) => `# name ${one}\n`),
  ].join('');
  const company = storedCertificate(await readLocalSecrets(layout));
  if (company)
    return await writeIfChanged(layout.serverCert, heading + COMPANY_MARK + company.pem, 0o600);
  const header = `${heading}# machine.crt ${sha256(identity)}\n`;
  const present = await readIfThere(layout.serverCert);
  const isCurrent =
    present?.startsWith(header) &&
    present.endsWith('PRIVATE KEY-----\n') &&
    !isRenewalDue(present, cluster.certificate_seconds, clusterClock.wall());
  if (isCurrent) return false;
  const chain = (identity.match(CERTIFICATES) ?? []).slice(1).join('');
  const { certificate, key } = await issueFor(machine, names);
  await writeAtomically(layout.serverCert, header + certificate + chain + key, 0o600);
  return true;
}

async function issueFor(
  { layout, name, cluster }: Holder,
  names: readonly string[],
): Promise<{ readonly certificate: string; readonly key: string }> {
  // Before version 15, libpq looks for an IP address among the DNS names.
  const alternatives = names.flatMap((one) => [
    ...(isIP(one) === 0 ? [] : [`IP:${one}`]),
    ...(isIP(one) === 6 ? [] : [`DNS:${one}`]),
  ]);
  await using folder = await temporaryFolder('signing-', layout.lib);
  const key = join(folder.path, 'key');
  await createKey(key);
  const certificate = await sign(layout, {
    request: await requestFor(key),
    // With this unit and without clientAuth, it neither receives a join token nor logs in to etcd.
    subject: `/OU=postgresql/CN=${name}`,
    seconds: cluster.certificate_seconds,
    issuer: ['-cert', layout.caCert],
    extensions: [
      'basicConstraints = critical, CA:FALSE',
      'keyUsage = critical, digitalSignature',
      'extendedKeyUsage = serverAuth',
      'authorityKeyIdentifier = keyid',
      `subjectAltName = ${alternatives.join(', ')}`,
    ],
  });
  return { certificate, key: await readFile(key, 'utf8') };
}
