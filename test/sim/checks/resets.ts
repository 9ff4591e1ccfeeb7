/** An outage of the store alone must not make the watchdog reset a machine (field D4). */
import type { SimNode } from '../node.ts';
import type { Watched } from './watched.ts';

/** For a daemon to see that its server has ended, ms. */
const NOTICE_MS = 1000;

export function watchResets({ world, nodes, violate }: Watched): void {
  for (const node of nodes)
    node.onReset = (heardAt) => {
      if (!node.watchdog?.doomed && isNeedless(node, heardAt, world.scheduler.now))
        violate('needless reset', `${node.name} takes no writes, and its watchdog was left on`);
    };
}

/** The daemon that it last heard has run ever since, and could see that nothing takes writes. */
function isNeedless({ daemon, server, disk }: SimNode, heardAt: number, now: number): boolean {
  if (daemon?.process.runs !== true || disk.hangs !== null || server.deaf) return false;
  const { startedAt, resumedAt } = daemon.process;
  // The end of the daemon before it was a keep-alive, perhaps in the same instant.
  if (startedAt >= heardAt) return false;
  if (Math.max(resumedAt, disk.hungUntil, server.wentOnAt) > heardAt) return false;
  const quiet = server.state === 'standby' || (!server.alive && server.orphans === 0);
  return quiet && now - server.since > NOTICE_MS;
}
