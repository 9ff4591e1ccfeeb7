/**
 * Keeps a bad link from moving the role back and forth.
 *
 * A standby cannot tell a dead leader from a link that is down. But a leader that is alive drops the lost standby from
 * `/sync` after `standby_timeout`, which voids that standby's vote. A member that was itself deposed a moment ago
 * therefore votes only after that time. The takeover from a dead leader takes a few seconds longer, and one from a live
 * leader does not happen.
 *
 * Where a takeover needs several votes, one bad link cannot cause it. The wait then applies only once half of
 * `takeover_limit` is used up, which keeps the rest for a leader that is dead.
 *
 * A sick leader still answers, so no wait would show whose fault it is. The deposed member then votes only after another
 * standby has, which rules its own link out.
 */
import { isReported } from '../model/takeover.ts';
import type { Situation } from '../situation.ts';
import { openVotes } from './votes.ts';

/** The time that a live leader gets to write `/sync` after its wait for the standby. */
const WRITE_MS = 2000;

/** Why this synchronous standby does not vote yet, although it finds the leader unreachable; null: it votes. */
export function whyVoteIsHeldBack({ observation, cluster }: Situation): string | null {
  const { unreachable, memory, settings, now } = observation;
  if (unreachable === undefined || unreachable.how === 'refused') return null;
  if (memory.gaveWay?.reason !== 'takeover') return null;
  const halfUsed =
    (cluster.takeovers?.length ?? 0) >= Math.floor((settings.takeover?.limit ?? 0) / 2);
  if (cluster.sync?.quorum !== 0 && !halfUsed) return null;
  const why = 'this member was deposed a moment ago, and the fault may be in the link';
  if (isReported(unreachable.how))
    return openVotes(cluster).some(({ name }) => name !== observation.name) ? null : why;
  const waitMs = (settings.standbyTimeoutMs ?? settings.ttlMs / 2) + WRITE_MS;
  return now - unreachable.heardAt < waitMs ? why : null;
}
