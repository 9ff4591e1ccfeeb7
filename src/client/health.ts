/** The client's queries about role and WAL position. They need no privileges. */
import type { Connection } from './connection.ts';

export interface Position {
  readonly timeline: number;
  readonly lsn: bigint;
}

/** On a standby, `timeline` is a lower bound: pg_control follows a timeline switch late. */
export interface Health extends Position {
  readonly systemId: string;
  readonly standby: boolean;
  readonly hasWalReceiver: boolean;
  /** The server's daemon says that it takes no reads. */
  readonly noloadbalance?: boolean;
  /** Null without the privileges of pg_read_all_stats. */
  readonly receivedTimeline: number | null;
  /** The server's site is in a drill, or has not been the primary site since one. */
  readonly drill?: 'open' | 'ended' | undefined;
  /** Whether `default_transaction_read_only` is on for this client. */
  readonly readOnlyByDefault?: boolean;
  /** When the check was sent and answered, on the monotonic clock. */
  readonly sentAt: number;
  readonly answeredAt: number;
}

const PRIMARY_TIMELINE = `('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int`;

const HEALTH = `SELECT standby,
  (pg_control_system()).system_identifier,
  CASE WHEN standby THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END - '0/0'::pg_lsn AS lsn,
  CASE WHEN standby
    THEN greatest((pg_control_checkpoint()).timeline_id, (pg_control_recovery()).min_recovery_end_timeline)
    ELSE ${PRIMARY_TIMELINE} END AS timeline,
  current_setting('tenure.noloadbalance', true) AS noloadbalance,
  receiver.pid, receiver.received_tli,
  current_setting('tenure.drill', true) AS drill,
  current_setting('default_transaction_read_only') AS read_only
FROM pg_is_in_recovery() AS standby LEFT JOIN pg_stat_wal_receiver AS receiver ON true`;

export async function readHealth(connection: Connection, timeoutMillis: number): Promise<Health> {
  const sentAt = performance.now();
  const row = await connection.inspect(HEALTH, timeoutMillis);
  return {
    systemId: String(row.system_identifier),
    standby: row.standby === 't',
    timeline: Number(row.timeline),
    lsn: BigInt(row.lsn ?? 0),
    hasWalReceiver: row.pid !== null,
    noloadbalance: row.noloadbalance === 'on',
    receivedTimeline: Number(row.received_tli) || null,
    drill: row.drill === 'open' || row.drill === 'ended' ? row.drill : undefined,
    readOnlyByDefault: row.read_only === 'on',
    sentAt,
    answeredAt: performance.now(),
  };
}

/** Unlike the flush position, it includes commits with synchronous_commit = off. Undefined on a standby. */
export async function readInsertPosition(
  connection: Connection,
  timeoutMillis: number,
): Promise<Position | undefined> {
  const row = await connection.inspect(
    `SELECT pg_current_wal_insert_lsn() - '0/0'::pg_lsn AS lsn, ${PRIMARY_TIMELINE} AS timeline WHERE NOT pg_is_in_recovery()`,
    timeoutMillis,
  );
  return row.lsn ? { timeline: Number(row.timeline), lsn: BigInt(row.lsn) } : undefined;
}

export async function hasReplayed(
  connection: Connection,
  lsn: bigint,
  timeoutMillis: number,
): Promise<boolean> {
  const row = await connection.inspect(
    `SELECT pg_last_wal_replay_lsn() - '0/0'::pg_lsn AS lsn`,
    timeoutMillis,
  );
  return BigInt(row.lsn ?? 0) >= lsn;
}
