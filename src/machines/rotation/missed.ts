/** Finds out, without etcd, whether the cluster changed to a new CA while this machine was off. */

import { readFile } from 'node:fs/promises';
import type { Machine } from '../settings.ts';
import { certificatesIn, generationOf } from '../tls/authority-files.ts';
import { unverifiedCertificate } from '../tls/served-certificate.ts';

const HANDSHAKE_MS = 2000;

/** What the other machines' services present. Each has proved to hold the key, but no issuer is verified. */
export async function peerCertificates({ peers, ports }: Machine): Promise<string[]> {
  const asked = peers.map((host) =>
    unverifiedCertificate({ host, port: ports.machine }, HANDSHAKE_MS),
  );
  return (await Promise.all(asked)).flatMap((one) => one?.toString() ?? []);
}

export function rejoinAdvice(name: string): string {
  return `run tenurectl member remove ${name} on another machine, then tenurectl leave on ${name}, and join it again`;
}

/** Explains the lockout if a peer shows a newer CA than this machine knows. The peer is unverified: for messages only. */
export async function whyLockedOut(machine: Machine): Promise<string | null> {
  const { layout, scope, name } = machine;
  const newest = (certificates: readonly string[]): number =>
    Math.max(0, ...certificates.map((one) => generationOf(one, scope) ?? 0));
  const known = certificatesIn(await readFile(layout.caCert, 'utf8'));
  return newest(await peerCertificates(machine)) > newest(known)
    ? `cluster ${scope} replaced its CA without ${name}; ${rejoinAdvice(name)}`
    : null;
}

export class LockedOut extends Error {}

/** Rethrows a failure to use the cluster, with the lockout as its message if there is one. */
export async function explainLockout(machine: Machine, cause: unknown): Promise<never> {
  const why = await whyLockedOut(machine).catch(() => null);
  throw why === null ? cause : new LockedOut(why, { cause });
}
