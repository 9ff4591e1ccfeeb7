/** Many requests at once leave time for the lease. Turns of the event loop are counted, not milliseconds. */
import { once } from 'node:events';
import { connect, Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { RequestQueue } from '../../../src/api/http/request-queue.ts';
import { opened, serve } from '../serving.ts';
import { primary } from '../snapshots.ts';

const from = (address: string): Socket =>
  Object.defineProperty(new Socket(), 'remoteAddress', { value: address });

test.each([
  ['for metrics', 'HEAD /metrics HTTP/1.1'],
  ['to be refused', 'PUT /nothing HTTP/1.1'],
  ['for health, too long to be plain', `HEAD /primary?x=N&y=${'y'.repeat(2000)} HTTP/1.1`],
])('other work has its turn between requests that have come together: %s', async (_what, head) => {
  const api = await serve(primary());
  const sockets = Array.from({ length: 30 }, () => connect(api.port, '127.0.0.1'));
  opened.push(...sockets.map((socket) => ({ close: () => socket.destroy() })));
  const askAll = (request: string) =>
    Promise.all(
      sockets.map((socket, index) => {
        socket.write(`${request.replace('=N', `=${index}`)}\r\n\r\n`);
        return once(socket, 'data');
      }),
    );
  // Connections are accepted one at a time anyway.
  await askAll('HEAD /primary HTTP/1.1');
  const served: string[] = [];
  api.snapshot = () => {
    served.push('request');
    setImmediate(() => served.push('other'));
    return primary();
  };
  await askAll(head);
  expect(served.filter((what) => what === 'request')).toHaveLength(sockets.length);
  expect(served.join()).not.toContain('request,request,request');
});

test("a standby's probe does not wait behind other requests from its address", async () => {
  const api = await serve(primary());
  const sockets = Array.from({ length: 30 }, () => connect(api.port, '127.0.0.1'));
  opened.push(...sockets.map((socket) => ({ close: () => socket.destroy() })));
  const answered: string[] = [];
  const ask = async (socket: Socket, path: string): Promise<void> => {
    socket.write(`OPTIONS ${path} HTTP/1.1\r\n\r\n`);
    await once(socket, 'data');
    answered.push(path);
  };
  await Promise.all(sockets.map((socket) => ask(socket, '/primary')));
  const probe = '/health?standby=n2';
  await Promise.all(sockets.map((socket, at) => ask(socket, at < 29 ? '/metrics' : probe)));
  expect(answered.slice(sockets.length).indexOf(probe)).toBeLessThan(5);
});

test('the first is served at once, and then one of each address in turn', async () => {
  const queue = new RequestQueue();
  const served: string[] = [];
  for (const name of ['a1', 'a2', 'a3', 'a4', 'b1', 'b2'])
    queue.take(from(name.startsWith('a') ? '10.0.0.1' : '10.0.0.2'), () => served.push(name));
  expect(served).toEqual(['a1']);
  await vi.waitFor(() => expect(served).toEqual(['a1', 'a2', 'b1', 'a3', 'b2', 'a4']), 10_000);
});

test('nothing is kept for a caller who has gone, or has been served', async () => {
  const queue = new RequestQueue();
  const served: string[] = [];
  const [gone, patient] = [from('10.0.0.1'), from('10.0.0.1')];
  queue.take(from('10.0.0.1'), () => served.push('first'));
  queue.take(gone, () => served.push('gone'));
  queue.take(patient, () => served.push('patient'));
  gone.emit('close');
  await nextTurn();
  expect(served).toEqual(['first', 'patient']);
  expect(patient.listenerCount('close')).toBe(0);
});
