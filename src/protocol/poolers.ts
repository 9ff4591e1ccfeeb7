/** What a daemon reports about the PgBouncers in `tenure.poolers`. It holds no password. */

import type { Known } from '../core/model/known.ts';
import type { PoolerDiagnostics } from './diagnostics.ts';

/** After a database's name, it selects the route to the standbys in the PgBouncer of `init`. */
export const READ_SUFFIX = '_replicas';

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
export type ChangedSetting = NonNullable<PoolerDiagnostics['changed']>[number];

/** The PgBouncer of `init` looks up passwords in it. It has no clients to pause. */
export const LOOKUP_DATABASE = 'tenure_pgbouncer';
