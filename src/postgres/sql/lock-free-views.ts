/**
 * What pg_stat_activity, pg_stat_replication and pg_replication_slots are made of. The views also read pg_authid and
 * pg_database, and wait for whoever has locked these (VACUUM FULL, for one). A standby has the lock of its primary too,
 * for ever if that is lost: it could not say where it is, and nobody would be elected.
 */
export const ACTIVITY = 'pg_stat_get_activity(NULL)';
export const SENDERS = 'pg_stat_get_wal_senders()';
export const SLOTS = 'pg_get_replication_slots()';
