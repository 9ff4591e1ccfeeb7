/**
 * The functions behind pg_stat_activity, pg_stat_replication and pg_replication_slots. The views also read pg_authid
 * and pg_database, and so wait for locks on them, as from VACUUM FULL. A standby replays such a lock and keeps it for
 * ever if the primary is lost. It could then not report its LSN, and no member would be elected.
 */
export const ACTIVITY = 'pg_stat_get_activity(NULL)';
export const SENDERS = 'pg_stat_get_wal_senders()';
export const SLOTS = 'pg_get_replication_slots()';

/** A column of the slot `s` that older versions of PostgreSQL lack, and that is false there. */
export function slotFlag(column: 'failover' | 'synced' | 'two_phase'): string {
  return `(slot_type = 'logical' AND to_jsonb(s) @> '{"${column}":true}')`;
}

/** See `SlotFacts.definition`. Null for a physical slot `s`. */
export const SLOT_DEFINITION = `datoid || ' ' || plugin || CASE WHEN ${slotFlag('two_phase')} THEN ' two_phase' ELSE '' END`;
