/** Health checks on connections that are reused, slow, silent or half closed. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, test } from 'vitest';
import { opened, raw, serve } from '../serving.ts';
import { primary } from '../snapshots.ts';

const CHECK = 'GET /primary HTTP/1.1\r\nHost: a\r\n\r\n';

function open(port: number): Socket {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('utf8');
  opened.push({ close: () => socket.destroy() });
  return socket.on('error', () => undefined);
}

async function ask(socket: Socket, request: string): Promise<string> {
  socket.write(request);
  return String((await once(socket, 'data'))[0]);
}

test('one connection: checks as things stand, then other questions, then checks again', async () => {
  const api = await serve(primary());
  const socket = open(api.port);
  expect(await ask(socket, CHECK)).toMatch(/^HTTP\/1.1 200/);
  api.snapshot = () => primary({ leaderDeadline: null });
  expect(await ask(socket, CHECK)).toMatch(/^HTTP\/1.1 503/);
  expect(await ask(socket, 'GET /cluster HTTP/1.1\r\n\r\n')).toContain('"members"');
  expect(await ask(socket, CHECK)).toMatch(/^HTTP\/1.1 503/);
});

test('a request in two pieces is answered', async () => {
  const { port, url } = await serve(primary());
  const socket = open(port);
  socket.write(CHECK.slice(0, 9));
  await fetch(`${url}/liveness`);
  expect(await ask(socket, CHECK.slice(9))).toMatch(/^HTTP\/1.1 200/);
});

test('a body that looks like a check is not taken for one', async () => {
  const { port, url } = await serve(primary());
  const socket = open(port);
  await ask(socket, `GET /primary HTTP/1.1\r\nContent-Length: ${CHECK.length}\r\n\r\n`);
  const next = ask(socket, CHECK);
  await fetch(`${url}/liveness`);
  socket.write('GET /replica HTTP/1.1\r\n\r\n');
  expect(await next).toMatch(/^HTTP\/1.1 503/);
});

test('whoever asks on and reads nothing is cut off', async () => {
  const { port } = await serve(primary({ name: 'x'.repeat(1_000_000) }));
  const socket = open(port).pause();
  await once(socket, 'connect');
  for (let asked = 0; asked < 200 && !socket.destroyed; asked += 1) {
    socket.write(CHECK);
    await raw(port, 'HEAD / HTTP/1.0\r\n\r\n');
  }
  expect(socket.destroyed).toBe(true);
});

test('silent connections are closed, before a request and after one', async () => {
  const { port } = await serve(primary());
  const [mute, idle] = await Promise.all([raw(port, ''), raw(port, CHECK)]);
  expect([mute.slice(0, 12), idle.slice(0, 12)]).toEqual(['HTTP/1.1 408', 'HTTP/1.1 200']);
}, 60_000);

test('a balancer that keeps asking does not keep the API open', async () => {
  const { port, server } = await serve(primary());
  const socket = open(port);
  socket.on('data', () => socket.write(CHECK));
  await ask(socket, CHECK);
  await server.close();
  await expect.poll(() => socket.destroyed, { timeout: 10_000 }).toBe(true);
});

test('a client that closes its side after the question gets an answer that takes a moment', async () => {
  const closed = Promise.withResolvers<void>();
  const watch = (message: unknown): void => {
    (message as { socket: Socket }).socket.once('end', closed.resolve);
  };
  subscribe('http.server.request.start', watch);
  opened.push({ close: () => unsubscribe('http.server.request.start', watch) });
  const { port } = await serve(primary(), '127.0.0.1', () => closed.promise);
  const answer = await open(port).end('GET /patroni HTTP/1.1\r\n\r\n').toArray();
  expect(answer.join('')).toMatch(/^HTTP\/1.1 200/);
});
