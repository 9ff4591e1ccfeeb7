import { createConnection, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type pg from 'pg';

const CANCEL_REQUEST = 80_877_102;
const TLS_REQUEST = Buffer.from('0000000804d2162f', 'hex');
const GIVE_UP_MS = 30_000;

/**
 * Sends what a driver sends when a statement exceeds its timeout. Resolves once the request is sent, or has failed.
 * @param encrypted inside TLS, as libpq 17 does it
 */
export function sendCancelRequest(client: pg.Client, encrypted = false): Promise<void> {
  const { processID, secretKey } = client as unknown as { processID: number; secretKey: number };
  const request = Buffer.alloc(16);
  for (const [index, word] of [16, CANCEL_REQUEST, processID, secretKey].entries())
    request.writeInt32BE(word, 4 * index);
  return new Promise((resolve) => {
    const socket = createConnection({ host: client.host, port: client.port, timeout: GIVE_UP_MS });
    socket.on('error', () => undefined).on('timeout', () => socket.destroy());
    socket.on('close', () => resolve()).unref();
    const sendOn = (stream: Socket): void => {
      stream
        .on('error', () => undefined)
        .resume()
        .write(request, () => resolve());
    };
    if (!encrypted) return sendOn(socket);
    socket.once('data', () => sendOn(connectTls({ socket, rejectUnauthorized: false })));
    socket.write(TLS_REQUEST);
  });
}
