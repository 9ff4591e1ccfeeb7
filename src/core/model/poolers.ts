/** What a daemon reports about the PgBouncers in `tenure.poolers`. It holds no password. */
import type { Known } from './known.ts';

export interface PoolerReport<T> {
  /** host:port, after name resolution where that succeeded. */
  readonly address: string;
  readonly result: Known<T>;
}

export interface Pool {
  readonly database: string;
  readonly user: string;
  readonly mode: string;
  readonly paused: boolean;
  readonly clientsActive: number;
  readonly clientsWaiting: number;
  readonly serversActive: number;
  readonly serversIdle: number;
  readonly maxWaitSeconds: number;
}

/**
 * How the daemon learns that a route has moved: by a query through the pooler's probe database, by
 * connecting to the route's address, or not at all, so that it waits for a fixed time.
 */
export const ROUTE_CHECKS = ['probe', 'direct', 'delay'] as const;
export type RouteCheck = (typeof ROUTE_CHECKS)[number];

/** A setting that a pause has set to 0 and not yet restored. */
export interface ChangedSetting {
  readonly name: 'min_pool_size' | 'server_login_retry';
  readonly original: number;
}

export interface PoolerDiagnostics {
  /** The user is in `admin_users`. */
  readonly admin: boolean;
  readonly loginRetrySeconds: number;
  /** `query_wait_timeout` ends before `tenure.pooler_pause_timeout`. */
  readonly waitTimeoutTooShort: boolean;
  readonly paused: readonly string[];
  /** Earlier releases do not report it. */
  readonly changed?: readonly ChangedSetting[] | undefined;
  /** Names of databases. Null: only the primary can tell which are the cluster's. */
  readonly databases: {
    readonly sessionMode: readonly string[];
    readonly uncheckedRoute: readonly string[];
    readonly ownMinPoolSize: readonly string[];
    readonly unidentified: readonly string[];
  } | null;
}
