/**
 * The interface to etcd: a linearizable key-value store with leases and transactions. The simulator implements it too.
 * It knows nothing about the names or meanings of keys.
 */

export interface KeyValue {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  /** Decimal lease id; null when the key has none. */
  readonly leaseId: string | null;
}

/** The state of the etcd member that responded. */
export interface Header {
  /** Changes when etcd is replaced, or is accepted as wiped or restored. */
  readonly clusterId: string;
  readonly revision: number;
  readonly raftTerm: number;
}

export type Compare =
  | { readonly key: string; readonly createRevision: number }
  | { readonly key: string; readonly modRevision: number }
  | { readonly key: string; readonly value: string }
  | { readonly key: string; readonly leaseId: string };

export type Operation =
  | { readonly put: string; readonly value: string; readonly leaseId?: string }
  | { readonly delete: string }
  | { readonly get: string };

/**
 * - read: has no effect, may be retried on another endpoint, and is rejected if it is older than `notBefore`.
 * - harmless: may be retried like a read, but returns no keys (keep-alive, time to live).
 * - write: is never sent again if its outcome is unknown.
 */
export type CallKind = 'read' | 'harmless' | 'write';

export interface CallOptions {
  /** Total time for the call over all endpoints, ms. */
  readonly timeoutMs: number;
  /** Longest time for one endpoint, ms. */
  readonly attemptMs?: number;
  /**
   * A read response from the same etcd cluster with a lower revision is rejected, and another endpoint is tried (rule
   * S3). This does not apply to keep-alives and time-to-live requests.
   */
  readonly notBefore?: Pick<Header, 'clusterId' | 'revision'>;
  /**
   * If reads return only responses older than `notBefore` for this long, etcd is accepted as wiped or restored and gets
   * a new `clusterId`. Must be at least the ttl, so that every earlier fencing deadline has passed. Default: 60 s.
   */
  readonly forgetAfterMs?: number;
}

/** One change that a watch saw. */
export interface Change {
  readonly key: string;
  /** Null: the key was deleted. */
  readonly value: string | null;
  readonly modRevision: number;
}

export interface LeaseSeconds {
  readonly remainingSeconds: number;
  readonly grantedSeconds: number;
}

export type Range = Header & { readonly kvs: readonly KeyValue[] };

export interface Transaction extends Header {
  readonly succeeded: boolean;
  readonly reads: readonly (KeyValue | null)[];
}

export interface KeyValueStore {
  /** Linearizable read of every key that begins with `prefix`, at one revision. */
  range(prefix: string, options: CallOptions): Promise<Range>;
  /**
   * Runs `then` if all comparisons hold, and `otherwise` if not. A failed call may have taken effect
   * (`StoreUnavailable.mayHaveHappened`). A write whose outcome is unknown is never repeated at this level.
   */
  transact(
    compare: readonly Compare[],
    then: readonly Operation[],
    otherwise: readonly Operation[],
    options: CallOptions,
  ): Promise<Transaction>;
  /** Grants a lease under an id of our choice; returns the TTL that was really granted. */
  grant(
    leaseId: string,
    ttlSeconds: number,
    options: CallOptions,
  ): Promise<Header & { readonly ttlSeconds: number }>;
  /** Returns a `ttlSeconds` of 0 if the lease has expired. The response alone does not prove a renewal (rule S1). */
  keepAlive(
    leaseId: string,
    options: CallOptions,
  ): Promise<Header & { readonly ttlSeconds: number }>;
  /** Returns the remaining seconds, rounded up, or 0 if the lease does not exist. It may be stale (rule S3). */
  timeToLive(leaseId: string, options: CallOptions): Promise<Header & LeaseSeconds>;
  /** Only for a lease whose grant had an unknown outcome and that has no keys (rule S7). */
  revokeUnused(leaseId: string, options: CallOptions): Promise<void>;
  /**
   * Reports changes below `prefix`, and reconnects until it is stopped. `onGap` is called whenever a stream starts or
   * ends, including the first start: changes may have been missed, so the caller must read again.
   */
  watch(
    prefix: string,
    onChange: (changes: readonly Change[]) => void,
    onGap: (why: string) => void,
  ): { stop(): void };
  close(): void;
}

/** No endpoint gave an answer in time, or all refused. */
export class StoreUnavailable extends Error {
  override readonly name = 'StoreUnavailable';
  /** False when it is certain that the request was never processed. */
  readonly mayHaveHappened: boolean;
  constructor(message: string, mayHaveHappened: boolean, options?: ErrorOptions) {
    super(message, options);
    this.mayHaveHappened = mayHaveHappened;
  }
}

/** etcd rejected the request, for example for lack of permission or space. A retry does not help. */
export class StoreRefused extends Error {
  override readonly name = 'StoreRefused';
  /** gRPC status name, such as `PERMISSION_DENIED`, `RESOURCE_EXHAUSTED`. */
  readonly code: string;
  constructor(code: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** The lease named in a put or a keep-alive does not exist any more. */
export class LeaseGone extends Error {
  override readonly name = 'LeaseGone';
}
