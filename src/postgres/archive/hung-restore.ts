/**
 * A `restore_command` that does not come back, as where the archive is on a machine that has died. Recovery waits for it,
 * whatever it is told, and takes its end by a signal for a reason to end as well: the server has to be ended, and does
 * without the archive for a while (`Configuration.giveArchiveUp`).
 */

import type { ProcessIdentity } from '../../base/proc.ts';
import { DEFAULT_STALL_MS, ProgressWatch } from '../../base/progress.ts';
import type { Upstream } from '../../core/model/model.ts';
import type { Parts } from '../parts.ts';
import { recoveryProgress } from '../process/children.ts';
import { leaveStandby } from '../process/stop.ts';

/**
 * While somebody leads, a starting standby waits this many times `stall_timeout`: no leader race waits
 * for it, and it may need what only the archive has.
 */
const BESIDE_LEADER = 10;
/** From look to look, ms: each goes through all processes. */
const LOOK_MS = 5000;

/** Ends a standby that waits for such a command. Returns what it waited for, or '' if for none. */
export async function leaveArchive(parts: Parts): Promise<string> {
  const { instance, postmaster, configuration, session } = parts;
  const running = postmaster.current();
  const command = running === null ? null : instance.recoveryCommand(running);
  if (command === null) return '';
  configuration.giveArchiveUp();
  instance.kill(running);
  session.reset();
  await leaveStandby(parts);
  return `: restore_command hangs (process ${command.pid}); PostgreSQL is started again without it`;
}

/** Tells at each call whether a starting standby waits for a command that has stopped delivering data. */
export function archiveWatch(
  parts: Parts,
  server: ProcessIdentity,
  upstream: Upstream | null,
  stallMs: number = DEFAULT_STALL_MS,
): () => boolean {
  const { clock, instance } = parts;
  const watch = new ProgressWatch(clock, {
    stallMs: stallMs * (upstream === null ? 1 : BESIDE_LEADER),
  });
  let nextLook = clock.now();
  return () => {
    const now = clock.now();
    if (now < nextLook) return false;
    nextLook = now + LOOK_MS;
    const command = instance.recoveryCommand(server);
    if (command === null) return false;
    watch.note(`${command.pid}:${command.startTicks} ${recoveryProgress(parts, server)}`);
    return watch.expired() !== null;
  };
}
