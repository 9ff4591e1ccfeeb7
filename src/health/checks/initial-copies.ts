/** Remedies for the slots of a subscription's initial copy and of an import. They are in use while they are inactive. */
import { TABLE_SYNC } from '../../core/slots/consumer-slots.ts';
import { type Facts, leaderOf, type Step, step } from '../facts.ts';
import { literal, psql } from '../remedies.ts';

/** Null: the slot is not that of a table. */
function stateQuery(slot: string): string | null {
  const [, subscription, table] = TABLE_SYNC.exec(slot) ?? [];
  if (subscription === undefined) return null;
  return `SELECT srrelid::regclass, srsubstate FROM pg_subscription_rel WHERE srsubid = ${subscription} AND srrelid = ${table}`;
}

export function releaseInitialCopy(facts: Facts, member: string, slot: string): Step[] {
  const query = stateQuery(slot);
  const drop = `SELECT pg_drop_replication_slot(${literal(slot)})`;
  if (query === null && member !== leaderOf(facts))
    return [step('No import reads from a standby. Drop the slot', psql(facts, member, [drop]))];
  if (query === null)
    return [
      step(
        `${slot} belongs to an import from this cluster. Let it finish, or repeat its command with --cleanup.`,
      ),
    ];
  // The worker names its connection after the slot, unless the subscription sets application_name. Its COPY shows then.
  const isCopying = `SELECT FROM pg_stat_activity WHERE backend_type = 'walsender'
    AND (application_name = ${literal(slot)} OR query ~ '^COPY')`.replace(/\s+/g, ' ');
  return [
    step(
      `${slot} belongs to a subscription's initial copy of a table, and the subscriber drops it when that is complete. In the subscriber's database, this shows the table: ${query}`,
    ),
    step(
      `Only if that shows no row or the state r, drop the slot on ${member}. The command does nothing during a copy`,
      psql(facts, member, [`${drop} WHERE NOT EXISTS (${isCopying})`]),
    ),
  ];
}

/** After the slot was lost. Null: it is not that of a table. */
export function repeatInitialCopy(slot: string): Step[] | null {
  const query = stateQuery(slot);
  if (query === null) return null;
  return [
    step(
      `${slot} belonged to a subscription's initial copy of a table. In the subscriber's database, this shows the table: ${query}`,
    ),
    step(
      'If it stays in the state f, the table receives no changes. Remove it from the publication and refresh the subscription; then empty it on the subscriber, add it again and refresh again. In any other state, the slot is no longer needed.',
    ),
  ];
}
