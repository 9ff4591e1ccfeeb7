/** What a promotion does for the consumers of logical slots. */
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { LogicalSlotsChange } from '../../core/model/logical-slots.ts';
import { LEFT_OVER } from '../../core/slots/logical-plan.ts';
import type { Parts } from '../parts.ts';
import { type Session, sqlState } from '../sql/session.ts';
import { forSlot, QUERY_MS } from './logical-queries.ts';
import { writeFork } from './slot-files.ts';

const OBJECT_IN_USE = '55006';
const RETRY_MS = 20;

export function mayHaveBeenAhead(slot: string): string {
  return `the consumer of logical slot ${slot} may have been ahead of the standby that a failover promoted, so it may miss committed rows and have rows that the cluster lacks; resynchronize it (see tenurectl doctor)`;
}

/** Runs before a consumer can connect. @throws as Session.query */
export async function preparePromotion(
  parts: Parts,
  { leftovers = [], discard = {}, forks = {}, lost = [] }: LogicalSlotsChange,
): Promise<void> {
  const { log, places, session } = parts;
  for (const name of leftovers) {
    log('info', `dropping logical slot ${name} before the promotion: ${LEFT_OVER}`);
    await discardSlot(parts, session, name);
  }
  for (const [name, why] of Object.entries(discard)) {
    log('error', `dropping logical slot ${name} before the promotion: ${why}`);
    await discardSlot(parts, session, name);
  }
  for (const name of lost)
    log(
      'error',
      `logical slot ${name} is lost in this promotion: this member has no usable copy; create it again and resynchronize its consumer`,
    );
  // A slow or full disk must not leave the cluster without a primary.
  const writes = Object.entries(forks).map(([name, lsn]) =>
    within(parts.clock, QUERY_MS, 'pg_replslot', writeFork(places.dataDir, name, lsn)).catch(
      (error: unknown) => {
        if (lsn !== null)
          log('error', `${mayHaveBeenAhead(name)}; could not record this: ${messageOf(error)}`);
      },
    ),
  );
  await Promise.all(writes);
}

/** Drops a slot even if it is in use. @throws as Session.query */
export async function discardSlot({ clock }: Parts, session: Session, name: string): Promise<void> {
  const deadline = clock.now() + QUERY_MS;
  for (;;) {
    try {
      await session.query(forSlot(name, 'pg_drop_replication_slot(slot_name)'), QUERY_MS);
      return;
    } catch (error) {
      if (sqlState(error) !== OBJECT_IN_USE || clock.now() >= deadline) throw error;
    }
    await session.query(forSlot(name, 'pg_terminate_backend(active_pid)'), QUERY_MS);
    await clock.wait(RETRY_MS);
  }
}

/**
 * A consumer may have received commits that never reached this server. It resumes after them, and would skip
 * new commits with lower LSNs. Starting a new WAL segment puts new commits beyond that position, unless the
 * consumer was further ahead (core/slots/forks.ts reports both cases). Never rejects.
 */
export async function skipLostWal({ session, log }: Parts): Promise<void> {
  try {
    await session.query('SELECT pg_switch_wal()', QUERY_MS);
  } catch (error) {
    log('warning', `could not switch the WAL segment after the promotion: ${messageOf(error)}`);
  }
}
