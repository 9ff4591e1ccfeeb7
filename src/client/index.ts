/** `tenure/client`: a PostgreSQL connection pool that follows the primary of a cluster. */
export { type Cluster, createCluster } from './cluster.ts';
export { NotCommittedError, OutcomeUnknownError, UnavailableError } from './errors.ts';
export type * from './types.ts';
