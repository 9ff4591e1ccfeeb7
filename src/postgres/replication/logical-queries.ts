/** SQL for logical replication slots. */
import { escapeLiteral } from 'pg';
import { formatLsn, parseLsn } from '../../core/model/lsn.ts';
import type { Upstream } from '../../core/model/model.ts';
import { DETECTS_CONFLICTS, type ServerSlots } from '../../core/slots/logical-plan.ts';
import type { Parts } from '../parts.ts';
import { PostgresError, type UpstreamQueryOptions } from '../postgres.ts';
import { ACTIVITY, SLOTS, slotFlag } from '../sql/lock-free-views.ts';
import type { Session } from '../sql/session.ts';
import { FORK_SQL, LISTED_SQL, MARK_FILE, MARK_SQL } from './slot-files.ts';

export const QUERY_MS = 2000;

/** Null on a standby. */
export const WAL_END = 'CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_insert_lsn() END';

/**
 * Whether the logical slot `s` is usable, on a standby after a promotion (see `unsafeCopies`). The rewind user may run
 * this.
 */
export const IS_USABLE = `NOT temporary AND wal_status IS DISTINCT FROM 'lost' AND confirmed_flush_lsn IS NOT NULL
  AND CASE WHEN ${slotFlag('failover')} OR NOT pg_is_in_recovery() THEN true
    ELSE confirmed_flush_lsn <= pg_last_wal_replay_lsn()
      AND (current_setting('server_version_num')::int >= ${DETECTS_CONFLICTS}
        OR coalesce(pg_read_binary_file('pg_replslot/' || slot_name || '/${MARK_FILE}', 0, 16, true), 'safe') = 'safe') END`;

export interface SlotsAnswer extends ServerSlots {
  /** Changes when the server is restarted. */
  readonly started: string;
  readonly standbySlots: string;
  readonly systemIdentifier: string;
}

function slotsSql(mark: string, fork = 'NULL', listed = 'false'): string {
  return `SELECT json_build_object('version', current_setting('server_version_num')::int,
    'inRecovery', pg_is_in_recovery(), 'walLevel', current_setting('wal_level'),
    'standbySlots', coalesce(current_setting('synchronized_standby_slots', true), ''),
    'started', pg_postmaster_start_time(),
    'systemIdentifier', (SELECT system_identifier::text FROM pg_control_system()),
    'slots', (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'type', slot_type,
      'database', database, 'plugin', plugin, 'active', active,
      'lost', coalesce(wal_status = 'lost', false),
      'failover', ${slotFlag('failover')}, 'synced', ${slotFlag('synced')},
      'twoPhase', ${slotFlag('two_phase')}, 'temporary', temporary, 'forkLsn', ${fork}, 'listed', ${listed},
      'catalogXmin', catalog_xmin::text::bigint, 'confirmedLsn', confirmed_flush_lsn - '0/0'::pg_lsn,
      'mark', ${mark})), '[]') FROM pg_replication_slots s),
    'endLsn', ${WAL_END} - '0/0'::pg_lsn)::text AS answer`;
}

function parseSlots(answer: string | null | undefined): SlotsAnswer {
  if (!answer) throw new PostgresError('PostgreSQL returned no list of replication slots');
  return JSON.parse(answer) as SlotsAnswer;
}

export async function localSlots(session: Session): Promise<SlotsAnswer> {
  const [row] = await session.query(slotsSql(MARK_SQL, FORK_SQL, LISTED_SQL), QUERY_MS);
  return parseSlots(row?.answer);
}

/** Null: that server is not the primary of this cluster. @throws PostgresError */
export async function primarySlots(
  { upstreams }: Parts,
  primary: Upstream,
  systemIdentifier: string,
  how: UpstreamQueryOptions,
): Promise<SlotsAnswer | null> {
  const found = parseSlots(await upstreams.select(primary, slotsSql('NULL'), QUERY_MS, how));
  return found.inRecovery || found.systemIdentifier !== systemIdentifier ? null : found;
}

/** The members that have a slot of this name. @throws PostgresError one does not answer */
export async function holdersOf(
  { upstreams }: Parts,
  name: string,
  members: readonly Upstream[],
): Promise<readonly string[]> {
  const sql = forSlot(name, 'slot_type AS answer');
  const answers = await Promise.all(
    members.map((member) => upstreams.select(member, sql, QUERY_MS, { waitForLogin: true })),
  );
  return members
    .filter((_member, index) => answers[index] === 'logical')
    .map((member) => member.name);
}

/** Returns no row while replay has not reached the slot's own position. */
export function advanceSql(name: string, to: number): string {
  return `SELECT pg_replication_slot_advance(slot_name,
      greatest(confirmed_flush_lsn, least('${formatLsn(to)}', pg_last_wal_replay_lsn())))
    FROM ${SLOTS} WHERE slot_name = ${escapeLiteral(name)} AND pg_is_in_recovery()
      AND confirmed_flush_lsn <= pg_last_wal_replay_lsn()`;
}

/** Calls a function for the slot, if the slot exists. */
export function forSlot(name: string, call: string): string {
  return `SELECT ${call} FROM ${SLOTS} WHERE slot_name = ${escapeLiteral(name)}`;
}

/** The LSN from which the connected consumer asked to stream. Null: it named none, or PostgreSQL does not show it. */
export async function requestedLsn(session: Session, name: string): Promise<number | null> {
  const query = `(SELECT query FROM ${ACTIVITY} a WHERE pid = active_pid) AS query`;
  const [row] = await session.query(forSlot(name, query), QUERY_MS);
  const lsn = /^START_REPLICATION\s+SLOT\s+\S+\s+LOGICAL\s+([\da-f]+\/[\da-f]+)/i.exec(
    row?.query ?? '',
  )?.[1];
  return (lsn && parseLsn(lsn)) || null;
}
