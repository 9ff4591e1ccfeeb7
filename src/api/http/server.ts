/** The HTTP server of the REST API: Fastify around the route table. Views come from the latest snapshot (rule F6). */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AddressInfo, Server, Socket } from 'node:net';
import fastify, {
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
  type RouteOptions,
} from 'fastify';
import { RealClock, TimeoutError, within } from '../../base/clock.ts';
import type { Log } from '../../base/log/log.ts';
import { PATIENCE_HEADER } from '../../base/net/http.ts';
import { hostPort } from '../../core/model/address.ts';
import type { LeaderReport } from '../../core/model/takeover.ts';
import type { StatusSource } from '../../status/status.ts';
import type { View } from '../answer.ts';
import { ApiListenError, problemOf } from '../errors.ts';
import { lookTime, withoutAnswers } from '../facts.ts';
import { withoutSubjects } from '../metrics/finding-metric.ts';
import { statusForScrapes } from '../metrics/scrape.ts';
import type { Operator } from '../operator.ts';
import type { Fields, ReadRoute, ViewRoute, WriteRoute } from '../route.ts';
import { healthCheck, ROUTES, unsupported } from '../routes.ts';
import {
  answerWrite,
  type Gate,
  matchesLiterally,
  problemReply,
  refusalOf,
  send,
} from '../write/dispatch.ts';
import { dropAbandoned } from './abandoned.ts';
import { callerOf } from './access.ts';
import { AuditLog } from './audit.ts';
import { type ChecksOptions, HealthChecks } from './checks.ts';
import {
  boundConnections,
  isCutOff,
  outliveErrors,
  type Rate,
  RateLimit,
  Refusals,
} from './limits.ts';
import { loginOf } from './login.ts';
import type { LoginHold } from './login-hold.ts';
import { admitPlainChecks } from './plain-checks.ts';
import { maySeeNames, readRefusal } from './read-access.ts';
import { RequestQueue } from './request-queue.ts';
import { Answers, PLAIN_TEXT } from './serialize.ts';
import { SESSION_HEADER, Sessions } from './sessions.ts';
import { type ApiTls, renewSecure, secureOptions, watchHandshakes } from './tls.ts';

export interface ApiOptions {
  readonly status: StatusSource;
  /** Name or address to listen on; `*` or empty: every address, IPv6 and IPv4. */
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  /**
   * Probes PostgreSQL again. Only `GET /patroni` waits for that, and only briefly, because PostgreSQL may hang. Absent:
   * the latest snapshot is used.
   */
  readonly freshen?: () => Promise<void>;
  /** A standby, given by its slot name, has probed this daemon. */
  readonly onProbe?: (standby: string) => LeaderReport;
  /** Absent: write requests get 501. */
  readonly operator?: Operator;
  readonly loginHold?: LoginHold;
  /** Receives each internal error that caused a 500. */
  readonly onError?: (error: unknown) => void;
  /** Receives the refusals, each kind at most once a minute per address. */
  readonly onRefusal?: (text: string) => void;
  /** Receives one line for each write request. */
  readonly auditLog?: Log;
  /** If set, the API serves only HTTPS. */
  readonly tls?: ApiTls | null;
  /** Returns the extra headers. Called for every response. */
  readonly headers?: () => Readonly<Record<string, string>>;
  /** The rate limit for writes, per address. */
  readonly rate?: Rate;
  /** Waits until another server has left the address. The API is built before, so that it takes over without a gap. */
  readonly untilFree?: () => Promise<unknown>;
}

export interface ApiServer {
  readonly port: number;
  /** Applies new TLS settings to future connections. The API must already serve HTTPS. */
  renew(tls: ApiTls): void;
  /** Stops listening and closes all connections within 300 ms. May be called twice. */
  close(): Promise<void>;
}

/** A connection that exceeds one of these limits is closed. */
const REQUEST_MS = 5_000;
const IDLE_SOCKET_MS = 10_000;
const BODY_BYTES = 256 * 1024;
/** Beyond this, the oldest connection is closed, which leaves file descriptors for etcd and PostgreSQL. */
const MOST_CONNECTIONS = 1000;
/** Per IPv4 address or IPv6 /64, so that one client cannot displace load balancers and members. */
const MOST_OF_ONE_NETWORK = 200;
/** How long running requests may continue when the API closes. `close()` promises 300 ms. */
const CLOSE_GRACE_MS = 150;
/** Longer than the 5 s between two checks by another member, which can then keep its connection. */
const KEEP_ALIVE_MS = 7_000;

