/**
 * Classifies errors of the etcd client as retryable or final. The client hides gRPC codes behind classes, and etcd
 * mislabels some of its errors (field D16, D17).
 */
import {
  ClientClosedError,
  castGrpcError,
  EtcdAuthenticationFailedError,
  EtcdInvalidAuthTokenError,
  EtcdLeaseInvalidError,
  EtcdPermissionDeniedError,
  GRPCAbortedError,
  GRPCAlreadyExistsError,
  GRPCCancelledError,
  GRPCDeadlineExceededError,
  GRPCFailedPreconditionError,
  GRPCGenericError,
  GRPCInternalError,
  GRPCInvalidArgumentError,
  GRPCNotFoundError,
  GRPCNotImplementedError,
  GRPCOutOfRangeError,
  GRPCResourceExhastedError,
  GRPCUnauthenticatedError,
  GRPCUnavailableError,
  GRPCUnknownError,
} from 'etcd3';
import { TimeoutError } from '../../base/clock.ts';

export type Failure =
  /** This endpoint cannot answer now. `mayHaveHappened` false: the request was not processed. */
  | { readonly kind: 'elsewhere'; readonly mayHaveHappened: boolean; readonly message: string }
  /** The token is stale or missing: the same endpoint again, with a new login. Not processed. */
  | { readonly kind: 'login'; readonly code: string; readonly message: string }
  /** Authentication is disabled in etcd: retry the same endpoint without a login. The request was not processed. */
  | { readonly kind: 'noLogin'; readonly message: string }
  | { readonly kind: 'leaseGone'; readonly message: string }
  | { readonly kind: 'refused'; readonly code: string; readonly message: string };

/** The response is older than one that this daemon has already seen (rule S3). */
export class StaleAnswer extends Error {
  override readonly name = 'StaleAnswer';
}

/** The endpoint belongs to another etcd cluster, so this cluster's keys were not touched. */
export class OtherStore extends Error {
  override readonly name = 'OtherStore';
}

/** The probe or the connection failed, so the request itself was not sent. */
export class ProbeFailed extends Error {
  override readonly name = 'ProbeFailed';
}

/** A stream ended without the one answer it was opened for. */
export class StreamEnded extends Error {
  override readonly name = 'StreamEnded';
}

/** The client treats RESOURCE_EXHAUSTED as retryable, but a full etcd stays full (NOSPACE alarm). */
const NO_SPACE = /space exceeded|no space/i;
/** After these errors the request is repeated with a new login, as Patroni does. */
const LOGIN = /invalid auth token|auth store is old|user name is empty/i;
const NO_LOGIN = /authentication is not enabled/i;
/** The request was never sent, or etcd rejected it before processing it. */
const NOT_PROCESSED =
  /no connection established|closed before call started|ECONNREFUSED|too many requests|not a primary lessor/i;

/** Another member can serve the request. UNAVAILABLE up to etcd 3.5, FAILED_PRECONDITION from 3.6 on. */
const NOT_THIS_MEMBER = /rpc not supported for learner|not capable/i;

const FINAL: readonly (readonly [new (message: string) => Error, string])[] = [
  [GRPCInvalidArgumentError, 'INVALID_ARGUMENT'],
  [GRPCNotFoundError, 'NOT_FOUND'],
  [GRPCAlreadyExistsError, 'ALREADY_EXISTS'],
  [GRPCFailedPreconditionError, 'FAILED_PRECONDITION'],
  [GRPCOutOfRangeError, 'OUT_OF_RANGE'],
  [GRPCNotImplementedError, 'UNIMPLEMENTED'],
  [EtcdAuthenticationFailedError, 'UNAUTHENTICATED'],
];

const NOTHING_DONE = [ProbeFailed, OtherStore, ClientClosedError];

const ELSEWHERE: readonly (new (message: string) => Error)[] = [
  TimeoutError,
  StaleAnswer,
  StreamEnded,
  GRPCAbortedError,
  GRPCCancelledError,
  GRPCDeadlineExceededError,
  GRPCInternalError,
  GRPCResourceExhastedError,
  GRPCUnavailableError,
  GRPCUnknownError,
];

export function failureOf(thrown: unknown): Failure {
  const error = thrown instanceof Error ? castGrpcError(thrown) : new Error(String(thrown));
  const message = withoutPrefix(error.message);
  if (NOTHING_DONE.some((type) => error instanceof type) || NOT_THIS_MEMBER.test(message)) {
    return { kind: 'elsewhere', mayHaveHappened: false, message };
  }
  if (error instanceof EtcdLeaseInvalidError) return { kind: 'leaseGone', message };
  if (NO_LOGIN.test(message)) return { kind: 'noLogin', message };
  if (error instanceof EtcdInvalidAuthTokenError || LOGIN.test(message)) {
    return { kind: 'login', code: 'UNAUTHENTICATED', message };
  }
  if (error instanceof GRPCUnauthenticatedError) {
    return { kind: 'login', code: 'UNAUTHENTICATED', message };
  }
  if (error instanceof EtcdPermissionDeniedError) {
    return { kind: 'login', code: 'PERMISSION_DENIED', message };
  }
  if (error instanceof GRPCResourceExhastedError && NO_SPACE.test(message)) {
    return { kind: 'refused', code: 'RESOURCE_EXHAUSTED', message };
  }
  const final = FINAL.find(([type]) => error instanceof type);
  if (final) return { kind: 'refused', code: final[1], message };
  if (ELSEWHERE.some((type) => error instanceof type) || isBareGrpcError(error)) {
    return { kind: 'elsewhere', mayHaveHappened: !NOT_PROCESSED.test(message), message };
  }
  return { kind: 'refused', code: 'UNKNOWN', message };
}

/** No answer came in time, by our timer or by gRPC's. */
export function isTimeout(thrown: unknown): boolean {
  const error = thrown instanceof Error ? castGrpcError(thrown) : null;
  return error instanceof TimeoutError || error instanceof GRPCDeadlineExceededError;
}

/** etcd ends the reads that were waiting for its former leader in this way. The member itself is healthy. */
export function isLeaderChange({ message }: Failure): boolean {
  return message.includes('etcdserver: leader changed');
}

/** An error without a specific class or code, which occurs when a connection breaks during a stream. */
function isBareGrpcError(error: Error): boolean {
  return error.constructor === GRPCGenericError;
}

function withoutPrefix(message: string): string {
  return message.replace(/^(?:\w+Error: )?(?:\d+ [A-Z_]+: )?/, '');
}
