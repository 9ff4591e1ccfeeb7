/** Waiting until processes are gone, and ending those that have no postmaster. */
import type { Clock } from '../../base/clock.ts';
import {
  allProcesses,
  directoryKey,
  isAlive,
  type ProcessIdentity,
  processArguments,
  signalProcess,
} from '../../base/proc.ts';
import { toolSessions } from '../exec/run.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';

/** From look to look, ms: a process that is no child gives no event. */
const LOOK_MS = 10;

/** True when it is gone, false when it still lives after `timeoutMs`. */
export async function waitUntilGone(
  clock: Clock,
  processes: readonly ProcessIdentity[],
  timeoutMs: number,
): Promise<boolean> {
  const deadline = clock.now() + timeoutMs;
  let left = processes.filter(isAlive);
  while (left.length > 0) {
    if (clock.now() >= deadline) return false;
    await clock.wait(LOOK_MS);
    left = left.filter(isAlive);
  }
  return true;
}

/** Tools that write in a data directory and outlive the agent that started them (field D62). */
const WRITERS = ['initdb', 'pg_basebackup', 'pg_rewind'] as const;

/**
 * Ends tools that a former agent left at work on this data directory: beside them no other work
 * can begin. Their descendants go too: pg_rewind starts a server of its own. The whole session goes only
 * if it was started for this directory; it may be an operator's login.
 * @throws PostgresError some are still there after `timeoutMs`
 */
export async function endStrayTools(parts: Parts, timeoutMs: number): Promise<number> {
  const { places, tools, clock } = parts;
  const names = new Set(WRITERS.map((tool) => tools.nameOf(tool).split('/').pop()?.slice(0, 15)));
  const isOurs = (argument: string): boolean => {
    const path = argument.slice(argument.indexOf('=') + 1);
    const folders = [places.dataDir, places.stateDir];
    return path === places.dataDir || folders.some((folder) => path.startsWith(`${folder}/`));
  };
  const everybody = allProcesses().filter(({ session }) => !toolSessions().has(session));
  // In another container the same path is another directory.
  const worksHere = (pid: number): boolean =>
    processArguments(pid).some(isOurs) &&
    directoryKey(`/proc/${pid}/root${places.stateDir}`) === directoryKey(places.stateDir);
  const found = new Set(
    everybody.filter(({ command, pid }) => names.has(command) && worksHere(pid)),
  );
  const sessions = new Set([...found].map(({ session }) => session).filter(worksHere));
  for (const { pid } of found)
    for (const other of everybody)
      if (other.parent === pid || sessions.has(other.session)) found.add(other);
  const stray = [...found];
  for (const process of stray) signalProcess(process, 'SIGKILL');
  if (await waitUntilGone(clock, stray, timeoutMs)) return stray.length;
  throw new PostgresError('programs started by the previous daemon have not exited after SIGKILL');
}

/**
 * SIGKILL to the processes of this data directory that have no living postmaster; waits until they
 * are gone. A new postmaster refuses to start beside them, and they go on acknowledging (protocol
 * 0.5). Returns how many there were.
 * @throws PostgresError some are still there after `timeoutMs`
 */
export async function endOrphans(parts: Parts, timeoutMs: number): Promise<number> {
  const { clock, instance, postmaster, places } = parts;
  const deadline = clock.now() + timeoutMs;
  const killed = new Set<string>();
  for (;;) {
    await postmaster.look();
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
