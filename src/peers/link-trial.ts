/**
 * Tries the link to another member with what a probe cannot show: many packets, large ones, and PostgreSQL's port. The
 * kernel completes the handshakes, so that their result does not depend on how busy the member is.
 */

import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { succeeds } from '../base/attempt.ts';
import { type Address, addressOf, handshake } from '../base/net/accepts.ts';
import { lookup } from '../base/net/dns.ts';
import { exchange, type PeerTls } from '../base/net/http.ts';
import type { LinkTrial } from '../core/model/takeover.ts';
import { LOSSY_HANDSHAKES, TRIAL_BYTES, TRIAL_HANDSHAKES } from '../core/takeover/links.ts';
import { PADDING_PATH } from '../protocol/probes.ts';
import { type ProbeTarget, type Reach, reachOf } from './leader-probe.ts';

/** Linux repeats a lost packet of a handshake after a second. */
export const HANDSHAKE_MS = 900;
/** Each costs the server a process. */
const POSTGRES_HANDSHAKES = 3;
export const TRANSFER_MS = 2000;

/** See `Peers.tryLink`. */
export async function tryLink(target: ProbeTarget, tls: PeerTls): Promise<LinkTrial> {
  const url = new URL(PADDING_PATH, target.apiUrl);
  const stop = new AbortController();
  const transferring = transfer(url, tls, stop.signal);
  const [isPrompt, daemon, postgres] = await Promise.all([
    closesPromptly(addressOf(url)),
    handshakes(addressOf(url), TRIAL_HANDSHAKES),
    handshakes(target, POSTGRES_HANDSHAKES),
  ]);
  const lostHandshakes = daemon.filter(({ reach }) => reach === 'silent').length;
  const times = daemon.flatMap(({ reach, ms }) => (reach === 'answered' ? ms : []));
  if (lostHandshakes >= LOSSY_HANDSHAKES) stop.abort();
  const transferred = await transferring;
  return {
    lostHandshakes,
    handshakeMs: times.sort((a, b) => a - b)[times.length >> 1],
    postgresAccepts: postgres.some(({ reach }) => reach === 'answered' || reach === 'unknown'),
    transfer: isPrompt || (transferred?.bytes ?? 0) >= TRIAL_BYTES ? transferred : null,
  };
}

/**
 * A daemon that lacks processor time still answers on its open connections, but takes seconds to accept a new one. The
 * transfer then brings nothing, exactly as on a link that drops large packets. This connection tells the two apart. It is
 * queued just behind that of the transfer, carries no data, and ends as soon as the daemon has accepted it.
 */
function closesPromptly(address: Address): Promise<boolean> {
  const socket = connect({ ...address, lookup, signal: AbortSignal.timeout(HANDSHAKE_MS) });
  return succeeds(once(socket.end().resume(), 'end'));
}

interface Handshake {
  readonly reach: Reach;
  readonly ms: number;
}

function handshakes(address: Address, count: number): Promise<Handshake[]> {
  const attempt = async (): Promise<Handshake> => {
    const startedAt = performance.now();
    const reach = await handshake(address, HANDSHAKE_MS).then((): Reach => 'answered', reachOf);
    return { reach, ms: performance.now() - startedAt };
  };
  return Promise.all(Array.from({ length: count }, attempt));
}

async function transfer(url: URL, tls: PeerTls, stop: AbortSignal): Promise<LinkTrial['transfer']> {
  const startedAt = performance.now();
  const timeout = AbortSignal.timeout(TRANSFER_MS);
  let bytes = 0;
  const count = async (response: IncomingMessage): Promise<void> => {
    for await (const chunk of response as AsyncIterable<Buffer>) bytes += chunk.length;
  };
  // Nothing secret is sent, and no content is read.
  const request = {
    url,
    tls: { ...tls, insecure: true },
    signal: AbortSignal.any([stop, timeout]),
  };
  await exchange(request, 2 * TRANSFER_MS, count).catch(() => undefined);
  // An error or a short answer, as from Patroni or a daemon without this path, says nothing about the link.
  const isMeasured = bytes >= TRIAL_BYTES || timeout.aborted;
  return isMeasured ? { bytes, ms: performance.now() - startedAt } : null;
}
