/** Finds out who reaches a port of a machine that is not set up yet. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { listenAddress } from '../../../machines/layout.ts';
import type { Machine } from '../../../machines/settings.ts';

export const CONNECT_MS = 3000;

/** Listens while `work` runs. Null: the port is in use, which another check reports. */
export async function whileListening<T>(
  machine: Machine,
  port: number,
  work: (received: ReadonlyMap<string, Buffer>) => Promise<T>,
): Promise<T | null> {
  const received = new Map<string, Buffer>();
  const server = createServer((socket) => {
    socket.on('error', () => undefined).setTimeout(CONNECT_MS, () => socket.destroy());
    socket.once('data', (data: Buffer) => {
      received.set(socket.remoteAddress ?? '', data);
      socket.destroy();
    });
  });
  const listening = once(server.listen(port, listenAddress(machine)), 'listening');
  if ((await listening.catch(() => null)) === null) return null;
  return await work(received).finally(() => server.close());
}
