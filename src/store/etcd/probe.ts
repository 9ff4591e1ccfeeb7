/** Checks that an etcd endpoint responds, without gRPC and without a login. */

import { connect } from 'node:http2';
import { connect as connectTcp, isIP, type Socket } from 'node:net';
import { finished } from 'node:stream/promises';
import { connect as connectTls, type SecureContextOptions } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { lookup } from '../../base/net/dns.ts';
import { sendRequest } from '../../base/net/http.ts';

type Certificates = Pick<SecureContextOptions, 'ca' | 'cert' | 'key'>;

/** How a port that serves only gRPC (etcd's `--listen-client-http-urls`) rejects HTTP/1. */
const NO_HTTP1 = /^(?:HPE_|ECONNRESET|EPIPE)|no.application.protocol/i;

/** @returns the IP address that answered @throws Error why the endpoint cannot be used */
export async function probe(url: string, tls: Certificates, signal: AbortSignal): Promise<string> {
  try {
    return await askVersion(url, tls, signal);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const address = NO_HTTP1.test(`${code} ${message}`) && (await askHttp2(url, tls, signal));
    if (address) return address;
    throw error;
  }
}

function checkStatus(status = 0): void {
  if (status === 404)
    throw new Error(
      "status 404: this is not an etcd member; grpc-proxy is not supported, so list the members' client URLs in etcd3.hosts",
    );
  if (status !== 200) throw new Error(`status ${status}`);
}

/** Uses `/version`, because `/health` needs a quorum and fails under a NOSPACE alarm. */
function askVersion(url: string, tls: Certificates, signal: AbortSignal): Promise<string> {
  const options = { ...urlToHttpOptions(new URL(`${url}/version`)), lookup, signal, ...tls };
  return sendRequest({ options }, async (response) => {
    const { remoteAddress } = response.socket;
    await finished(response.resume());
    checkStatus(response.statusCode);
    if (remoteAddress === undefined) throw new Error('the connection was reset');
    return remoteAddress;
  });
}

/** The server's SETTINGS frame is the answer: the kernel accepts connections for a frozen process too. */
async function askHttp2(
  url: string,
  tls: Certificates,
  signal: AbortSignal,
): Promise<string | null> {
  if (signal.aborted) return null;
  const socket = openSocket(new URL(url), tls);
  const session = connect(url, { createConnection: () => socket });
  const answered = await new Promise<boolean>((resolve) => {
    session.on('remoteSettings', () => resolve(true));
    session.on('error', () => resolve(false));
    session.on('close', () => resolve(false));
    signal.addEventListener('abort', () => resolve(false), { once: true });
  });
  const address = answered ? (socket.remoteAddress ?? null) : null;
  session.destroy();
  // The session only half-closes it, and a silent peer would keep it open.
  socket.destroy();
  return address;
}

function openSocket({ protocol, hostname, port }: URL, tls: Certificates): Socket {
  const host = hostname.replace(/^\[|\]$/g, '');
  if (protocol === 'http:') return connectTcp({ host, port: Number(port || 80), lookup });
  const name = isIP(host) === 0 && { servername: host };
  return connectTls({
    host,
    port: Number(port || 443),
    lookup,
    ALPNProtocols: ['h2'],
    ...name,
    ...tls,
  });
}
