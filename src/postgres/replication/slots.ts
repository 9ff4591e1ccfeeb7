/** Manages the local server's physical replication slots. */
import { escapeLiteral } from 'pg';
import { messageOf } from '../../base/errors.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import { PostgresError, type SlotChange } from '../postgres.ts';
import { SLOTS } from '../sql/lock-free-views.ts';
import type { Session } from '../sql/session.ts';

const TIMEOUT_MS = 2000;

/**
 * Creates, drops and advances physical slots. One failure does not stop the other changes. Active slots are
 * neither dropped nor advanced.
 * @throws PostgresError listing all failures
 */
export async function changeSlots(session: Session, change: SlotChange): Promise<void> {
  const failures: string[] = [];
  const attempt = async (what: string, sql: string): Promise<void> => {
    try {
      await session.query(sql, TIMEOUT_MS);
    } catch (error) {
      failures.push(`${what}: ${messageOf(error)}`);
    }
  };
  const { renew = [] } = change;
  // A renewed slot is created right after its drop, because a standby that reconnects in between finds none.
  const drop = async (name: string): Promise<void> =>
    await attempt(
      `dropping slot ${name}`,
      `SELECT pg_drop_replication_slot(slot_name) FROM ${SLOTS}
         WHERE slot_name = ${escapeLiteral(name)} AND NOT active`,
    );
  for (const name of [...change.create, ...renew]) {
    if (renew.includes(name)) await drop(name);
    const slot = escapeLiteral(name);
    await attempt(
      `creating slot ${name}`,
      `SELECT pg_create_physical_replication_slot(${slot}, true)
         WHERE NOT EXISTS (SELECT FROM ${SLOTS} WHERE slot_name = ${slot})`,
    );
  }
  for (const name of change.drop) await drop(name);
  for (const [name, lsn] of Object.entries(change.advance)) {
    const target = `'${formatLsn(lsn)}'::pg_lsn`;
    // Never advance beyond the local WAL: the slot would no longer retain what the member needs (field D57).
    await attempt(
      `advancing slot ${name}`,
      `SELECT pg_replication_slot_advance(slot_name, ${target}) FROM ${SLOTS}
         WHERE slot_name = ${escapeLiteral(name)} AND slot_type = 'physical' AND NOT active
           AND restart_lsn < ${target}
           AND ${target} <= CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
                                 ELSE pg_current_wal_flush_lsn() END`,
    );
  }
  if (failures.length > 0) throw new PostgresError(failures.join('; '));
}
