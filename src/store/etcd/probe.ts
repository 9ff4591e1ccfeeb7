/** Checks that an etcd endpoint responds, without gRPC and without a login. */

import { connect } from 'node:http2';
import { connect as connectTcp, isIP, type Socket } from 'node:net';
import { finished } from 'node:stream/promises';
import { connect as connectTls, type SecureContextOptions } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { sharedLookup } from '../../base/net/dns.ts';
import { sendRequest } from '../../base/net/http.ts';

type Certificates = Pick<SecureContextOptions, 'ca' | 'cert' | 'key'>;

/**
 * An aborted probe cannot cancel its DNS lookup. Sharing lookups keeps one unresolvable name from occupying all threads
 * and blocking the lookups for other endpoints.
 */
const lookup = sharedLookup();

/** How a port that serves only gRPC (etcd's `--listen-client-http-urls`) rejects HTTP/1. */
const NO_HTTP1 = /^(?:HPE_|ECONNRESET|EPIPE)|no.application.protocol/i;

/** @throws Error why the endpoint cannot be used */
export async function probe(url: string, tls: Certificates, signal: AbortSignal): Promise<void> {
  let status: number;
  try {
    status = await versionStatus(url, tls, signal);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (NO_HTTP1.test(`${code} ${message}`) && (await speaksHttp2(url, tls, signal))) return;
    throw error;
  }
  if (status === 404)
    throw new Error(
      "status 404: this is not an etcd member; grpc-proxy is not supported, so list the members' client URLs in etcd3.hosts",
    );
  if (status !== 200) throw new Error(`status ${status}`);
}

/** Uses `/version`, because `/health` needs a quorum and fails under a NOSPACE alarm. */
function versionStatus(url: string, tls: Certificates, signal: AbortSignal): Promise<number> {
  const options = { ...urlToHttpOptions(new URL(`${url}/version`)), lookup, signal, ...tls };
  return sendRequest({ options }, async (response) => {
    await finished(response.resume());
    return response.statusCode ?? 0;
  });
}

/** The server's SETTINGS frame is the answer: the kernel accepts connections for a frozen process too. */
async function speaksHttp2(url: string, tls: Certificates, signal: AbortSignal): Promise<boolean> {
  if (signal.aborted) return false;
  const socket = openSocket(new URL(url), tls);
  const session = connect(url, { createConnection: () => socket });
  const answered = await new Promise<boolean>((resolve) => {
    session.on('remoteSettings', () => resolve(true));
    session.on('error', () => resolve(false));
    session.on('close', () => resolve(false));
    signal.addEventListener('abort', () => resolve(false), { once: true });
  });
  session.destroy();
  // The session only half-closes it, and a silent peer would keep it open.
  socket.destroy();
  return answered;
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
