/** The three results of a ping: answered, not answered and unknown. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { ping } from '../../../src/postgres/probe/ping.ts';

const clock = new RealClock();
const LONG_MS = 20_000;
const servers: Server[] = [];
const sockets: Socket[] = [];
afterEach(() => {
  for (const socket of sockets.splice(0)) socket.destroy();
  for (const server of servers.splice(0)) server.close();
});

async function listening(at: string | number, greet: (socket: Socket) => void): Promise<number> {
  const server = createServer((socket) => {
    sockets.push(socket);
    socket.on('error', () => undefined);
    greet(socket);
  });
  servers.push(server);
  if (typeof at === 'number') server.listen(at, '127.0.0.1');
  else server.listen(at);
  await once(server, 'listening');
  return typeof at === 'number' ? (server.address() as AddressInfo).port : 0;
}

const local = (port: number, timeoutMs = LONG_MS) =>
  ping({ host: '127.0.0.1', port }, clock, timeoutMs);

it('is answered by a server that says whether it encrypts', async () => {
  let asked = '';
  const port = await listening(0, (socket) =>
    socket.once('data', (request) => {
      asked = request.toString('hex');
      socket.write('N');
    }),
  );
  expect(await local(port)).toBe('answered');
  expect(asked).toBe('0000000804d21630');
});

it('is answered through the socket folder', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'tenure-ping.'));
  try {
    await listening(join(folder, '.s.PGSQL.5432'), (socket) => socket.write('S'));
    expect(await ping({ host: folder, port: 5432 }, clock, LONG_MS)).toBe('answered');
    // The socket was removed from /tmp, but the server still serves TCP clients.
    expect(await ping({ host: folder, port: 5433 }, clock, LONG_MS)).toBe('unknown');
  } finally {
    await rm(folder, { recursive: true });
  }
});

it('is not answered by a server whose kernel takes the connection and that says nothing', async () => {
  const port = await listening(0, () => undefined);
  expect(await local(port, 50)).toBe('silent');
});

it('is not answered when nothing listens', async () => {
  const port = await listening(0, () => undefined);
  await new Promise((closed) => servers.pop()?.close(closed));
  expect(await local(port)).toBe('silent');
});

it('is unknown if the connection closes without a reply, or a name would need resolving', async () => {
  const port = await listening(0, (socket) => socket.end());
  expect(await local(port)).toBe('unknown');
  expect(await ping({ host: 'localhost', port }, clock, LONG_MS)).toBe('unknown');
});
