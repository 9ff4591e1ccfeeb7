/** Requests that an operator sends to this member's own REST API. */

/** The conditions of a restart. A null field matches any server. */
export interface RestartFilter {
  readonly role: 'primary' | 'standby_leader' | 'replica' | null;
  /** Restart only if `server_version_num` is below this. */
  readonly olderThan: number | null;
  /** Restart only if a setting is pending a restart. */
  readonly pendingOnly: boolean;
}

export interface RestartRequest {
  readonly do: 'restart';
  readonly id: number;
  readonly filter: RestartFilter;
  /** How long the server may take to come back; null means `primary_start_timeout`. */
  readonly timeoutMs: number | null;
}

export interface ReinitializeRequest {
  readonly do: 'reinitialize';
  readonly id: number;
  /** Cancels work in progress that can be cancelled. */
  readonly force: boolean;
  /** Clone from the leader even if another member has the `clonefrom` tag. */
  readonly fromLeader: boolean;
}

export type LocalRequest = RestartRequest | ReinitializeRequest;

/** The reply to a request. `status` and `text` are Patroni's, and `why` is Tenure's reason. */
export interface RequestAnswer {
  readonly status: number;
  readonly text: string;
  readonly why: string | null;
}

/** A scheduled restart. It applies only to the postmaster that was running when it was requested. */
export interface ScheduledRestart {
  readonly filter: RestartFilter;
  readonly timeoutMs: number | null;
  /** The requested time, in ISO 8601 with a zone. */
  readonly at: string;
  /** As PostgreSQL reports it; null if it was unknown. */
  readonly postmasterStartTime: string | null;
}