/** Bodies are checked with zod. Fastify would load its own compilers anyway, and the bundle leaves them out. */
function noCompiler(): never {
  throw new Error('a route must not have a Fastify schema');
}

const HTTP = {
  // HAProxy's `httpchk … HTTP/1.1` without a Host header works with Patroni, so it does here.
  requireHostHeader: false,
  headersTimeout: REQUEST_MS,
  connectionsCheckingInterval: 1_000,
} as const;

const SAFE_METHODS = ['GET', 'HEAD', 'OPTIONS'];

/** Opens the REST API. @throws ApiListenError when the address cannot be opened */
export async function startApi(options: ApiOptions): Promise<ApiServer> {
  const app = buildApi(options);
  await app.ready();
  try {
    await options.untilFree?.();
    await listen(app, options.host, options.port);
  } catch (error) {
    await app.close();
    throw new ApiListenError(hostPort(options.host || '*', options.port), error);
  }
  const { port } = app.server.address() as AddressInfo;
  return { port, close: () => close(app), renew: (tls) => renewSecure(app.server, tls) };
}

function buildApi(options: ApiOptions): FastifyInstance {
  const { status, headers, onError = () => undefined, tls = null } = options;
  const clock = options.operator?.clock ?? new RealClock();
  const refusals = new Refusals(clock, options.onRefusal ?? (() => undefined));
  const audit = new AuditLog(clock, options.auditLog ?? (() => undefined), () =>
    options.operator?.access(),
  );
  const gate: Gate = {
    rate: new RateLimit(clock, options.rate),
    refusals,
    audit,
    sessions: new Sessions(clock),
    headers: headers ?? (() => ({})),
  };
  const queue = new RequestQueue();
  const refuse = (error: unknown, request: FastifyRequest, reply: FastifyReply): void => {
    const name = problemOf(error);
    if (name === 'internal') onError(error);
    const answer = problemReply(name);
    if (name === 'internal' && !SAFE_METHODS.includes(request.method))
      audit.handled(request.raw, answer);
    else audit.refused(request.raw, answer);
    reply.code(answer.status).send(answer.body);
  };
  const limits = {
    logger: false,
    exposeHeadRoutes: false,
    bodyLimit: BODY_BYTES,
    requestTimeout: REQUEST_MS,
    connectionTimeout: IDLE_SOCKET_MS,
    keepAliveTimeout: KEEP_ALIVE_MS,
    frameworkErrors: refuse,
    schemaController: {
      compilersFactory: { buildValidator: noCompiler, buildSerializer: noCompiler },
    },
  } as const;
  const app =
    tls === null
      ? fastify({ ...limits, http: HTTP })
      : (fastify({
          ...limits,
          https: { ...HTTP, ...secureOptions(tls) },
        }) as unknown as FastifyInstance);
  answerHalfClosed(app.server);
  if (tls !== null) dropAbandoned(app.server);
  if (tls?.plainChecks) admitPlainChecks(app, REQUEST_MS);
  const { onChange } = options.operator ?? {};
  const { onProbe, loginHold } = options;
  bypassForChecks(
    app,
    { status, clock, onChange, onProbe, loginHold, headers: gate.headers },
    queue,
    audit,
  );
  boundConnections(app.server, MOST_CONNECTIONS, MOST_OF_ONE_NETWORK);
  outliveErrors(app.server, refusals);
  if (tls !== null) watchHandshakes(app.server, refusals);
  app.setErrorHandler(refuse);
  if (headers !== undefined) {
    app.addHook('onRequest', (_request, reply, done) => {
      reply.headers(headers());
      done();
    });
  }
  app.addHook('onRequest', ({ raw }, _reply, done) => {
    const id = raw.headers[SESSION_HEADER]?.toString();
    const authorization = id && gate.sessions.authorizationOf(id);
    if (authorization) raw.headers.authorization = authorization;
    done();
  });
  app.addHttpMethod('OPTIONS', { hasBody: false, overrideExisting: true });
  // Patroni sends JSON bodies without a content type (C-3.8).
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', { parseAs: 'string' }, (_request, body, done) => done(null, body));
  addRoutes(app, options, gate, queue);
  return app;
}

