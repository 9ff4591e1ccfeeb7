import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { LeaderProbe } from '../../src/peers/leader-probe.ts';
import { HttpPeers } from '../../src/peers/peers.ts';

const PATIENT_MS = 20_000;

async function probed(server: Server, scheme = 'http') {
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket.on('error', () => undefined)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const onClosed = vi.fn();
  const target = { apiUrl: `${scheme}://127.0.0.1:${port}/patroni`, host: '127.0.0.1', port };
  const probe = new HttpPeers().probe(target, onClosed);
  const kill = (): void => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  onTestFinished(() => {
    probe.close();
    kill();
  });
  return { probe, sockets, onClosed, kill };
}

const both = (probe: LeaderProbe, ms: number) =>
  Promise.all([probe.daemon(ms), probe.postgres(ms)]);

it('keeps one connection to the daemon, reports its end, and is then refused', async () => {
  const { probe, sockets, onClosed, kill } = await probed(
    createServer((socket) => socket.on('data', () => socket.write('N'))),
  );
  for (let round = 0; round < 3; round += 1)
    expect(await probe.daemon(PATIENT_MS)).toBe('answered');
  expect(sockets).toHaveLength(1);
  expect(await probe.postgres(PATIENT_MS)).toBe('answered');
  kill();
  await expect.poll(() => onClosed.mock.calls.length, { timeout: PATIENT_MS }).toBe(1);
  expect(await both(probe, PATIENT_MS)).toEqual(['refused', 'refused']);
});

it.each<[string, (socket: Socket) => void]>([
  ['the kernel accepts for a frozen process', () => undefined],
  ['a proxy accepts and closes', (socket) => socket.destroy()],
])('finds silence where %s', async (_name, serve) => {
  const { probe } = await probed(createServer(serve));
  expect(await both(probe, 100)).toEqual(['silent', 'silent']);
});

it('takes a failed TLS handshake for a sign of life', async () => {
  const { probe } = await probed(createTlsServer(), 'https');
  expect(await probe.daemon(PATIENT_MS)).toBe('answered');
});

it('finds a machine by a port that accepts connections, although nothing answers there', async () => {
  const server = createServer((socket) => socket.on('error', () => undefined));
  const { kill } = await probed(server);
  const { port } = server.address() as AddressInfo;
  const target = { apiUrl: `https://127.0.0.1:${port}/patroni`, host: '127.0.0.1', port };
  expect(await new HttpPeers().accepts(target, PATIENT_MS)).toBe(true);
  kill();
  expect(await new HttpPeers().accepts(target, PATIENT_MS)).toBe(false);
});
