/** Counts the connections that a client opens, because each one is costly on a busy etcd. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import {
  createServer as createCallServer,
  createSecureServer,
  type ServerHttp2Stream,
} from 'node:http2';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { Endpoint, NO_NAMES } from '../../../src/store/etcd/endpoint.ts';
import { Authority } from '../../support/lab/certificates.ts';

const UNIMPLEMENTED = { ':status': 200, 'content-type': 'application/grpc', 'grpc-status': '12' };

async function listen(server: Server): Promise<number> {
  await new Promise<void>((resolve) => {
    server.listen(0, '127.0.0.1', resolve);
  });
  return (server.address() as AddressInfo).port;
}

test('keys, leases and the watch share one TLS connection', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-connections.'));
  const authority = new Authority(folder);
  const { certfile, keyfile } = authority.issue('etcd');
  const ca = readFileSync(authority.file);
  const asked: string[] = [];
  let connections = 0;
  const server = createSecureServer(
    { cert: readFileSync(certfile), key: readFileSync(keyfile), allowHTTP1: true },
    // The probe; calls are streams.
    (request, response) => {
      if (request.httpVersionMajor === 1) response.end('{}');
    },
  );
  server.on('session', () => {
    connections += 1;
  });
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    asked.push(String(headers[':path']).replace(/.*\//, ''));
    stream.respond(UNIMPLEMENTED, { endStream: true });
  });
  const port = await listen(server);
  const tls = { ca, names: NO_NAMES };
  const endpoint = new Endpoint(`https://127.0.0.1:${port}`, tls, null, new RealClock());
  try {
    const client = await endpoint.client(5000);
    await expect(client.leaseClient.leaseTimeToLive({ ID: '1' })).rejects.toThrow();
    const watch = await client.watchClient.watch();
    await new Promise((resolve) => watch.on('error', resolve));
    expect(asked).toEqual(['Range', 'LeaseTimeToLive', 'Watch']);
    expect(connections).toBe(1);
  } finally {
    endpoint.close();
    server.close();
    rmSync(folder, { recursive: true });
  }
});

/** A fake etcd that accepts every login and implements nothing else. */
async function withLogins(use: (endpoint: Endpoint, sockets: readonly Way[]) => Promise<void>) {
  const calls = createCallServer();
  calls.on('stream', (stream: ServerHttp2Stream, headers) => {
    if (headers[':path'] !== '/etcdserverpb.Auth/Authenticate') {
      stream.respond(UNIMPLEMENTED, { endStream: true });
      return;
    }
    stream.respond(
      { ':status': 200, 'content-type': 'application/grpc' },
      { waitForTrailers: true },
    );
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    // One message of three bytes: field 2, the token, is `t`.
    stream.end(Buffer.from([0, 0, 0, 0, 3, 0x12, 1, 0x74]));
  });
  const probes = createHttpServer((_request, response) => response.end('{}'));
  const ports = [await listen(calls), await listen(probes)] as const;
  const ways: Way[] = [];
  const door = createServer((socket) => {
    const way: Way = { socket, die: () => undefined };
    ways.push(way);
    socket.on('error', () => undefined);
    socket.once('data', (first) => {
      const inner = connect(ports[first.toString('latin1').startsWith('PRI') ? 0 : 1], '127.0.0.1');
      inner.on('error', () => undefined);
      inner.write(first);
      socket.pipe(inner).pipe(socket);
      way.die = () => {
        socket.unpipe(inner);
        inner.unpipe(socket);
      };
    });
  });
  const url = `http://127.0.0.1:${await listen(door)}`;
  const endpoint = new Endpoint(url, {}, { username: 'u', password: 'p' }, new RealClock());
  try {
    await use(endpoint, ways);
  } finally {
    endpoint.close();
    for (const { socket } of ways) socket.destroy();
    for (const server of [door, calls, probes]) server.close();
  }
}

interface Way {
  readonly socket: Socket;
  /** Silently drops all further traffic. */
  die: () => void;
}

test('a new client does not log in over a connection that is dead', async () => {
  await withLogins(async (endpoint, ways) => {
    const client = await endpoint.client(5000);
    for (const { die } of ways) die();
    endpoint.suspectNow(client, 'no answer');
    expect(await endpoint.client(5000)).not.toBe(client);
  });
});

test('a discarded client leaves no connection open, including that of its login', async () => {
  await withLogins(async (endpoint, ways) => {
    for (let time = 0; time < 5; time += 1)
      endpoint.suspectNow(await endpoint.client(5000), 'no answer');
    await vi.waitFor(() => expect(ways.filter(({ socket }) => !socket.destroyed)).toEqual([]));
  });
});

test('etcd is reached directly, whatever proxy the environment names for web pages', async () => {
  for (const name of ['http_proxy', 'https_proxy', 'grpc_proxy'])
    vi.stubEnv(name, 'http://127.0.0.1:1');
  vi.stubEnv('no_proxy', '');
  try {
    await withLogins(async (endpoint) => {
      await expect(endpoint.client(5000)).resolves.toBeDefined();
    });
  } finally {
    vi.unstubAllEnvs();
  }
});
