import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { faultOfLeader, SOUND_LINK } from '../../src/core/takeover/links.ts';
import { tryLink } from '../../src/peers/link-trial.ts';
import { NO_NAMES } from '../../src/store/etcd/endpoint.ts';

async function faultOf(server: Server) {
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket.on('error', () => undefined)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const { port } = server.address() as AddressInfo;
  const target = { apiUrl: `http://127.0.0.1:${port}/patroni`, host: '127.0.0.1', port };
  return faultOfLeader(await tryLink(target, { insecure: false, names: NO_NAMES }), [SOUND_LINK]);
}

describe('a trial whose transfer brings nothing', () => {
  it('blames the link if the daemon attends to new connections', async () => {
    expect(await faultOf(createHttpServer(() => undefined))).toBe('large-packets');
  });

  it('does not blame the link if only the kernel accepts them', async () => {
    expect(await faultOf(createServer({ pauseOnConnect: true, allowHalfOpen: true }))).toBeNull();
  });
});
