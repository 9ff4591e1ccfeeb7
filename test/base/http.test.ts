import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { bodyOf, sendRequest } from '../../src/base/net/http.ts';

/** From the kernel's table, in which the timer 02 is that of TCP keepalive. */
function secondsToKeepalive(port: number): number {
  const local = `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const row = new RegExp(`: ${local} \\S+ 01 \\S+ 02:(\\w+)`);
  return Number.parseInt(row.exec(readFileSync('/proc/net/tcp', 'utf8'))?.[1] ?? '', 16) / 100;
}

it('probes a server that takes long to answer, in case its machine loses power', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const options = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const answer = sendRequest({ options, timeoutMs: 1_800_000 }, bodyOf);
  const [{ socket }, response] = await once(server, 'request');
  await expect.poll(() => secondsToKeepalive(socket.remotePort)).toBeLessThanOrEqual(20);
  response.end('done');
  expect(await answer).toBe('done');
});
