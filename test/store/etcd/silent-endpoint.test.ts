/** A hung etcd accepts connections but never responds. */
import { createServer, type Socket } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { Endpoint } from '../../../src/store/etcd/endpoint.ts';

const sockets = new Set<Socket>();
const server = createServer((socket) => sockets.add(socket));

afterEach(() => {
  for (const socket of sockets) socket.destroy();
  server.close();
});

it('is reported as unresponsive, not as an aborted request', async () => {
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve);
  });
  const address = server.address();
  const port = typeof address === 'object' ? address?.port : 0;
  const endpoint = new Endpoint(`http://127.0.0.1:${port}`, {}, null, new RealClock());
  await expect(endpoint.client(5000)).rejects.toThrow(/version: no answer in \d+ ms per attempt$/);
  endpoint.close();
});
