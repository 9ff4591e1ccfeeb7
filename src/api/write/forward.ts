/**
 * Restarts or reinitializes a named member for the dashboard, which can only call the daemon that served it.
 *
 * The request goes to the same path on the member, not to `/restart`. The member then checks its own name and the
 * caller's address, and Patroni, which cannot, answers 501.
 */

import type { IncomingMessage } from 'node:http';
import { messageOf } from '../../base/errors.ts';
import { bodyOf, exchange } from '../../base/net/http.ts';
import { FORWARDED_FOR } from '../http/access.ts';
import { bearerOf, credentialsOf } from '../http/login.ts';
import { type Reply, reply } from '../operator.ts';
import type { Fields, Handler, Route, WriteContext } from '../route.ts';
import { RESTART_RESPONSES, reinitialize, restart } from './restart.ts';

/** A restart answers only after the shutdown checkpoint and recovery, ms. */
const ANSWER_MS = 600_000;
const RELAYED_HEADERS = ['content-type', 'tenure-why', 'www-authenticate', 'retry-after'];

export const MEMBER_ROUTES: readonly Route[] = [
  memberRoute('restart', restart, RESTART_RESPONSES),
  memberRoute('reinitialize', reinitialize, { 200: 'The clone has started.' }),
];

function memberRoute(action: string, local: typeof restart, responses: Route['responses']): Route {
  const handle: Handler<WriteContext> = (context, fields) => {
    const { name = '' } = context.params;
    return name === context.snapshot().name
      ? local(context, fields)
      : forward(context, name, action, fields);
  };
  return {
    kind: 'write',
    method: 'POST',
    path: `/api/db/members/:name/${action}`,
    summary: `Run POST /${action} on a member, with the caller's credentials`,
    optionalBody: true,
    handle: Object.assign(handle, { schema: local.schema }),
    responses: {
      ...responses,
      404: 'There is no such member.',
      501: 'The member does not accept forwarded requests.',
      502: 'The member did not answer; the outcome may be unknown.',
      503: 'The request was refused or failed.',
    },
  };
}

async function forward(
  { snapshot, caller, peerTls, signal }: WriteContext,
  name: string,
  action: string,
  fields: Fields,
): Promise<Reply> {
  const { cluster, name: self } = snapshot();
  if (caller.forwardedFor !== undefined)
    return reply(502, `the api_url of ${name} leads to ${self}; check restapi.connect_address`);
  if (cluster === null) return reply(503, `${self} has not read the members from etcd yet`);
  const member = cluster.members.find((other) => other.name === name);
  if (member === undefined) return reply(404, `${name} is not a member of the cluster`);
  // The origin leaves out any credentials in the api_url.
  const origin = URL.parse(member.apiUrl ?? '')?.origin ?? '';
  const url = URL.parse(`${origin}/api/db/members/${encodeURIComponent(name)}/${action}`);
  if (url === null) return reply(502, `the api_url of ${name} is missing or invalid`);
  // This daemon's client certificate must not admit a caller who has shown none.
  const { cert: _cert, key: _key, ...anonymous } = peerTls();
  const tls = caller.certified ? peerTls() : anonymous;
  const token = bearerOf(caller.authorization);
  const sent = {
    method: 'POST',
    body: JSON.stringify(fields),
    credentials: credentialsOf(caller.authorization),
    headers: {
      [FORWARDED_FOR]: caller.address,
      ...(token !== undefined && { authorization: `Bearer ${token}` }),
    },
  };
  try {
    const answer = await exchange({ url, tls, sent, signal }, ANSWER_MS, relayed);
    if (answer.status !== 501) return answer;
    return reply(501, `${name} runs Patroni; use tenurectl to ${action} it`);
  } catch (error) {
    const cause = signal.aborted ? 'the caller disconnected' : messageOf(error);
    return reply(502, `no answer from ${name}, so the outcome is unknown: ${cause}`);
  }
}

async function relayed(response: IncomingMessage): Promise<Reply> {
  const headers: Record<string, string> = {};
  for (const name of RELAYED_HEADERS) {
    const value = response.headers[name];
    if (typeof value === 'string') headers[name] = value;
  }
  // Anything but JSON is returned as plain text, never as a page of this origin.
  if (!headers['content-type']?.startsWith('application/json')) delete headers['content-type'];
  return { status: response.statusCode ?? 502, body: await bodyOf(response), headers };
}
