/** The options, reports and events of the client. docs/reference/client.md explains them. */
import type { ConnectionOptions } from 'node:tls';
import type { ClientBase, PoolClient, PoolConfig } from 'pg';

export type Host =
  | string
  | {
      readonly host: string;
      readonly port?: number | string | undefined;
      /** Keeps `read()` away from this server while it is a replica. */
      readonly noloadbalance?: boolean | undefined;
    };

export interface CallOptions {
  /** How long a call waits for a server. Default: 60000. */
  readonly failoverTimeoutMillis?: number | undefined;
}

export interface WriteOptions extends CallOptions {
  /** Allows the client to repeat the work, even if it may have been committed. */
  readonly idempotent?: boolean | undefined;
}

export interface ReadOptions extends CallOptions {
  /** Skips replicas whose replay is further behind the primary. Default: 16 MiB. */
  readonly maxLagBytes?: number | undefined;
  /** Skips replicas that have not replayed WAL of this age. Default: 30000. */
  readonly maxLagMillis?: number | undefined;
  /** Makes the read see everything that the primary committed before the call. */
  readonly readYourWrites?: boolean | undefined;
}

export interface ClusterOptions
  extends Omit<PoolConfig, 'host' | 'Client' | 'Promise' | 'pipeline'>,
    ReadOptions {
  /** REST URLs of Tenure or Patroni daemons, as an array or separated by commas. */
  readonly endpoints?: string | readonly (string | URL)[] | undefined;
  /** TLS options for https endpoints. `ssl` applies to PostgreSQL only. */
  readonly endpointTls?: ConnectionOptions | undefined;
  /** An API token with the role viewer, for daemons with `restapi.protect_reads`. */
  readonly endpointToken?: string | undefined;
  /** Addresses of all PostgreSQL servers, as an array or separated by commas. */
  readonly hosts?: string | readonly Host[] | undefined;
  /** How many calls may wait for a server, and how many for each pool. Default: 10000. */
  readonly maxWaiting?: number | undefined;
  /** Time between health checks. Default: 1000. */
  readonly checkIntervalMillis?: number | undefined;
  /** How long a health check may take. Default: 3000. */
  readonly checkTimeoutMillis?: number | undefined;
}

export interface ServerInfo {
  /** The member's name with `endpoints`, `host:port` with `hosts`. */
  readonly name: string;
  readonly host: string;
  readonly port: number;
}

export interface ServerStatus extends ServerInfo {
  /** `rejected`: out of recovery, but not accepted as the primary. */
  readonly role: 'primary' | 'replica' | 'rejected' | 'unknown';
  readonly timeline: number | null;
  readonly lagBytes: number | null;
  readonly lagMillis: number | null;
  readonly noloadbalance: boolean;
  /** Why the last health check failed. */
  readonly error: string | null;
}

export interface ClusterStatus {
  readonly state: 'connecting' | 'ready' | 'no_primary' | 'closed';
  readonly primary: ServerInfo | null;
  readonly servers: readonly ServerStatus[];
  readonly endpoints: readonly { readonly url: string; readonly error: string | null }[];
}

export interface Counters {
  queries: number;
  transactions: number;
  replicaReads: number;
  primaryReads: number;
  retries: number;
  outcomeUnknown: number;
  unavailable: number;
  failovers: number;
}

export interface ClusterMetrics extends Readonly<Counters> {
  /** Calls that are waiting for a server or a connection. */
  readonly waiting: number;
  readonly connections: number;
  readonly idleConnections: number;
}

export interface FailoverEvent {
  readonly from: ServerInfo;
  readonly to: ServerInfo;
  readonly timeline: number;
  /** How long the client knew of no primary. */
  readonly durationMillis: number;
}

export interface ClusterEvents {
  /** A primary was found: the first, a new one, or the same one again. */
  primary: [server: ServerInfo];
  primaryLost: [server: ServerInfo];
  /** Another server is the primary, after a failover or a switchover. */
  failover: [event: FailoverEvent];
}

/** pg.Pool's events, for the connections to all servers except those of the health checks. */
export interface PoolEvents {
  connect: [client: PoolClient];
  acquire: [client: PoolClient];
  release: [error: Error, client: PoolClient];
  remove: [client: PoolClient];
  /** An idle connection failed, and has been discarded. */
  error: [error: Error, client: PoolClient];
}

export type TransactionCallback<T> = (client: ClientBase) => T | Promise<T>;
