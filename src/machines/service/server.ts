/** The HTTPS port of the machine service. */

import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { createServer, type Server } from 'node:https';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { bodyOf } from '../../base/net/http.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import type { Layout } from '../layout.ts';
import { readTls } from '../protocol.ts';
import { Refusal } from '../registry.ts';
import type { Machine } from '../settings.ts';
import { isOwnAddress } from '../system/network.ts';
import { requireCaller } from './callers.ts';
import { type Backend, ROUTES } from './routes.ts';

const MAX_CONNECTIONS = 64;
const MAX_BODY_BYTES = 16_384;
const CLIENT_MS = 5000;
/** Longer than the pause between two rounds of a daemon's health checks. */
const KEEP_ALIVE_MS = 40_000;
/** The requests whose connection stays open. */
const REPEATED: readonly unknown[] = ['/services', '/routes'];

/** The chain includes the CA's certificate, which a joining machine compares with its token. */
export async function secureContext(layout: Layout): Promise<SecureContextOptions> {
  const { ca, cert, key } = await readTls(layout);
  return { ca, cert: `${cert}${ca}`, key };
}

export async function listen(
  { address, layout, ports }: Machine,
  backend: Backend,
): Promise<Server> {
  const options = {
    ...(await secureContext(layout)),
    // A joining machine has no certificate yet, so each route states what it needs.
    requestCert: true,
    rejectUnauthorized: false,
    handshakeTimeout: CLIENT_MS,
    headersTimeout: CLIENT_MS,
    requestTimeout: CLIENT_MS,
    keepAliveTimeout: KEEP_ALIVE_MS,
    connectionsCheckingInterval: CLIENT_MS,
  };
  const server = createServer(options, (request, response) => {
    const isRepeated = REPEATED.includes(request.url) && (request.socket as TLSSocket).authorized;
    // The other machines compare their clocks with this one.
    response.setHeader('date', clock.wall().toUTCString());
    if (!isRepeated) response.setHeader('connection', 'close');
    answer(backend, request).then(
      (body) => response.end(JSON.stringify(body)),
      (error: unknown) => {
        const refused = error instanceof Refusal;
        const from = `${request.socket.remoteAddress}: ${messageOf(error)}`;
        backend.log(`${refused ? 'refused' : 'could not answer'} a request from ${from}`);
        response.writeHead(refused ? 403 : 503).end(messageOf(error));
      },
    );
  });
  server.maxConnections = MAX_CONNECTIONS;
  // A machine that has got a new address must still be reachable for tenurectl recover.
  const host = (await isOwnAddress(address)) ? address : undefined;
  await once(server.listen(ports.machine, host), 'listening');
  return server;
}

async function answer(backend: Backend, request: IncomingMessage): Promise<unknown> {
  const { url = '', headers, socket } = request;
  const route = ROUTES.get(url);
  if (route === undefined) throw new Refusal('there is no such request');
  await requireCaller(route.caller, socket as TLSSocket, () => backend.rounds().cluster.read());
  const isSmall = Number(headers['content-length']) <= MAX_BODY_BYTES;
  return await route.answer(backend, isSmall ? parseJson(await bodyOf(request)) : undefined);
}
