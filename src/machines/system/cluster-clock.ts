/** The time by which tenure-machine and the commands date certificates and join tokens. */
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import type { TLSSocket } from 'node:tls';
import { AgreedClock } from '../../base/agreed-clock.ts';
import { clock } from '../../base/clock.ts';
import { sendRequest } from '../../base/net/http.ts';
import type { Layout } from '../layout.ts';
import { readMachine } from '../settings.ts';

const ANSWER_MS = 1500;
const CHECK_MS = 60_000;
const REPEAT_MS = 3_600_000;
const CERTIFICATES = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** It has this machine's own time until {@link compareClocks} has run. */
export const clusterClock = new AgreedClock(clock);

/** Reads the other machines' clocks. Never rejects. @returns the addresses of those that have answered */
export async function compareClocks(layout: Layout): Promise<string[]> {
  const machine = await readMachine(layout).catch(() => null);
  if (machine === null) return [];
  clusterClock.keepOnly(machine.peers);
  const answers = await Promise.allSettled(
    machine.peers.map((host) => readClock(layout, host, machine.ports.machine)),
  );
  return machine.peers.filter((_host, index) => answers[index]?.status === 'fulfilled');
}

/** Compares every hour, and sooner while a machine is new or has not answered. Never rejects. */
export async function followClocks(layout: Layout, isFinished: () => boolean): Promise<void> {
  let last = { at: Number.NEGATIVE_INFINITY, answered: [] as string[] };
  for (; !isFinished(); await clock.wait(CHECK_MS)) {
    const { peers = [] } = (await readMachine(layout).catch(() => null)) ?? {};
    const isSettled =
      peers.every((one) => last.answered.includes(one)) &&
      clusterClock.wrongClocks('').length === 0;
    if (!isSettled || clock.now() - last.at >= REPEAT_MS)
      last = { at: clock.now(), answered: await compareClocks(layout) };
  }
}

/** TLS would judge the peer's certificate by the very clock that is in doubt, so only its issuer is verified. */
async function readClock(layout: Layout, host: string, port: number): Promise<void> {
  const authorities = (await readFile(layout.caCert, 'utf8')).match(CERTIFICATES) ?? [];
  const askedAt = clock.now();
  const note = async ({ socket, headers }: IncomingMessage): Promise<void> => {
    const peer = (socket as TLSSocket).getPeerX509Certificate();
    if (!authorities.some((pem) => peer?.verify(new X509Certificate(pem).publicKey)))
      throw new Error(`${host} has no certificate of the cluster's CA`);
    clusterClock.note(host, headers.date, askedAt);
  };
  // Every answer has the time. This request needs neither a certificate nor etcd.
  const request = { protocol: 'https:', method: 'POST', path: '/recoveries' };
  const options = { ...request, host, port, rejectUnauthorized: false };
  await sendRequest({ options, body: '{}', timeoutMs: ANSWER_MS }, note);
}
