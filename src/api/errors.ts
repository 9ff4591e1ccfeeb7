/** The errors of the REST API. Their bodies never include the message of an internal error. */
import { TOO_DEEP } from '../core/model/input-limits.ts';
import type { Answer } from './answer.ts';

export const PROBLEMS = {
  bad_request: {
    status: 400,
    message:
      'The request is malformed. Check the URL, and send the body as a non-empty JSON object.',
  },
  too_deep: { status: 400, message: `The request body is ${TOO_DEEP}.` },
  length_required: {
    status: 411,
    message:
      'The request needs a body with a Content-Length header; chunked encoding is not supported.',
  },
  config_changed: {
    status: 409,
    message: 'Another client changed the configuration at the same time; try again.',
  },
  payload_too_large: { status: 413, message: 'The request body is too large.' },
  too_many_requests: { status: 429, message: 'Too many requests from this address.' },
  too_many_fields: { status: 431, message: 'A request may have at most 100 header fields.' },
  internal: { status: 500, message: 'Internal error; see the log of this node.' },
  not_supported: { status: 501, message: 'Tenure does not support this method on this path.' },
  no_config: { status: 502, message: 'The cluster has no valid dynamic configuration.' },
  config_not_written: { status: 502, message: 'The configuration could not be written to etcd.' },
  no_config_to_patch: { status: 503, message: 'The cluster has no valid dynamic configuration.' },
  no_store: { status: 503, message: 'This node cannot read from or write to etcd; see its log.' },
  no_failsafe: { status: 502, message: 'Failsafe mode is not active.' },
  no_view: {
    status: 503,
    message: 'This node has not been able to read the cluster state from etcd yet.',
  },
} as const;

export type ProblemName = keyof typeof PROBLEMS;

/** The answer to a request that is refused: `{"error": name, "message": sentence}`. */
export function problem(name: ProblemName): Answer {
  const { status, message } = PROBLEMS[name];
  return { status, body: () => ({ error: name, message }) };
}

/** Classifies an error from Fastify or a handler. It is internal unless the caller caused it. */
export function problemOf(error: unknown): ProblemName {
  const status =
    typeof error === 'object' && error !== null && 'statusCode' in error ? error.statusCode : 500;
  if (status === 413) return 'payload_too_large';
  return typeof status === 'number' && status >= 400 && status < 500 ? 'bad_request' : 'internal';
}

const LISTEN_CAUSES: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the port is in use by another process',
  EADDRNOTAVAIL: 'this machine does not have that address',
  EACCES: 'this user may not open that port',
  ENOTFOUND: 'the host name cannot be resolved',
  EAI_AGAIN: 'the host name cannot be resolved now',
};

/** The REST API could not open its port. The message names the address and the cause. */
export class ApiListenError extends Error {
  override readonly name = 'ApiListenError';
  /** `host:port` as configured. */
  readonly address: string;
  /** System error code such as EADDRINUSE; null when there is none. */
  readonly code: string | null;

  constructor(address: string, cause: unknown) {
    const code = codeOf(cause);
    const text = (code !== null && LISTEN_CAUSES[code]) || String(cause);
    super(`REST API cannot listen on ${address}: ${text}${code === null ? '' : ` (${code})`}`, {
      cause,
    });
    this.address = address;
    this.code = code;
  }
}

function codeOf(cause: unknown): string | null {
  if (typeof cause !== 'object' || cause === null || !('code' in cause)) return null;
  return typeof cause.code === 'string' ? cause.code : null;
}
