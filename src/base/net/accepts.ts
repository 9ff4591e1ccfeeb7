/** Tells a slow server from a machine that is gone: the kernel accepts connections for a process that gets no processor time. */
import { connect } from 'node:net';
import { urlToHttpOptions } from 'node:url';
import { messageOf } from '../errors.ts';
import { lookup } from './dns.ts';

const CONNECT_MS = 500;

/** Whether a request to `url` failed by a timeout, although its port accepts a connection now. Never rejects. */
export async function wasOnlySlow(url: URL, error: unknown): Promise<boolean> {
  if (!messageOf(error).startsWith('no answer in')) return false;
  const host = urlToHttpOptions(url).hostname ?? '';
  const port = Number(url.port || (url.protocol === 'https:' ? 443 : 80));
  const socket = connect({ host, port, lookup, timeout: CONNECT_MS });
  return await new Promise<boolean>((resolve) => {
    socket.on('connect', () => resolve(true));
    socket.on('error', () => resolve(false));
    // This process may be the slow one, and not have seen the result yet.
    socket.on('timeout', () => setImmediate(() => resolve(false)));
  }).finally(() => socket.destroy());
}
