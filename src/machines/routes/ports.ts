/** Closes and opens this machine's ports for clients, and takes standbys out of its reads. Each act can be repeated. */
import { createEmpty, exists, removeIfThere } from '../../base/files.ts';
import { signalProcess } from '../../base/proc.ts';
import { haproxyProcesses } from '../haproxy/restart.ts';
import { askHaproxy } from '../haproxy/socket.ts';
import { type Statistics, type StatisticsRow, serversIn } from '../haproxy/statistics.ts';
import { stopPgBouncer } from '../pgbouncer/restart.ts';
import { type Machine, readMachine } from '../settings.ts';
import { processesOf } from '../system/processes.ts';
import type { Closure } from './decide.ts';

/** @param statistics null if HAProxy does not answer */
export async function closePorts(
  { layout }: Machine,
  closure: Closure,
  statistics: Statistics | null,
): Promise<void> {
  const wasOpen = !(await exists(layout.portsClosed));
  if (wasOpen) await createEmpty(layout.portsClosed, 0o600);
  // The processes from before a reload take no commands.
  if (wasOpen && closure.path !== null)
    for (const one of haproxyProcesses(layout).former) signalProcess(one, 'SIGTERM');
  // The commands are repeated, because a reload of HAProxy opens its ports, and held connections still arrive.
  if (statistics !== null) await askHaproxy(layout, closingCommands(statistics, closure));
  if (processesOf(layout, 'pgbouncer').length === 0) return;
  // A PgBouncer that the operator has set up by hand might not be started again.
  if ((await readMachine(layout)).cluster.pgbouncer) await stopPgBouncer(layout);
}

/** The port for reads stays open while a standby takes them, and sessions stay while their own path works. */
function closingCommands(statistics: Statistics, { path }: Closure): string[] {
  const hasStandby = serversIn(statistics, 'replicas').some((one) => one.status.startsWith('UP'));
  const hanging = serversIn(statistics, 'primary').filter(
    ({ host, scur }) => host === path && scur > 0,
  );
  return [
    'disable frontend primary',
    `${hasStandby ? 'enable' : 'disable'} frontend replicas`,
    ...hanging.map(({ svname }) => `shutdown sessions server primary/${svname}`),
  ];
}

/** bin/tenure-pgbouncer starts PgBouncer within a second. */
export async function openPorts({ layout }: Machine): Promise<void> {
  if (processesOf(layout, 'haproxy').length > 0)
    await askHaproxy(layout, ['enable frontend primary', 'enable frontend replicas']);
  await removeIfThere(layout.portsClosed);
}

/**
 * This stops the server's checks instead of changing its administrative state, which belongs to the operator. After
 * maintenance, a server would also get reads before its first check.
 */
export async function excludeFromReads(
  { layout }: Machine,
  { svname }: StatisticsRow,
): Promise<void> {
  const server = `replicas/${svname}`;
  await askHaproxy(layout, [
    `disable health ${server}`,
    `set server ${server} health down`,
    `shutdown sessions server ${server}`,
  ]);
}

export async function includeInReads(
  { layout }: Machine,
  { svname }: StatisticsRow,
): Promise<void> {
  await askHaproxy(layout, [`enable health replicas/${svname}`]);
}
