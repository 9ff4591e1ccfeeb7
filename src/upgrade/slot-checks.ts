/** What keeps pg_upgrade from carrying the primary's logical slots over. It can do that from PostgreSQL 17 on. */
import type { Parts } from '../postgres/parts.ts';
import { select } from '../replacement/inspect.ts';

export const CARRIES_SLOTS = 17;

/** A connected consumer reads the rest of the WAL during the shutdown. */
const UNUSED = `SELECT coalesce(json_agg(s ORDER BY name), '[]') AS slots FROM (SELECT slot_name AS name, database
  FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT active) s`;

/** The slots that no consumer reads, and that have changes left. pg_upgrade would find them only after the shutdown. */
export async function findUnreadSlots(parts: Parts): Promise<string[]> {
  const { slots } = await select<{ slots: { name: string; database: string }[] }>(parts, UNUSED);
  const unread: string[] = [];
  for (const [index, { name, database }] of slots.entries()) {
    // The slot's own plugin may need options. This one reports every transaction, as pg_upgrade counts them.
    // A slot's name has only letters, digits and underscores.
    const copy = `pg_copy_logical_replication_slot('${name}', 'tenure_check_${index}', true, 'test_decoding')`;
    const sql = `SELECT EXISTS (SELECT FROM ${copy} c, pg_logical_slot_peek_binary_changes(c.slot_name, NULL, 1)) AS found`;
    // Without that plugin or a free slot, pg_upgrade decides.
    const answer = await select<{ found: boolean }>(parts, sql, database).catch(() => null);
    if (answer?.found) unread.push(name);
  }
  return unread;
}
