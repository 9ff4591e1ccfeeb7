import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type LeaderProbe, UNUSED_PORT } from '../../src/peers/leader-probe.ts';
import { HttpPeers } from '../../src/peers/peers.ts';
import { plainAccess } from './plain-access.ts';

const PATIENT_MS = 20_000;

async function probed(server: Server, scheme = 'http', host = '127.0.0.1') {
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket.on('error', () => undefined)));
  await once(server.listen(0, host), 'listening');
  const { port } = server.address() as AddressInfo;
  const onClosed = vi.fn();
  const target = { apiUrl: `${scheme}://${host}:${port}/patroni`, host, port };
  const onReport = vi.fn();
  const probe = new HttpPeers(plainAccess).probe(target, onClosed, onReport);
  const kill = (): void => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  onTestFinished(() => {
    probe.close();
    kill();
  });
  return { probe, sockets, onClosed, onReport, kill };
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

/** How many of the two unanswered probes find a running machine. */
async function acceptances(probe: LeaderProbe): Promise<number> {
  const onAccepted = vi.fn();
  const reaches = [probe.daemon(2000, onAccepted), probe.postgres(2000, onAccepted)];
  expect(await Promise.all(reaches)).toEqual(['silent', 'silent']);
  return onAccepted.mock.calls.length;
}

it.each(['http', 'https'])('finds the machine of a frozen process running (%s)', async (scheme) => {
  const { probe } = await probed(createServer(), scheme);
  expect(await acceptances(probe)).toBe(2);
});

it('opens no further connections to a starved daemon while the port of PostgreSQL accepts them', async () => {
  const { probe, sockets, kill } = await probed(createServer());
  const round = (ms: number) => Promise.all([probe.postgres(ms), probe.daemon(ms)]);
  await round(1500);
  await round(1000);
  expect(sockets).toHaveLength(3);
  kill();
  await round(PATIENT_MS);
  expect(await round(PATIENT_MS)).toEqual(['refused', 'refused']);
});

it('reads the report of a daemon that answers late, and asks again on the same connection', async () => {
  const { probe, sockets, onReport } = await probed(createServer());
  const answer = async (headers: string) => {
    await expect.poll(() => sockets[0]?.read(), { timeout: PATIENT_MS }).toBeTruthy();
    sockets[0]?.write(`HTTP/1.1 200 OK\r\n${headers}\r\n`);
  };
  await Promise.all([probe.daemon(PATIENT_MS), answer('')]);
  expect(await probe.daemon(50)).toBe('silent');
  await answer('tenure-cpu-wait-ratio: 90\r\n');
  await expect.poll(() => onReport.mock.lastCall?.[0].cpuWaitRatio).toBe(90);
  await Promise.all([probe.daemon(PATIENT_MS), answer('')]);
  expect(sockets).toHaveLength(1);
});

it('is not misled by the proxy of a published port, which accepts and closes', async () => {
  const { probe } = await probed(createServer((socket) => socket.destroy()));
  expect(await acceptances(probe)).toBe(0);
});

it('is not misled by a service mesh, which accepts connections to every port', async () => {
  const host = `127.1.${(process.pid >> 8) & 255}.${process.pid & 255}`;
  const mesh = createServer((socket) => socket.destroy()).listen(UNUSED_PORT, host);
  onTestFinished(() => void mesh.close());
  await once(mesh, 'listening');
  const { probe } = await probed(createServer(), 'http', host);
  expect(await acceptances(probe)).toBe(0);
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
  expect(await new HttpPeers(plainAccess).accepts(target, PATIENT_MS)).toBe(true);
  kill();
  expect(await new HttpPeers(plainAccess).accepts(target, PATIENT_MS)).toBe(false);
});
