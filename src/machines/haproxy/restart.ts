/** Reloads HAProxy, which also runs a newly installed program, and ends the processes that a reload leaves behind. */
import { clock } from '../../base/clock.ts';
import { type ProcessEntry, signalProcess } from '../../base/proc.ts';
import { logCommand } from '../../base/system-commands.ts';
import { pollUntil } from '../../base/wait.ts';
import { waitUntilGone } from '../../postgres/process/wait-for-exit.ts';
import type { Layout } from '../layout.ts';
import { tellPgBouncer } from '../pgbouncer/restart.ts';
import type { Machine } from '../settings.ts';
import { processesOf } from '../system/processes.ts';

const RELOAD_MS = 20_000;
const SESSIONS_MS = 5000;

interface HaproxyProcesses {
  readonly master: ProcessEntry | undefined;
  readonly worker: ProcessEntry | undefined;
  /** The workers from before a reload, newest first. */
  readonly former: readonly ProcessEntry[];
}

export function haproxyProcesses(layout: Layout): HaproxyProcesses {
  const all = processesOf(layout, 'haproxy').filter(({ command }) => command.startsWith('haproxy'));
  const [worker, ...former] = all
    .filter(({ parent }) => all.some(({ pid }) => pid === parent))
    .sort((a, b) => b.startTicks - a.startTicks);
  return { master: all.find(({ pid }) => pid === worker?.parent), worker, former };
}

/** No connection is refused or closed. Does nothing if HAProxy does not run. @throws Error the reload failed */
export async function reloadHaproxy({ layout }: Pick<Machine, 'layout'>): Promise<void> {
  const { master, worker } = haproxyProcesses(layout);
  if (master === undefined) return;
  signalProcess(master, 'SIGUSR2');
  const hasNewWorker = (): boolean =>
    ![undefined, worker?.pid].includes(haproxyProcesses(layout).worker?.pid);
  if (await pollUntil(clock, { limitMs: RELOAD_MS }, hasNewWorker)) return;
  throw new Error(`HAProxy has not started a new process; see ${logCommand('tenure-haproxy')}`);
}

/** PgBouncer first moves its connections to the new process, between its clients' transactions. */
export async function endFormerWorkers(machine: Machine): Promise<void> {
  const { former } = haproxyProcesses(machine.layout);
  await tellPgBouncer(machine, 'RECONNECT');
  if (await waitUntilGone(clock, former, SESSIONS_MS)) return;
  for (const one of former) signalProcess(one, 'SIGTERM');
  await waitUntilGone(clock, former, SESSIONS_MS);
}
