/** A real etcd as it is also deployed: beside a learner, on a gRPC-only port, far away, with slow requests or logins. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import {
  connect as connectHttp2,
  createServer as createHttp2Server,
  createSecureServer,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { EtcdKeyValueStore, type EtcdOptions } from '../../../src/store/etcd/etcd.ts';
import { Authority } from '../../support/lab/certificates.ts';
import { Etcd } from '../../support/lab/etcd.ts';
import { Lab, waitFor } from '../../support/lab/index.ts';

vi.setConfig({ testTimeout: 60_000 });

type Handler = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;

const CALL = { timeoutMs: 10_000 };
const ignore = (): void => undefined;
let lab: Lab;
let etcd: Etcd;
let authority: Authority;

beforeAll(async () => {
  lab = Lab.open();
  etcd = await Etcd.start(lab);
  authority = new Authority(lab.path('tls'));
  await etcd.put('/known/key', 'value');
}, 60_000);
afterAll(() => lab.close());

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

function open(urls: readonly string[], more: Partial<EtcdOptions> = {}): EtcdKeyValueStore {
  const tls = { ca: readFileSync(authority.file) };
  const store = new EtcdKeyValueStore({ urls, tls, ...more }, new RealClock());
  onTestFinished(() => store.close());
  return store;
}

async function read(store: EtcdKeyValueStore, call = CALL): Promise<string | undefined> {
  return (await store.range('/known/', call)).kvs[0]?.value;
}

async function write(store: EtcdKeyValueStore): Promise<boolean> {
  return (await store.transact([], [{ put: '/written', value: '1' }], [], CALL)).succeeded;
}

/** A TCP link with a delay in each direction; its first bytes choose the port. */
function link(portFor: (first: Buffer) => number, delayMs = 0): Promise<number> {
  const pass = (from: Socket, to: Socket): void => {
    from.on('data', (bytes) => setTimeout(() => to.write(bytes), delayMs));
    from.on('close', () => setTimeout(() => to.end(), delayMs));
  };
  const server = createServer((outer) => {
    outer.on('error', ignore).once('data', (first: Buffer) => {
      const inner = connect(portFor(first), '127.0.0.1').on('error', ignore);
      setTimeout(() => inner.write(first), delayMs);
      pass(outer, inner);
      pass(inner, outer);
    });
  });
  return listen(server);
}

/** Passes gRPC calls on to etcd, those of `method` after a delay. */
function forward(method = '', delayMs = 0): Handler {
  const session = connectHttp2(etcd.member(0).url).on('error', ignore);
  onTestFinished(() => session.destroy());
  return (stream, headers) => {
    stream.on('error', ignore);
    const pass = (): void => {
      if (stream.destroyed || session.destroyed) return;
      const request = session.request({ ...headers, ':scheme': 'http' }).on('error', ignore);
      let trailers = {};
      request.on('trailers', (received) => {
        trailers = received;
      });
      stream.on('wantTrailers', () => stream.sendTrailers(trailers));
      stream.pipe(request).on('response', (response) => {
        if (stream.destroyed || stream.closed) return;
        const endStream = 'grpc-status' in response;
        stream.respond(response, { endStream, waitForTrailers: !endStream });
        if (!endStream) request.pipe(stream);
      });
    };
    setTimeout(pass, headers[':path']?.endsWith(`/${method}`) ? delayMs : 0);
  };
}

/** Serves gRPC and `/version` on one port, as etcd does by default. */
async function member(handler: Handler, status = 200): Promise<string> {
  const grpc = await listen(createHttp2Server().on('stream', handler));
  const http = await listen(createHttpServer((_, response) => response.writeHead(status).end()));
  return `http://127.0.0.1:${await link((first) => (first.includes('PRI *') ? grpc : http))}`;
}

function certificate(...names: string[]): { cert: Buffer; key: Buffer } {
  const { certfile, keyfile } = authority.issue('etcd', { names });
  return { cert: readFileSync(certfile), key: readFileSync(keyfile) };
}

