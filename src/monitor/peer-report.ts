/** Requests to other members, bounded in time and size. Both functions throw when the daemon gives no valid answer. */
import type { IncomingMessage } from 'node:http';
import { messageOf } from '../base/errors.ts';
import { wasOnlySlow } from '../base/net/accepts.ts';
import { bodyOf, type Credentials, exchange, type PeerTls } from '../base/net/http.ts';
import { keepingAgent, wasReset } from '../base/net/kept-connections.ts';
import type { Member } from '../core/model/model.ts';
import { SlowAnswer } from './member-checks.ts';
import { bodyFrom, type MemberIdentity, notRunning, parseReport, type Report } from './report.ts';

/** Longer than a member waits for its PostgreSQL. */
const TIMEOUT_MS = 2500;

export type Peer = MemberIdentity &
  Pick<Member, 'apiUrl' | 'tenure'> & {
    readonly tls: PeerTls;
    readonly credentials?: Credentials;
    /** Gets the header `Date` of each answer. */
    readonly onDate?: (date: string | undefined) => void;
  };

export async function fetchReport(peer: Peer): Promise<Report> {
  if (peer.tenure !== null) {
    const text = await get(peer, '/api/db/node', peer.credentials);
    // A daemon that does not accept the login answers with a health check, whose LSNs are up to loop_wait old.
    if ('monitor' in bodyFrom(peer, text)) return parseReport(peer, text);
  }
  return parseReport(peer, await get(peer, '/patroni'));
}

/** Why the peer's PostgreSQL is unavailable; null: it is available. Tenure answers without a query. */
export async function fetchFailure(peer: Peer): Promise<string | null> {
  const { xlog, state } = bodyFrom(peer, await get(peer, '/health'));
  return xlog ? null : notRunning(typeof state === 'string' ? state : 'unknown');
}

async function get(
  { apiUrl, tls, onDate }: Peer,
  path: string,
  credentials?: Credentials,
): Promise<string> {
  if (apiUrl === null || !URL.canParse(apiUrl))
    throw new Error('its api_url is missing or invalid');
  const question = {
    url: new URL(path, apiUrl),
    tls,
    ...(credentials && { sent: { method: 'GET', body: '', credentials } }),
  };
  const read = async (response: IncomingMessage): Promise<string> => {
    const text = await textOf(response);
    onDate?.(response.headers.date);
    return text;
  };
  const deadline = performance.now() + TIMEOUT_MS;
  try {
    return await exchange({ ...question, agent: keepingAgent(question) }, TIMEOUT_MS, read);
  } catch (error) {
    if (await wasOnlySlow(question.url, error)) throw new SlowAnswer(messageOf(error));
    if (!wasReset(error)) throw error;
    return await exchange(question, Math.max(1, deadline - performance.now()), read);
  }
}

async function textOf(response: IncomingMessage): Promise<string> {
  const { statusCode } = response;
  if (statusCode !== 200 && statusCode !== 503) throw new Error(`HTTP status ${statusCode}`);
  return await bodyOf(response);
}
