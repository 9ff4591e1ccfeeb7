/** Where a standby gets its WAL from, as `replication_state` reports it. */

/**
 * Replaces `streaming` in the state of a walreceiver or walsender if the standby has replayed more than its upstream has
 * written. PostgreSQL accepts such a connection within one segment, but the standby holds other data than its upstream.
 */
export const AHEAD = 'ahead';

interface Standby {
  readonly inRecovery: boolean;
  readonly walReceiver: { readonly status: string } | null;
  readonly hasRestoreCommand?: true;
}

/** Null: a primary, or a standby that neither streams nor has a restore_command. */
export function replicationState(sql: Standby): 'streaming' | 'in archive recovery' | null {
  if (!sql.inRecovery) return null;
  if (sql.walReceiver?.status === 'streaming') return 'streaming';
  return sql.hasRestoreCommand ? 'in archive recovery' : null;
}