it.each(['rpc not supported for learner', 'not capable'])(
  'a write goes to the next member after FAILED_PRECONDITION "%s" of etcd 3.6',
  async (text) => {
    const refusal = {
      'content-type': 'application/grpc',
      'grpc-status': '9',
      'grpc-message': `etcdserver: ${text}`,
    };
    const learner = await member((stream) => stream.respond(refusal, { endStream: true }));
    expect(await write(open([learner, ...etcd.urls]))).toBe(true);
  },
);

it.each(['http', 'https'])(
  'a client port that serves only gRPC is used over %s',
  async (scheme) => {
    const server: Server =
      scheme === 'http' ? createHttp2Server() : createSecureServer(certificate('127.0.0.1'));
    server.on('stream', forward()).on('unknownProtocol', (socket: Socket) => socket.destroy());
    expect(await read(open([`${scheme}://127.0.0.1:${await listen(server)}`]))).toBe('value');
  },
);

it('a grpc-proxy is refused by name', async () => {
  const store = open([await member(forward(), 404)]);
  await expect(read(store, { timeoutMs: 2000 })).rejects.toThrow('grpc-proxy is not supported');
});

/** The probe always gets a valid certificate; gRPC gets one for `names`. */
async function secureMember(names: string[], sent: Set<unknown>): Promise<number> {
  const valid = { ...certificate('127.0.0.1', 'localhost'), allowHTTP1: true };
  const http = await listen(createSecureServer(valid, (_, response) => response.end()));
  const server = createSecureServer(certificate(...names)).on('stream', forward());
  server.on('secureConnection', (socket: TLSSocket) => sent.add(socket.servername));
  const grpc = await listen(server);
  return link((hello) => (hello.includes('\x00\x03\x02h2') ? grpc : http));
}

it.each([
  ['127.0.0.1', false],
  ['localhost', 'localhost'],
])('the TLS server name for %s is %s', async (host, name) => {
  const sent = new Set();
  expect(await read(open([`https://${host}:${await secureMember([host], sent)}`]))).toBe('value');
  expect([...sent]).toEqual([name]);
});

it('the certificate is verified against the IP address', async () => {
  const port = await secureMember(['localhost', '127.0.0.2'], new Set());
  const reading = read(open([`https://127.0.0.1:${port}`]), { timeoutMs: 3000 });
  await expect(reading).rejects.toThrow("127.0.0.1 is not in the cert's list");
});

it('an etcd with round trips of 600 ms is read, written and watched', async () => {
  const store = open([`http://127.0.0.1:${await link(() => etcd.member(0).clientPort, 300)}`]);
  const heard: string[] = [];
  const watch = store.watch(
    '/written',
    () => heard.push('change'),
    (why) => heard.push(why),
  );
  onTestFinished(() => watch.stop());
  expect(await read(store)).toBe('value');
  await waitFor('the watch', 20_000, () => heard.includes('watch: started'));
  expect(await write(store)).toBe(true);
  await waitFor('the change', 20_000, () => heard.includes('change'));
});

it('reads that always take 1.3 s succeed within one call', async () => {
  const slow = vi.fn(forward('Range', 1300));
  expect(await read(open([await member(slow)]))).toBe('value');
  const reads = slow.mock.calls.filter(([, headers]) => headers[':path']?.endsWith('/Range'));
  expect(reads.length).toBeLessThanOrEqual(3);
});

it('writes that always take 1.3 s succeed from the second on', async () => {
  const store = open([await member(forward('Txn', 1300))]);
  await write(store).catch(ignore);
  expect(await write(store)).toBe(true);
});

it('a login that takes 3 s is made once', async () => {
  await etcd.demandUsers('secret');
  onTestFinished(async () => void (await etcd.etcdctl(['auth', 'disable'])));
  const slow = vi.fn(forward('Authenticate', 3000));
  const store = open([await member(slow)], { username: 'root', password: 'secret' });
  expect(await read(store)).toBe('value');
  const paths = slow.mock.calls.map(([, headers]) => headers[':path']);
  expect(paths.filter((path) => path?.endsWith('/Authenticate'))).toHaveLength(1);
});
