/** The output of pg_controldata for a server that was shut down. */
export const CONTROL = `pg_control version number: 1300
Database cluster state: shut down
Database system identifier: 7
Latest checkpoint's TimeLineID: 1
Latest checkpoint location: 0/2000060
Latest checkpoint's REDO location: 0/2000060
Minimum recovery ending location: 0/0
Backup start location: 0/0
Min recovery ending loc's timeline: 0
Data page checksum version: 1
wal_log_hints setting: on
max_connections setting: 100
max_worker_processes setting: 8
max_wal_senders setting: 10
max_prepared_xacts setting: 0
max_locks_per_xact setting: 64
Bytes per WAL segment: 16777216`;
