/** Checks that the postmaster accepts connections, which an already open session cannot show. */

import { createConnection, isIP } from 'node:net';
import type { Clock } from '../../base/clock.ts';
import type { Address } from '../../base/net/accepts.ts';

/** A GSSENCRequest: length 8, code 80877104. It is answered before authentication, and is not logged. */
const ENCRYPTION_REQUEST = Buffer.from([0, 0, 0, 8, 4, 210, 22, 48]);

/** The postmaster sends this first byte of an error if it cannot start a process for the connection. */
const ERROR = 'E'.charCodeAt(0);

/** `unknown`: not asked, or failed for a reason that says nothing about the server. */
export type PingResult = 'answered' | 'cannot-fork' | 'silent' | 'unknown';

/** Between two calls of `accepted`, ms. */
const CHECK_MS = 100;

/**
 * Never rejects.
 * @param accepted whether the postmaster has taken the connection. That counts as an answer: the new
 * backend may spend seconds on a reverse lookup before it reads anything.
 */
export function ping(
  { host, port }: Address,
  clock: Clock,
  timeoutMs: number,
  accepted: () => boolean = () => false,
): Promise<PingResult> {
  const socketFolder = host.startsWith('/');
  // A slow DNS lookup would be mistaken for an unresponsive server.
  if (!socketFolder && isIP(host) === 0) return Promise.resolve('unknown');
  return new Promise((resolve) => {
    const where = socketFolder ? { path: `${host}/.s.PGSQL.${port}` } : { host, port };
    const socket = createConnection(where, () => socket.write(ENCRYPTION_REQUEST));
    const end = (result: PingResult): void => {
      cancel();
      socket.destroy();
      resolve(result);
    };
    const deadline = clock.now() + timeoutMs;
    const check = (): void => {
      if (accepted()) end('answered');
      else if (clock.now() >= deadline) end('silent');
      else cancel = clock.after(CHECK_MS, check);
    };
    let cancel = clock.after(Math.min(CHECK_MS, timeoutMs), check);
    socket.on('data', (reply: Buffer) => end(reply[0] === ERROR ? 'cannot-fork' : 'answered'));
    socket.on('error', (error: NodeJS.ErrnoException) =>
      end(error.code === 'ECONNREFUSED' ? 'silent' : 'unknown'),
    );
    // Something accepted the connection and closed it, so the server is not known to be unresponsive.
    socket.on('end', () => end('unknown'));
  });
}
