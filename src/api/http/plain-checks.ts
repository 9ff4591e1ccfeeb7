/**
 * Lets an HTTPS API answer health checks and scrapes in plain HTTP, on the same port. A load balancer or a probe then needs no
 * certificate, costs no handshake, and keeps working while the members turn TLS on one at a time.
 */
import type { Server, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { FastifyInstance } from 'fastify';
import { send } from '../write/dispatch.ts';

/** The first byte of a ClientHello. No HTTP method begins with it. */
const TLS_HANDSHAKE = 0x16;
/** `*` is the route of `/primary`, `/replica` and the other checks of a role. */
const CHECK_ROUTES = ['*', '/patroni', '/liveness', '/readiness', '/metrics'];

/** Call it after the code that wraps the connection listeners, and before adding a listener for all connections. */
export function admitPlainChecks(app: FastifyInstance, firstByteMs: number): void {
  const undecided = new Set<Socket>();
  divertPlainConnections(app.server, undecided, firstByteMs);
  app.addHook('preClose', (done) => {
    for (const socket of undecided) socket.destroy();
    done();
  });
  app.addHook('onRequest', ({ raw, routeOptions }, reply, done) => {
    if (raw.socket instanceof TLSSocket || CHECK_ROUTES.includes(routeOptions.url ?? '')) done();
    else
      send(reply, {
        status: 403,
        body: 'only the health checks and /metrics are served without TLS; use https',
      });
  });
}

/** @param undecided holds the connections that have sent nothing yet */
function divertPlainConnections(server: Server, undecided: Set<Socket>, firstByteMs: number): void {
  const listeners = server.listeners('connection') as ((socket: Socket) => void)[];
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    const drop = (): void => void socket.destroy();
    undecided.add(socket);
    socket.once('close', () => undecided.delete(socket));
    socket.setTimeout(firstByteMs).on('timeout', drop).on('end', drop).on('error', drop);
    socket.once('data', (chunk: Buffer) => {
      undecided.delete(socket);
      socket.setTimeout(0).off('timeout', drop).off('end', drop);
      if (chunk[0] === TLS_HANDSHAKE) {
        socket.pause().unshift(chunk);
        for (const listener of listeners) listener.call(server, socket);
      } else {
        // An HTTPS server starts to parse requests at this event.
        server.emit('secureConnection', socket);
        socket.emit('data', chunk);
      }
    });
  });
}
