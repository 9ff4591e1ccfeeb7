/** What all write routes share: the rate limit, access control and decoding of the JSON body. */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { isObject } from '../../base/objects.ts';
import { isTooDeep } from '../../core/model/input-limits.ts';
import { type ProblemName, problem } from '../errors.ts';
import { callerOf, denied, listedOnly, loginOnly } from '../http/access.ts';
import type { AuditLog } from '../http/audit.ts';
import { accessFor } from '../http/default-login.ts';
import { networkOf, type RateLimit, type Refusals, WRONG_PASSWORD_COST } from '../http/limits.ts';
import { type Login, lacksRole } from '../http/login.ts';
import { DASHBOARD_HEADER, isCrossOrigin } from '../http/origin.ts';
import type { Sessions } from '../http/sessions.ts';
import { jsonText } from '../json.ts';
import type { Operator, Reply } from '../operator.ts';
import { roleForBody, roleOf } from '../roles.ts';
import type { Fields, WriteContext, WriteRoute } from '../route.ts';

/** The state behind the checks that precede a handler. */
export interface Gate {
  readonly rate: RateLimit;
  readonly refusals: Refusals;
  readonly audit: AuditLog;
  readonly sessions: Sessions;
  /** The configured extra response headers. */
  readonly headers: () => Readonly<Record<string, string>>;
}

export const TOO_MANY_REQUESTS: Reply = {
  ...problemReply('too_many_requests'),
  headers: { 'retry-after': '1' },
};

const CROSS_ORIGIN: Reply = {
  status: 403,
  body: 'the request comes from a page of another origin, which Access-Control-Allow-Origin in restapi.http_extra_headers does not name',
};

/** The router also matches percent-encoded paths, which could get a write past a proxy's path filter. */
export function matchesLiterally({ path }: WriteRoute, url: string): boolean {
  const given = url.split('?')[0]?.split('/') ?? [];
  return path.split('/').every((segment, at) => segment.startsWith(':') || segment === given[at]);
}

/** Runs the handler for a request that {@link refusalOf} has admitted. @throws internal errors only */
export async function answerWrite(
  operator: Operator,
  route: WriteRoute,
  request: FastifyRequest,
  login: Login | null,
  sessions: Sessions,
): Promise<Reply> {
  const { handle, optionalBody } = route;
  const fields = handle.schema === undefined ? {} : fieldsOf(request, optionalBody === true);
  if (typeof fields === 'string') return problemReply(fields);
  const caller = callerOf(request.raw);
  const role = roleForBody(route, fields);
  const access = accessFor(operator.access(), caller, operator.snapshot().cluster, role);
  const refusal = lacksRole(access, role, caller.authorization);
  if (refusal !== null) return { ...refusal, refused: true };
  // The response waits for the outcome, which may take longer than the socket's idle timeout.
  const { socket } = request.raw;
  socket.setTimeout(0);
  const disconnected = new AbortController();
  const abort = (): void => disconnected.abort();
  socket.once('close', abort);
  try {
    const params = request.params as WriteContext['params'];
    const { signal } = disconnected;
    return await handle({ ...operator, caller, login, sessions, params, signal }, fields);
  } catch (error) {
    if (error instanceof Error && /^Store/.test(error.name)) return problemReply('no_store');
    throw error;
  } finally {
    socket.off('close', abort);
  }
}

/** Returns null if the caller is admitted. Does not read the body, and logs no text from the caller. */
export function refusalOf(
  operator: Operator,
  route: WriteRoute,
  request: FastifyRequest,
  { rate, refusals, headers }: Gate,
): Reply | null {
  const name = `${route.method} ${route.path.slice(1)}`;
  const caller = callerOf(request.raw);
  const { address, authorization } = caller;
  // A leader's failsafe requests do not share a rate limit with the operators on its machine.
  const account = route.listedOnly ? `${address} ${name}` : networkOf(address);
  if (!rate.admits(account)) {
    refusals.add(address, `${name} was refused: too many requests`);
    return TOO_MANY_REQUESTS;
  }
  const { cluster } = operator.snapshot();
  const own = accessFor(operator.access(), caller, cluster, roleOf(route));
  const rules = route.forReaders ? loginOnly(own) : own;
  const access = route.listedOnly ? listedOnly(rules) : rules;
  // The origin is checked before the password, or a foreign page could make the browser prompt for it.
  const refusal = isCrossOrigin(request.headers, headers())
    ? CROSS_ORIGIN
    : denied(access, caller, cluster, roleOf(route));
  if (refusal === null) return null;
  refusals.add(address, `${name} was refused: ${String(refusal.body)}`);
  if (refusal.status === 401 && authorization !== undefined)
    rate.charge(account, WRONG_PASSWORD_COST);
  return refusal;
}

/** Returns the parsed body, or the name of the error. */
function fieldsOf(request: FastifyRequest, optional: boolean): Fields | ProblemName {
  const { headers, body } = request;
  if (headers['content-length'] === undefined) return optional ? {} : 'length_required';
  if (optional && (body === undefined || body === '')) return {};
  try {
    const parsed: unknown = JSON.parse(typeof body === 'string' ? body : '');
    if (isTooDeep(parsed)) return 'too_deep';
    if (!isObject(parsed)) return 'bad_request';
    const empty = Object.keys(parsed).length === 0;
    return empty && !optional ? 'bad_request' : (parsed as Fields);
  } catch {
    return 'bad_request';
  }
}

export function problemReply(name: ProblemName): Reply {
  const { status, body } = problem(name);
  return { status, body: (body?.() ?? {}) as Fields };
}

export function send(reply: FastifyReply, { status, body, headers }: Reply): FastifyReply {
  const isText = typeof body === 'string';
  reply.code(status).type(isText ? 'text/plain; charset=utf-8' : 'application/json');
  if (headers !== undefined) reply.headers(headers);
  // The dashboard asks for the password itself. A browser would prompt too, and keep what is typed.
  if (DASHBOARD_HEADER in reply.request.headers) reply.removeHeader('www-authenticate');
  return reply.send(isText ? body : jsonText(body));
}
