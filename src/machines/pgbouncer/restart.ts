/** Stops this machine's PgBouncer, and lets its clients' transactions end first. */

import { clock } from '../../base/clock.ts';
import { signalProcess } from '../../base/proc.ts';
import { waitUntilGone } from '../../postgres/process/wait-for-exit.ts';
import type { Layout } from '../layout.ts';
import type { Machine } from '../settings.ts';
import { processesOf } from '../system/processes.ts';
import { pgbouncerConsole } from './connection.ts';

const COMMAND_MS = 5000;

/** A failure is ignored: PAUSE does not return while a transaction is open, and the restart must go ahead. */
export async function tellPgBouncer(
  machine: Machine,
  command: 'PAUSE' | 'RECONNECT',
): Promise<void> {
  if (processesOf(machine.layout, 'pgbouncer').length === 0) return;
  const admin = pgbouncerConsole(machine);
  await admin.run(command).catch(() => undefined);
  admin.close();
}

export async function stopPgBouncer(layout: Layout): Promise<void> {
  const found = processesOf(layout, 'pgbouncer');
  // Since version 1.23, PgBouncer waits for its clients after the first signal.
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    for (const one of found) signalProcess(one, signal);
  if (await waitUntilGone(clock, found, COMMAND_MS)) return;
  for (const one of found) signalProcess(one, 'SIGKILL');
}
