/** Keeps the connections for periodic reads from other members, because a TLS handshake costs several times the request. */
import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import type { MemberRequest, PeerTls } from './http.ts';

/** Only a new connection shows an expired certificate, or a server that accepts no more connections. */
const LIFETIME_MS = 60_000;
/** Node.js shortens `timeout` to the server's Keep-Alive header. A resumed TLS session would skip the certificate. */
const OPTIONS = { keepAlive: true, maxFreeSockets: 1, timeout: 6000, maxCachedSessions: 0 };

interface Agents {
  readonly http: HttpAgent;
  readonly https: HttpsAgent;
  readonly since: number;
}

const agents = new WeakMap<PeerTls, Agents>();

/** The connections of a replaced agent close at their idle timeout. */
export function keepingAgent({ url, tls }: Pick<MemberRequest, 'url' | 'tls'>): HttpAgent {
  const now = performance.now();
  let found = agents.get(tls);
  if (found === undefined || now - found.since >= LIFETIME_MS) {
    found = { http: new HttpAgent(OPTIONS), https: new HttpsAgent(OPTIONS), since: now };
    agents.set(tls, found);
  }
  return url.protocol === 'https:' ? found.https : found.http;
}

/** For an error of `exchange`: the server may have closed a kept connection just as it was reused. */
export function wasReset(error: unknown): boolean {
  const { cause } = error as { readonly cause?: NodeJS.ErrnoException };
  return cause?.code === 'ECONNRESET' || cause?.code === 'EPIPE';
}
