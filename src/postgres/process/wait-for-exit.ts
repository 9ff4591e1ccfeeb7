/** Waits for processes to exit, and kills those that have no postmaster. */

import type { Clock } from '../../base/clock.ts';
import {
  allProcesses,
  directoryKey,
  isAlive,
  type ProcessEntry,
  type ProcessIdentity,
  processArguments,
  signalProcess,
} from '../../base/proc.ts';
import { pollUntil } from '../../base/wait.ts';
import { toolSessions } from '../exec/run.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';

/** Polling interval, ms. Only the daemon's own children produce an exit event. */
const POLL_MS = 10;

/** Returns false if any of the processes is still alive after `timeoutMs`. */
export async function waitUntilGone(
  clock: Clock,
  processes: readonly ProcessIdentity[],
  timeoutMs: number,
): Promise<boolean> {
  const times = { limitMs: timeoutMs, everyMs: POLL_MS };
  return await pollUntil(clock, times, () => !processes.some(isAlive));
}

/** Tools that write to a data directory and outlive the daemon that started them (field D62). */
const WRITERS = ['initdb', 'pg_basebackup', 'pg_rewind'] as const;
/** pgBackRest's command and its workers, which would write into the files that the next delta restore keeps. */
const RESTORE = /^restore(?::local)?$/;

/**
 * Kills tools that a previous run of the daemon left working on this data directory, and their descendants, such as
 * pg_rewind's server. A tool's whole session is killed only if it was started for this directory, because it could be
 * an operator's login.
 * @throws PostgresError some are still there after `timeoutMs`
 */
export async function killLeftoverTools(parts: Parts, timeoutMs: number): Promise<number> {
  const { places, tools, clock } = parts;
  const names = new Set(WRITERS.map((tool) => tools.nameOf(tool).split('/').pop()?.slice(0, 15)));
  const isOurs = (argument: string): boolean => {
    const path = argument.slice(argument.indexOf('=') + 1);
    const folders = [places.dataDir, places.stateDir];
    return path === places.dataDir || folders.some((folder) => path.startsWith(`${folder}/`));
  };
  const processes = allProcesses().filter(({ session }) => !toolSessions().has(session));
  // In another container the same path is another directory.
  const worksHere = (pid: number): boolean =>
    processArguments(pid).some(isOurs) &&
    directoryKey(`/proc/${pid}/root${places.stateDir}`) === directoryKey(places.stateDir);
  const restoresHere = (words: readonly string[]): boolean =>
    words.includes(`--pg1-path=${places.dataDir}`) && words.some((word) => RESTORE.test(word));
  const writes = ({ command, pid }: ProcessEntry): boolean =>
    names.has(command) || (command === 'pgbackrest' && restoresHere(processArguments(pid)));
  const found = new Set(processes.filter((one) => writes(one) && worksHere(one.pid)));
  const sessions = new Set([...found].map(({ session }) => session).filter(worksHere));
  for (const { pid } of found)
    for (const other of processes)
      if (other.parent === pid || sessions.has(other.session)) found.add(other);
  const leftovers = [...found];
  for (const process of leftovers) signalProcess(process, 'SIGKILL');
  if (await waitUntilGone(clock, leftovers, timeoutMs)) return leftovers.length;
  throw new PostgresError('programs started by the previous daemon have not exited after SIGKILL');
}

/**
 * Kills this data directory's processes that have no living postmaster, waits for them and returns their number. They
 * would keep acknowledging commits, and a new postmaster refuses to start while they exist.
 * @throws PostgresError some are still there after `timeoutMs`
 */
export async function killOrphanedProcesses(parts: Parts, timeoutMs: number): Promise<number> {
  const { clock, instance, postmaster, places } = parts;
  const deadline = clock.now() + timeoutMs;
  const killed = new Set<string>();
  for (;;) {
    await postmaster.find();
    instance.learnDirectory(places.dataDir);
    const orphans = instance.orphans(postmaster.current());
    if (orphans.length === 0) return killed.size;
    for (const orphan of orphans) {
      killed.add(`${orphan.pid}:${orphan.startTicks}`);
      signalProcess(orphan, 'SIGKILL');
    }
    if (!(await waitUntilGone(clock, orphans, deadline - clock.now()))) {
      const pids = orphans.map((orphan) => orphan.pid).join(', ');
      throw new PostgresError(
        `orphaned PostgreSQL processes ${pids} have not exited after SIGKILL`,
      );
    }
  }
}
