/** Tells a slow server from a machine that is gone: the kernel accepts connections for a process that gets no processor time. */

import { connect } from 'node:net';
import { succeeds } from '../attempt.ts';
import { messageOf } from '../errors.ts';
import { lookup } from './dns.ts';

const CONNECT_MS = 500;

export interface Address {
  readonly host: string;
  readonly port: number;
}

export function addressOf({ protocol, hostname, port }: URL): Address {
  const host = hostname.replace(/^\[|\]$/g, '');
  return { host, port: Number(port || (protocol === 'https:' ? 443 : 80)) };
}

/** Opens a TCP connection and closes it. @throws Error it was not accepted in time */
export async function handshake({ host, port }: Address, timeoutMs: number): Promise<void> {
  const socket = connect({ host, port, lookup, timeout: timeoutMs });
  await new Promise<void>((resolve, reject) => {
    const timedOut = Object.assign(new Error('no connection in time'), { code: 'ETIMEDOUT' });
    socket.on('connect', resolve).on('error', reject);
    // This process may be the slow one, and not have seen the result yet.
    socket.on('timeout', () => setImmediate(() => reject(timedOut)));
  }).finally(() => socket.destroy());
}

export function isReachable(host: string, port: number, timeoutMs = 3000): Promise<boolean> {
  return succeeds(handshake({ host, port }, timeoutMs));
}

/** Whether a request to `url` failed by a timeout, although its port accepts a connection now. Never rejects. */
export async function wasOnlySlow(url: URL, error: unknown): Promise<boolean> {
  if (!messageOf(error).startsWith('no answer in')) return false;
  const { host, port } = addressOf(url);
  return await isReachable(host, port, CONNECT_MS);
}
