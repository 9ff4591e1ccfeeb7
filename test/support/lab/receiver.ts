/** A webhook receiver, by default on loopback. */
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type RequestListener } from 'node:http';
import { createServer as createTlsServer, type ServerOptions } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import type { Outgoing } from '../../../src/notify/message.ts';

export interface Receiver {
  readonly url: string;
  readonly requests: { readonly line: string; readonly headers: IncomingHttpHeaders }[];
  /** Also those that it did not accept. `arrivedAt` is by performance.now(). */
  readonly messages: (Outgoing & { readonly text: string; readonly arrivedAt: number })[];
  answer: number | 'never';
  body: string;
  close(): void;
}

export async function startReceiver(tls?: ServerOptions, host = '127.0.0.1'): Promise<Receiver> {
  const listener: RequestListener = async (request, response) => {
    const body = await text(request).catch(() => '');
    receiver.requests.push({ line: `${request.method} ${request.url}`, headers: request.headers });
    if (body !== '') receiver.messages.push({ ...JSON.parse(body), arrivedAt: performance.now() });
    if (receiver.answer !== 'never') response.writeHead(receiver.answer).end(receiver.body);
  };
  const server = tls ? createTlsServer(tls, listener) : createServer(listener);
  await once(server.listen(0, host), 'listening');
  const receiver: Receiver = {
    url: `${tls ? 'https' : 'http'}://${host}:${(server.address() as AddressInfo).port}`,
    requests: [],
    messages: [],
    answer: 200,
    body: '',
    close: () => server.close().closeAllConnections(),
  };
  return receiver;
}
