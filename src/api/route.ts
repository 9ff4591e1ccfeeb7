/** The kinds of entry in the route table, and how a handler declares its input. */

import type { z } from 'zod';
import { messageOf } from '../base/errors.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import type { Snapshot, StatusSource } from '../status/status.ts';
import type { View } from './answer.ts';
import type { Caller } from './http/access.ts';
import type { Login } from './http/login.ts';
import type { Sessions } from './http/sessions.ts';
import { type Operator, type Reply, reply } from './operator.ts';

/** A JSON body or a query string, not yet validated. */
export type Fields = Readonly<Record<string, unknown>>;

export interface Handler<Context> {
  (context: Context, fields: Fields): Reply | Promise<Reply>;
  /** Set by {@link withSchema}. A handler without a schema takes no input. */
  readonly schema?: z.ZodType;
}

/**
 * A handler that parses its input with `schema` first. The OpenAPI document shows the same schema.
 * @param refuse answers invalid input; the default is 400 with the message of the first issue
 */
export function withSchema<Context, Input>(
  schema: z.ZodType<Input>,
  handle: (context: Context, input: Input) => Promise<Reply>,
  refuse?: (context: Context, fields: Fields, error: z.ZodError) => Promise<Reply>,
): ((context: Context, fields: Fields) => Promise<Reply>) & { readonly schema: z.ZodType } {
  const handler = (context: Context, fields: Fields): Promise<Reply> => {
    const parsed = schema.safeParse(fields);
    if (parsed.success) return handle(context, parsed.data);
    return refuse?.(context, fields, parsed.error) ?? Promise.resolve(firstIssue(parsed.error));
  };
  return Object.assign(handler, { schema });
}

export function firstIssue({ issues, message }: z.ZodError): Reply {
  return reply(400, issues[0]?.message ?? message);
}

/** Answers 200 with the result of `work`, or 503 with its error. @param failure goes before the error's text */
export function outcomeOf(work: Promise<Reply['body']>, failure = ''): Promise<Reply> {
  return work.then(
    (body) => reply(200, body),
    (error: unknown) => reply(503, failure + messageOf(error)),
  );
}

/** A schema that only the OpenAPI document needs, so an idle daemon never builds it. */
export type LazySchema = () => z.ZodType;

/** The meaning of a status. A bare string has a plain-text body; otherwise it is JSON, text of the given media type, or absent (null). */
export type ResponseDoc = string | readonly [description: string, body: LazySchema | string | null];

interface BaseRoute {
  readonly path: `/${string}`;
  /** Also matches every path below `path`. Patroni selects its endpoints by the first segment alone. */
  readonly subpaths?: true;
  readonly summary: string;
  readonly responses: Readonly<Record<number, ResponseDoc>>;
}

/** A well-known health check. It needs no handler: every path without another route is a health check. */
export interface HealthRoute extends BaseRoute {
  readonly kind: 'health';
  readonly query?: LazySchema;
}

/** GET, HEAD and OPTIONS, answered from the latest snapshot. */
export interface ViewRoute extends BaseRoute {
  readonly kind: 'view';
  readonly view: View;
  readonly query?: LazySchema;
  /** GET queries PostgreSQL first. */
  readonly fresh?: true;
  /** GET is answered with these metrics instead of the view. They get the cluster status, if there is a recent one. */
  readonly scrape?: (snapshot: Snapshot, cluster: ClusterStatus | null) => Promise<string>;
}

/** GET, HEAD and OPTIONS, answered by a handler that may wait. Its input is the query string. */
export interface ReadRoute extends BaseRoute {
  readonly kind: 'read';
  readonly handle: Handler<{
    readonly status: StatusSource;
    readonly operator?: Operator;
    readonly caller: Caller;
    /** On a route with `subpaths`, the decoded part of the request's path below that of the route. */
    readonly subpath?: string | undefined;
  }>;
  /** A wrong login is refused and rate-limited even where reads need none, because the answer reveals it. */
  readonly checksLogin?: true;
  /** A caller without a valid login gets a health check instead of a refusal. */
  readonly healthCheckIfRefused?: true;
}

export interface WriteContext extends Operator {
  readonly caller: Caller;
  /** Null on an API that asks for no login. */
  readonly login: Login | null;
  readonly sessions: Sessions;
  /** The decoded values of the path's `:name` segments. */
  readonly params: Readonly<Record<string, string>>;
  /** Aborted when the caller disconnects. */
  readonly signal: AbortSignal;
}

/** Rate-limited and authenticated. The handler's input is the JSON body. */
export interface WriteRoute extends BaseRoute {
  readonly kind: 'write';
  readonly method: 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  readonly handle: Handler<WriteContext>;
  /** Daemons send it every HA cycle, so the audit log omits repeats. */
  readonly periodic?: true;
  /** The body may be absent or `{}`. */
  readonly optionalBody?: true;
  /** Ignores `allowlist_include_members`: without etcd, the members may be unknown. */
  readonly listedOnly?: true;
  /** Changes nothing in the cluster, so the allowlist and `verify_client: optional` do not apply. */
  readonly forReaders?: true;
}

export type Route = HealthRoute | ViewRoute | ReadRoute | WriteRoute;
