/**
 * Handles a `restore_command` that hangs, as when the archive's host has failed. Recovery cannot be interrupted
 * while it waits, and shuts down if the command is killed. So the server is killed and runs without the archive
 * for a while (`Configuration.suspendArchive`).
 */

import type { ProcessIdentity } from '../../base/proc.ts';
import { DEFAULT_STALL_MS, ProgressWatch } from '../../base/progress.ts';
import type { Upstream } from '../../core/model/model.ts';
import type { Parts } from '../parts.ts';
import { recoveryProgress } from '../process/children.ts';
import { leaveStandby } from '../process/stop.ts';

/**
 * With a leader, a starting standby waits this many times `stall_timeout`: no election waits for it, and it may
 * need WAL that only the archive has.
 */
const WITH_LEADER_FACTOR = 10;
/** Interval between checks, each of which scans all processes. */
const POLL_MS = 5000;

/**
 * Kills a standby that waits for a recovery command. Returns a suffix for the error message, or '' if none was
 * running.
 */
export async function killIfRestoreHangs(parts: Parts): Promise<string> {
  const { instance, postmaster, configuration, session } = parts;
  const running = postmaster.current();
  const command = running === null ? null : instance.recoveryCommand(running);
  if (command === null) return '';
  configuration.suspendArchive();
  instance.kill(running);
  session.reset();
  await leaveStandby(parts);
  return `: restore_command hangs (process ${command.pid}); PostgreSQL is started again without it`;
}

/** Returns a check of whether a starting standby waits for a command that has stopped delivering data. */
export function archiveWatch(
  parts: Parts,
  server: ProcessIdentity,
  upstream: Upstream | null,
  stallMs: number = DEFAULT_STALL_MS,
): () => boolean {
  const { clock, instance } = parts;
  const watch = new ProgressWatch(clock, {
    stallMs: stallMs * (upstream === null ? 1 : WITH_LEADER_FACTOR),
  });
  let nextCheck = clock.now();
  return () => {
    const now = clock.now();
    if (now < nextCheck) return false;
    nextCheck = now + POLL_MS;
    const command = instance.recoveryCommand(server);
    if (command === null) return false;
    watch.note(`${command.pid}:${command.startTicks} ${recoveryProgress(parts, server)}`);
    return watch.expired() !== null;
  };
}
