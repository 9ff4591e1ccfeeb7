/** Commands for this machine's PgBouncer that make a restart gentler. */
import { pgbouncerConnection } from '../service/pgbouncer-connection.ts';
import { processesOf } from '../service/processes.ts';
import type { Machine } from '../settings.ts';

const COMMAND_MS = 5000;

/** A failure is ignored: PAUSE does not return while a transaction is open, and the restart must go ahead. */
export async function tellPgBouncer(
  machine: Machine,
  command: 'PAUSE' | 'RECONNECT',
): Promise<void> {
  const { layout, address, ports } = machine;
  if (processesOf(layout, 'pgbouncer').length === 0) return;
  const admin = pgbouncerConnection(layout, { host: address, port: ports.pgbouncer }, 'pgbouncer');
  await admin.query(command, COMMAND_MS).catch(() => undefined);
  admin.close();
}