/** Lets plain health checks bypass the queue, and Fastify, which accounts for half of a response's cost. */
function bypassForChecks(
  app: FastifyInstance,
  options: ChecksOptions,
  queue: RequestQueue,
  audit: AuditLog,
): void {
  const { server } = app;
  const checks = new HealthChecks(options);
  const others = server.listeners('request') as ((...its: RequestAndResponse) => void)[];
  const isAnswered = (...its: RequestAndResponse): boolean => {
    try {
      return checks.answer(...its);
    } catch {
      // Fastify will meet the same error, and report it.
      return false;
    }
  };
  const first = (...its: RequestAndResponse): void => {
    const [request, response] = its;
    if (isCutOff(...its)) {
      if (response.headersSent) audit.refused(request, { status: response.statusCode, body: '' });
      return;
    }
    // A standby's probe that waited behind other requests would count as a silent leader.
    if (isAnswered(...its)) return;
    // Requests are queued before they are parsed: a parsed query takes many times its size, and refusals cost time too.
    queue.take(request.socket, () => {
      for (const other of others) other.apply(server, its);
    });
  };
  server.removeAllListeners('request').on('request', first);
  app.addHook('preClose', (done) => {
    server.removeListener('request', first);
    for (const other of others) server.on('request', other);
    checks.close();
    done();
  });
}

/** Node.js would otherwise close a half-closed connection (`nc -N`) before a delayed response is sent. */
function answerHalfClosed(server: Server): void {
  Object.assign(server, { httpAllowHalfOpen: true });
  // Set only after the TLS handshake, because a connection that ends before it would otherwise stay open.
  server.on('secureConnection', (socket: Socket) => {
    socket.allowHalfOpen = true;
  });
}

type RequestAndResponse = [request: IncomingMessage, response: ServerResponse];

function addRoutes(
  app: FastifyInstance,
  options: ApiOptions,
  gate: Gate,
  queue: RequestQueue,
): void {
  const answerUnsupported = answering(options.status, unsupported);
  const notSupported: Handler = (request, reply) => {
    gate.audit.refused(request.raw, problemReply('not_supported'));
    return answerUnsupported(request, reply);
  };
  // A hook, because a not-found handler would run only after the body has been read.
  app.addHook('onRequest', (request, reply, done) => {
    if (request.is404) void notSupported(request, reply);
    else done();
  });
  for (const route of ROUTES) {
    if (route.kind === 'health') continue;
    const handling =
      route.kind === 'write'
        ? writeRoute(route, options, gate, notSupported)
        : {
            method: SAFE_METHODS,
            handler: guarded(route, options, gate, readHandler(route, options, queue)),
          };
    if (handling === null) continue;
    app.route({ ...handling, url: route.path });
    if (route.subpaths) app.route({ ...handling, url: `${route.path}/*` });
  }
  app.route({ method: SAFE_METHODS, url: '*', handler: answering(options.status, healthCheck) });
}

function guarded(
  route: ViewRoute | ReadRoute,
  { operator, status }: ApiOptions,
  gate: Gate,
  handler: Handler,
): Handler {
  if (operator === undefined) return handler;
  const instead =
    route.kind === 'read' && route.healthCheckIfRefused ? answering(status, healthCheck) : null;
  return (request, reply) => {
    const refusal = readRefusal(operator, route, request.raw, gate);
    if (refusal === null) return handler(request, reply);
    return instead ? instead(request, reply) : send(reply, refusal);
  };
}

function readHandler(
  route: ViewRoute | ReadRoute,
  options: ApiOptions,
  queue: RequestQueue,
): Handler {
  if (route.kind === 'view' && route.scrape)
    return answeringScrapes(options, route.view, route.scrape, queue);
  if (route.kind === 'view')
    return route.fresh
      ? answeringFresh(options, route.view)
      : answering(options.status, route.view);
  return async (request, reply) => {
    const caller = callerOf(request.raw);
    const subpath = (request.params as Readonly<Record<string, string>>)['*'];
    const answer = await route.handle({ ...options, caller, subpath }, request.query as Fields);
    await queue.turn(request.raw.socket);
    return request.method === 'GET' ? send(reply, answer) : reply.code(answer.status).send();
  };
}

