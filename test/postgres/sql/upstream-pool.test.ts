/** Pooled connections to a frozen server. */
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { Upstreams } from '../../../src/postgres/sql/upstream-pool.ts';

const READY = Buffer.from('Z\0\0\0\x05I', 'latin1');
const WELCOME = Buffer.concat([Buffer.from('R\0\0\0\x08\0\0\0\0', 'latin1'), READY]);
const DONE = Buffer.concat([Buffer.from('C\0\0\0\x06X\0', 'latin1'), READY]);

it('a query on a pooled connection keeps to its timeout', async () => {
  const sockets: Socket[] = [];
  let silent = false;
  const server = createServer((socket) => {
    sockets.push(socket);
    socket.on('error', () => undefined);
    socket.on('data', (data) => {
      if (!silent) socket.write(data.toString('latin1', 0, 1) === 'Q' ? DONE : WELCOME);
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const user = { username: 'u', sslmode: 'disable' } as const;
  const upstreams = new Upstreams({
    clock: new RealClock(),
    replication: user,
    superuser: user,
    database: 'postgres',
  });
  onTestFinished(() => {
    upstreams.close();
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const { port } = server.address() as AddressInfo;
  const upstream = { name: 'n1', host: '127.0.0.1', port };
  await upstreams.createSlot(upstream, 'n2', 5000);
  silent = true;
  await expect(upstreams.createSlot(upstream, 'n2', 50)).rejects.toThrow('no answer in');
  // The query is not retried on a new connection, which would double the wait.
  expect(sockets).toHaveLength(1);
});
