/** Generates the OpenAPI 3.1 document from the route table. */
import { z } from 'zod';
import { TENURE_VERSION } from '../../base/version.ts';
import { PROBLEMS, type ProblemName } from '../errors.ts';
import type { Role } from '../http/login.ts';
import { roleOf } from '../roles.ts';
import type { Fields, LazySchema, ResponseDoc, Route } from '../route.ts';
import { nodeStatus, problem } from './schemas.ts';

/** Schemas that many operations refer to. */
const COMPONENTS: ReadonlyMap<LazySchema, string> = new Map([
  [nodeStatus, 'NodeStatus'],
  [problem, 'Problem'],
]);

const WRITE_PROBLEMS: readonly ProblemName[] = [
  'bad_request',
  'length_required',
  'payload_too_large',
  'too_many_requests',
  'internal',
  'no_store',
];

const PATH_PARAMETER = /:(\w+)/g;

type StatusDoc = readonly [status: number | string, doc: ResponseDoc];

const UNAUTHENTICATED: StatusDoc = [401, 'The password or token is missing or wrong.'];

const READ_REFUSALS: readonly StatusDoc[] = [
  UNAUTHENTICATED,
  [403, 'The role is too low.'],
  [429, ['This address has sent too many wrong passwords.', problem]],
];

export function openApiDocument(routes: readonly Route[]): Fields {
  const paths: Record<string, Fields> = {};
  for (const route of routes) {
    const method = route.kind === 'write' ? route.method.toLowerCase() : 'get';
    const path = route.path.replaceAll(PATH_PARAMETER, '{$1}');
    paths[path] = { ...paths[path], [method]: operation(method, route) };
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'Tenure REST API',
      version: TENURE_VERSION,
      description:
        'Compatible with Patroni. Every GET route also answers HEAD and OPTIONS, without a body. Authentication applies only where it is configured. x-role is the least role that a request needs; reads for viewer need a login only with restapi.protect_reads.',
    },
    paths,
    components: {
      schemas: Object.fromEntries(
        [...COMPONENTS].map(([make, name]) => [name, jsonSchema(make())]),
      ),
      securitySchemes: {
        basic: { type: 'http', scheme: 'basic', description: 'See restapi.authentication.' },
        token: { type: 'http', scheme: 'bearer', description: 'See tenurectl token.' },
        certificate: { type: 'mutualTLS', description: 'See restapi.verify_client.' },
      },
    },
  };
}

function operation(method: string, route: Route): Fields {
  const role = roleOf(route);
  const common = {
    operationId: method + (route.path === '/' ? '_root' : route.path.replaceAll(/\W+/g, '_')),
    summary: route.summary,
    tags: [route.kind === 'view' ? 'read' : route.kind],
    'x-role': role,
  };
  const inPath = [...route.path.matchAll(PATH_PARAMETER)].map(([, name]) => ({
    name,
    in: 'path',
    required: true,
    schema: { type: 'string' },
  }));
  const own = Object.entries(route.responses);
  if (route.kind !== 'write') {
    const query = route.kind === 'read' ? route.handle.schema : route.query?.();
    return {
      ...common,
      parameters: [...inPath, ...(query ? parameters(query) : [])],
      responses: responses(role === 'anyone' ? own : [...own, ...READ_REFUSALS]),
      security: role === 'anyone' ? [] : [...logins(role), {}],
    };
  }
  const { schema } = route.handle;
  const content = schema && { 'application/json': { schema: jsonSchema(schema) } };
  return {
    ...common,
    parameters: inPath,
    ...(content && { requestBody: { required: !route.optionalBody, content } }),
    responses: responses([
      ...own,
      UNAUTHENTICATED,
      [
        403,
        'The role is too low, the address is not in the allowlist, a client certificate is required, or a page of another origin sent the request.',
      ],
      ...WRITE_PROBLEMS.map(
        (name): StatusDoc => [PROBLEMS[name].status, [PROBLEMS[name].message, problem]],
      ),
    ]),
    security: [
      ...logins(role),
      { certificate: [] },
      ...logins(role).map((login) => ({ ...login, certificate: [] })),
      {},
    ],
  };
}

function logins(role: Role): Fields[] {
  return role === 'member' ? [{ basic: [] }] : [{ basic: [] }, { token: [] }];
}

function parameters(query: z.ZodType): Fields[] {
  const { properties = {}, required = [] } = jsonSchema(query);
  return Object.entries(properties).map(([name, schema]) => ({
    name,
    in: 'query',
    required: required.includes(name),
    schema,
  }));
}

/** One status can have several causes, some answered in plain text and some in JSON. */
function responses(docs: readonly StatusDoc[]): Fields {
  const merged: Record<string, { description: string; content: Fields }> = {};
  for (const [status, doc] of docs) {
    const before = merged[status];
    const text = typeof doc === 'string' ? doc : doc[0];
    merged[status] = {
      description: before ? `${before.description} Or: ${text}` : text,
      content: { ...before?.content, ...contentOf(doc) },
    };
  }
  return merged;
}

function contentOf(doc: ResponseDoc): Fields {
  const make = typeof doc === 'string' ? 'text/plain' : doc[1];
  if (typeof make === 'string') return { [make]: { schema: { type: 'string' } } };
  if (make === null) return {};
  const name = COMPONENTS.get(make);
  const schema = name ? { $ref: `#/components/schemas/${name}` } : jsonSchema(make());
  return { 'application/json': { schema } };
}

/** The input side is what a caller sends, and leaves response objects open to further fields. */
function jsonSchema(schema: z.ZodType): z.core.JSONSchema.JSONSchema {
  const { $schema: _dialect, ...rest } = z.toJSONSchema(schema, {
    io: 'input',
    unrepresentable: 'any',
  });
  return rest;
}