/** Null on a read-only API. Access is checked before the body is read, so a refused body takes no memory. */
function writeRoute(
  route: WriteRoute,
  { operator }: ApiOptions,
  gate: Gate,
  notSupported: Handler,
): Omit<RouteOptions, 'url'> | null {
  if (operator === undefined) return null;
  return {
    method: route.method,
    onRequest: (request, reply, done): void => {
      if (!matchesLiterally(route, request.url)) return void notSupported(request, reply);
      const refusal = refusalOf(operator, route, request, gate);
      if (refusal === null) return void done();
      gate.audit.refused(request.raw, refusal);
      send(reply, refusal);
    },
    handler: async (request, reply) => {
      const login = loginOf(operator.access(), request.headers.authorization);
      const answer = await answerWrite(operator, route, request, login, gate.sessions);
      gate.audit.handled(request.raw, answer, route.periodic, login);
      return send(reply, answer);
    },
  };
}

function answeringScrapes(
  { status, operator, onError }: ApiOptions,
  view: View,
  scrape: NonNullable<ViewRoute['scrape']>,
  queue: RequestQueue,
): Handler {
  const plain = answering(status, view);
  const monitor = operator?.monitor;
  const recentStatus =
    monitor && statusForScrapes(operator.clock, () => monitor.clusterStatus(), onError);
  return async (request, reply) => {
    if (request.method !== 'GET') return plain(request, reply);
    const whole = (await recentStatus?.()) ?? null;
    const showsNames = operator !== undefined && maySeeNames(operator, request.raw);
    const cluster = whole && (showsNames ? whole : withoutSubjects(whole));
    await queue.turn(request.raw.socket);
    return reply.type(PLAIN_TEXT).send(await scrape(status.snapshot(), cluster));
  };
}

/**
 * Serves a view after a fresh probe of PostgreSQL. If the probe times out, the SQL facts are unknown (rule S4), so that
 * a hung candidate does not appear healthy.
 */
function answeringFresh({ status, freshen, onError }: ApiOptions, view: View): Handler {
  const clock = new RealClock();
  const plain = answering(status, view);
  const unresponsive = answering({ snapshot: () => withoutAnswers(status.snapshot()) }, view);
  return async (request, reply) => {
    if (freshen === undefined || request.method !== 'GET') return plain(request, reply);
    try {
      await within(
        clock,
        lookTime(Number(request.headers[PATIENCE_HEADER]), status.snapshot()),
        'querying PostgreSQL',
        freshen(),
      );
    } catch (error) {
      if (!(error instanceof TimeoutError)) onError?.(error);
      return unresponsive(request, reply);
    }
    return plain(request, reply);
  };
}

type Handler = (
  request: FastifyRequest,
  reply: FastifyReply,
) => FastifyReply | Promise<FastifyReply>;

function answering(source: StatusSource, view: View): Handler {
  const answers = new Answers(source, view);
  return (request, reply) => {
    const { status, type, text } = answers.to(request.method, request.raw.url ?? '/');
    reply.code(status);
    return type === null ? reply.send() : reply.type(type).send(text);
  };
}

/**
 * Uses the `listen` of Node.js instead of Fastify's. Without a host, it binds `::` for both families, or `0.0.0.0` if
 * there is no IPv6. It also opens only one server, so `close` reaches every connection.
 */
function listen({ server }: FastifyInstance, host: string, port: number): Promise<void> {
  const everywhere = host === '' || host === '*';
  // An IPv6 address may come in brackets, as in a URL.
  const where = everywhere ? { port } : { port, host: host.replace(/^\[(.*)\]$/, '$1') };
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(where, () => {
      server.off('error', reject);
      resolve();
    });
  });
}

async function close(app: FastifyInstance): Promise<void> {
  const cut = setTimeout(() => app.server.closeAllConnections(), CLOSE_GRACE_MS);
  try {
    await app.close();
  } finally {
    clearTimeout(cut);
  }
}
