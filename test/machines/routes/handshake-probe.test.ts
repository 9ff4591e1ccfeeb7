import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { losesHandshake } from '../../../src/machines/routes/handshake-probe.ts';

/** A TLS server that never gets the first connection, which carries the handshake. */
function behindLoss(): Server {
  const tls = createTlsServer({});
  let connections = 0;
  return createServer({ pauseOnConnect: true }, (socket) => {
    if (++connections > 1) tls.emit('connection', socket);
  });
}

it.each<[string, () => Server, boolean]>([
  ['whose handshake is lost', behindLoss, true],
  ['that answers the handshake', () => createTlsServer({}), false],
  ['that hangs', () => createServer({ pauseOnConnect: true }), false],
])('judges the path to a server %s', async (_name, create, isLost) => {
  const server = create().listen(0, '127.0.0.1');
  server.on('connection', (socket: Socket) => onTestFinished(() => void socket.destroy()));
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const limits = { largeMs: 300, smallMs: 500 };
  expect(await losesHandshake({ host: '127.0.0.1', port }, limits)).toBe(isLost);
});
