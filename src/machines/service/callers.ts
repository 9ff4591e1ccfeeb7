/** Checks the client certificate of a request to tenure-machine. */

import type { TLSSocket } from 'node:tls';
import type { Snapshot } from '../cluster.ts';
import { Refusal } from '../registry.ts';
import { requestsOf } from '../sites/record.ts';
import { DATABASE_UNIT, isKeyOfAny } from '../tls/certificates.ts';

const REQUIRED = {
  machine: "a certificate of the cluster's CA",
  /** Works without etcd, as a recovery must. */
  database: 'the certificate of a database machine',
  /** For answers that hold secrets. A removed machine still has a valid certificate, so the registry must have the key. */
  registered: 'the key of a database machine of the cluster',
  /** Its certificate is of a CA that this port does not trust. The handshake has proved that it holds the key. */
  otherSite: 'the key of a database machine of the other site',
} as const;

export type Caller = 'anyone' | keyof typeof REQUIRED;

/** @throws Refusal */
export async function requireCaller(
  caller: Caller,
  socket: TLSSocket,
  read: () => Promise<Snapshot>,
): Promise<void> {
  if (caller === 'anyone') return;
  const hasKey = (requests: readonly string[]): boolean =>
    isKeyOfAny(socket.getPeerX509Certificate(), requests);
  const checks = {
    machine: () => true,
    database: () => socket.getPeerCertificate().subject.OU === DATABASE_UNIT,
    registered: async () =>
      hasKey((await read()).registry.machines.flatMap((one) => (one.witness ? [] : one.request))),
    otherSite: async () => {
      const { site } = (await read()).registry;
      return hasKey(site ? requestsOf(site.other) : []);
    },
  };
  if (!(socket.authorized || caller === 'otherSite') || !(await checks[caller]()))
    throw new Refusal(`this request needs ${REQUIRED[caller]}`);
}
