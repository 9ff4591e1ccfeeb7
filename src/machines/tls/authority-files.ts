/** ca.crt, and the directory tls/next. The first certificate in ca.crt is always that of ca.key. */

import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import {
  makePrivateFolder,
  readIfThere,
  syncFolder,
  temporaryFolder,
  writeAtomically,
} from '../../base/files.ts';
import type { Layout } from '../layout.ts';
import { deleteNextKeys } from '../rotation/local-state.ts';
import { type Authority, trustedBy } from '../rotation/record.ts';
import type { Machine } from '../settings.ts';
import { createAuthority, fingerprintOf } from './certificates.ts';

const FILES = ['caCert', 'caKey', 'cert', 'key', 'request'] as const;

/** The layout with the keys and certificates in another directory. */
export function nextLayout(layout: Layout, folder = layout.nextTls): Layout {
  const moved = FILES.map((file) => [file, join(folder, basename(layout[file]))]);
  return { ...layout, ...Object.fromEntries(moved) };
}

export function certificatesIn(text: string): string[] {
  const found = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return found.map((one) => `${one}\n`);
}

export function isSame(one: string, other: string): boolean {
  return fingerprintOf(one) === fingerprintOf(other);
}

export function isIssuedBy(certificate: string, authority: string): boolean {
  return new X509Certificate(certificate).verify(new X509Certificate(authority).publicKey);
}

/**
 * The rotation that made this cluster's CA of that distinguished name, as Node.js or openssl prints it.
 * @returns 0 for the CA of `init`, and null for any other CA
 */
export function generationIn(name: string, scope: string): number | null {
  const [, organization, id = 0] =
    /^O ?= ?([\w-]+)(?:\n|, )CN ?= ?Tenure CA(?: (\d+))?$/.exec(name) ?? [];
  return organization === scope ? Number(id) : null;
}

export function generationOf(certificate: string, scope: string): number | null {
  return generationIn(new X509Certificate(certificate).issuer, scope);
}

/** The text of ca.crt in this phase. It keeps the CAs that the operator has added. */
export function withTrust(text: string, authority: Authority, scope: string): string {
  const [signer = '', ...others] = certificatesIn(text);
  const wanted = trustedBy(authority).filter((one) => !isSame(one, signer));
  const kept = others.filter(
    (one) => generationOf(one, scope) === null || wanted.some((other) => isSame(one, other)),
  );
  // A restored etcd must not bring back a CA that this machine has retired.
  const added = isSame(signer, authority.certificate)
    ? []
    : wanted.filter((one) => !kept.some((other) => isSame(one, other)));
  return [signer, ...kept, ...added].join('');
}

/** Discards what an abandoned rotation left in tls/next. */
export async function storeNextAuthority(
  layout: Layout,
  certificate: string,
  key?: string,
): Promise<void> {
  const next = nextLayout(layout);
  if ((await readIfThere(next.caCert)) !== certificate) {
    await deleteNextKeys(layout);
    await makePrivateFolder(layout.nextTls);
    await syncFolder(layout.tls);
    await writeAtomically(next.caCert, certificate, 0o644);
  }
  if (key !== undefined) await writeAtomically(next.caKey, key, 0o600);
}

/** The layout whose CA has this fingerprint, the present or the next. */
export async function layoutSigningAs(layout: Layout, fingerprint: string): Promise<Layout> {
  for (const one of [layout, nextLayout(layout)]) {
    const certificate = await readIfThere(one.caCert);
    if (certificate !== null && fingerprintOf(certificate) === fingerprint) return one;
  }
  throw new Error("this machine does not have the new CA's key yet");
}

export async function readAuthorityKey(
  layout: Layout,
  { certificate }: Authority,
): Promise<string> {
  return await readFile((await layoutSigningAs(layout, fingerprintOf(certificate))).caKey, 'utf8');
}

export async function newAuthority(
  { layout, scope }: Pick<Machine, 'layout' | 'scope'>,
  id: number,
): Promise<{ certificate: string; key: string }> {
  await using folder = await temporaryFolder('signing-', layout.lib);
  const made = nextLayout(layout, folder.path);
  await createAuthority(made, scope, `Tenure CA ${id}`);
  return {
    certificate: await readFile(made.caCert, 'utf8'),
    key: await readFile(made.caKey, 'utf8'),
  };
}
