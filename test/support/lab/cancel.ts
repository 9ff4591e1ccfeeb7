import { createConnection } from 'node:net';
import type pg from 'pg';

const CANCEL_REQUEST = 80_877_102;
const GIVE_UP_MS = 30_000;

/** Sends what a driver sends when a statement exceeds its timeout. Resolves once the request is sent, or has failed. */
export function sendCancelRequest(client: pg.Client): Promise<void> {
  const { processID, secretKey } = client as unknown as { processID: number; secretKey: number };
  const request = Buffer.alloc(16);
  for (const [index, word] of [16, CANCEL_REQUEST, processID, secretKey].entries())
    request.writeInt32BE(word, 4 * index);
  return new Promise((resolve) => {
    const socket = createConnection({ host: client.host, port: client.port, timeout: GIVE_UP_MS });
    socket.on('error', () => undefined).on('timeout', () => socket.destroy());
    socket.on('close', () => resolve()).write(request, () => resolve());
    socket.resume().unref();
  });
}
