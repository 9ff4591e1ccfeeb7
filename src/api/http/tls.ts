/** TLS for the REST API (C-3.8): the server's certificate, and the verification of clients. */
import type { Server } from 'node:http';
import type { ServerOptions } from 'node:https';
import type { Socket } from 'node:net';
import { TLSSocket, type Server as TlsServer } from 'node:tls';
import type { Refusals } from './limits.ts';

export interface ApiTls {
  /** PEM, with its chain. */
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly passphrase?: string;
  /** The CAs for client certificates. */
  readonly ca?: Buffer;
  readonly ciphers?: string;
  /** `optional`: writes need a client certificate. `required`: every request needs one. */
  readonly verifyClient: 'none' | 'optional' | 'required';
  /** Health checks are also answered without TLS. Read when the API opens. */
  readonly plainChecks?: boolean;
}

const HANDSHAKE_MS = 5_000;

export function secureOptions(tls: ApiTls): ServerOptions {
  return { ...contextOf(tls), ...clientRules(tls), handshakeTimeout: HANDSHAKE_MS };
}

/** Applies to future connections. @throws Error Node.js rejects the certificate */
export function renewSecure(server: Server, tls: ApiTls): void {
  (server as unknown as TlsServer).setSecureContext(contextOf(tls));
  // Node.js reads these for each connection.
  Object.assign(server, clientRules(tls));
}

/**
 * Whether the client presented a valid certificate. `authorized` alone is also true for a resumed session without one.
 */
export function isCertified(socket: Socket): boolean {
  return (
    socket instanceof TLSSocket &&
    socket.authorized &&
    socket.getPeerX509Certificate() !== undefined
  );
}

/** Undefined without a verified client certificate that has one. */
export function commonNameOf(socket: Socket): string | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined;
  return /^CN=(.+)$/m.exec(socket.getPeerX509Certificate()?.subject ?? '')?.[1];
}

/** Logs failed TLS handshakes with their cause. */
export function watchHandshakes(server: Server, refusals: Refusals): void {
  // Reading the address makes Node.js cache it, so that it is still known after the connection has closed.
  server.on('connection', (socket: Socket) => void socket.remoteAddress);
  server.on('tlsClientError', (error: NodeJS.ErrnoException, socket: TLSSocket) => {
    const { authorizationError: bad, _parent: below } = socket as {
      readonly authorizationError?: unknown;
      readonly _parent?: Socket;
    };
    const address = socket.remoteAddress ?? below?.remoteAddress ?? 'an unknown address';
    const refuse = (why: string): void => refusals.add(address, `a connection was refused: ${why}`);
    if (bad) refuse(`its client certificate cannot be accepted (${String(bad)})`);
    else if (error.code?.startsWith('ERR_SSL_')) refuse(reasonOf(error));
    // Otherwise the client only disconnected, as the TCP checks of load balancers do.
  });
}

function contextOf({ cert, key, passphrase, ca, ciphers }: ApiTls): ServerOptions {
  return {
    cert,
    key,
    ...(passphrase === undefined ? {} : { passphrase }),
    ...(ca === undefined ? {} : { ca }),
    ...(ciphers === undefined ? {} : { ciphers }),
  };
}

function clientRules({ verifyClient }: ApiTls): {
  readonly requestCert: boolean;
  readonly rejectUnauthorized: boolean;
} {
  return {
    requestCert: verifyClient !== 'none',
    rejectUnauthorized: verifyClient === 'required',
  };
}

/** OpenSSL's message, or else its error code. */
function reasonOf(error: NodeJS.ErrnoException & { readonly reason?: string }): string {
  return error.reason ?? error.code ?? 'TLS handshake failed';
}
