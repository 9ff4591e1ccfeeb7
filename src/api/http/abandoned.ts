/**
 * Skips the TLS handshake for clients that have left. A daemon that was short of processor time has many of them in its
 * listen queue. Their handshakes would delay the next health checks until those time out too, and keep the queue full.
 */
import type { Server, Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';

/** Node.js accepts in one turn of the event loop, reads the ClientHello in the next, and sees the end in the third. */
const TURNS = 3;

/** Call it before adding any other connection listener. */
export function dropAbandoned(server: Server): void {
  const listeners = server.listeners('connection') as ((socket: Socket) => void)[];
  // The test delays a connection, so it runs only from a failed handshake until a client is found waiting.
  let testing = false;
  server.on('tlsClientError', () => {
    testing = true;
  });
  server.removeAllListeners('connection').on('connection', async (socket: Socket) => {
    if (testing && !(await staysOpen(socket))) return;
    testing = false;
    for (const listener of listeners) listener.call(server, socket);
  });
}

/** Closes the socket if the client has left. Otherwise the received bytes remain to be read. */
async function staysOpen(socket: Socket): Promise<boolean> {
  const chunks: Buffer[] = [];
  // The pause bounds the memory. A ClientHello that has waited in the queue comes in one chunk.
  const keep = (chunk: Buffer): void => {
    if (chunks.push(chunk) > 1) socket.pause();
  };
  const drop = (): void => void socket.destroy();
  socket.on('data', keep).on('end', drop).on('error', drop);
  for (let turn = 0; turn < TURNS; turn++) await setImmediate();
  if (socket.destroyed) return false;
  socket.pause().off('data', keep).off('end', drop).unshift(Buffer.concat(chunks));
  return true;
}
