/** Gets a certificate for this machine. A database machine issues its own, and a witness asks one. */
import { readFile } from 'node:fs/promises';
import type { Layout } from '../layout.ts';
import { askDatabaseMachine, firstKnown, RENEW } from '../protocol.ts';
import type { Machine } from '../settings.ts';
import { issue } from './certificates.ts';

/** @param files has the signing request and, on a database machine, the CA */
export async function obtainCertificate(machine: Machine, files: Layout): Promise<string> {
  const { layout, peers, ports, witness, cluster } = machine;
  const request = await readFile(files.request, 'utf8');
  if (!witness) return await issue(files, { ...machine, request }, cluster.certificate_seconds);
  const ca = await readFile(layout.caCert, 'utf8');
  const body = { request, certificate: await readFile(layout.cert, 'utf8') };
  const answer = await firstKnown(
    peers.map((host) => askDatabaseMachine({ host, port: ports.machine }, ca, RENEW, body)),
  );
  if (!answer.known) throw new Error(answer.why);
  return answer.value.certificate;
}
