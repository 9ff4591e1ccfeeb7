/**
 * Asks a server whether it supports TLS. If it does not, the same connection is used, as libpq does for `sslmode`
 * prefer. pg would reconnect, and each connection costs the server a process.
 */
import { createConnection, type Socket } from 'node:net';
import { lookup } from '../../base/net/dns.ts';

/** An SSLRequest: length 8, code 80877103. */
export const TLS_REQUEST = Buffer.from([0, 0, 0, 8, 4, 210, 22, 47]);

/**
 * Has no timeout; the caller destroys the socket to cancel.
 * @param opened receives the socket at once
 * @returns a connected socket for pg's `stream` option; null if the server gave any reply but "no TLS"
 * @throws Error the connection failed, or ended without a reply
 */
export function connectedWithoutTls(
  { host, port }: { readonly host: string; readonly port: number },
  opened: (socket: Socket) => void,
): Promise<Socket | null> {
  return new Promise((resolve, reject) => {
    const socket = createConnection({ host, port, lookup }, () => socket.write(TLS_REQUEST));
    opened(socket);
    // This listener stays, because pg adds its own only when it connects.
    socket.on('error', reject);
    socket.once('close', () => reject(new Error('Connection terminated unexpectedly')));
    socket.once('data', (answer) => {
      if (answer.toString('latin1') === 'N') return resolve(connected(socket));
      socket.destroy();
      resolve(null);
    });
  });
}

/** pg always calls connect() on its stream and waits for the event, so this simulates both. */
function connected(socket: Socket): Socket {
  socket.connect = () => {
    queueMicrotask(() => socket.emit('connect'));
    return socket;
  };
  return socket;
}
