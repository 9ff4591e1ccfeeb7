/** `tenure-client`, also exported as `tenure/client`: a pg.Pool that follows the primary of a cluster. */
export { type ClusterPool as Cluster, createCluster } from './cluster.ts';
export { NotCommittedError, OutcomeUnknownError, UnavailableError } from './errors.ts';
export type * from './types.ts';
