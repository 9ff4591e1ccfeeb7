/** Holds the leader race back while a primary may have outlived its lease in a pause (rule S1). */
import { validHandover } from '../memory/last-leader.ts';
import { primaryToAsk } from '../memory/last-primary.ts';
import { hostPort } from '../model/address.ts';
import type { Decision, Observation } from '../model/model.ts';
import { decision, leaderlessMs, memberNamed, type Situation } from '../situation.ts';
import { primaryWithoutDaemon } from './live-primary.ts';

const SOON_MS = 250;
/** Each HA cycle connects to the primary, and this wait can last for hours. */
const ASK_AGAIN_MS = 1000;

/** Describes the last leader's PostgreSQL if it has answered as a primary in this HA cycle. */
export function answeringPrimary({ unfencedPrimary: server }: Observation): string | null {
  if (server === undefined) return null;
  return `PostgreSQL at ${hostPort(server.host, server.port)} still runs as a primary: start its daemon so that it becomes the leader again, or stop PostgreSQL there`;
}

/**
 * No member is promoted beside a primary that answers or sends WAL, however long that lasts. A primary that does
 * neither may be off or only cut off. The race then waits for one ttl, so that a short fault of the network decides
 * nothing, and so that the primary's daemon can learn that the pause has ended.
 */
export function awaitUnfencedPrimary(situation: Situation): Decision | null {
  const { observation, cluster, sql } = situation;
  const mayBePaused = pausedLeader(situation);
  const running =
    answeringPrimary(observation) ??
    (mayBePaused === null || observation.settings.standbyCluster
      ? null
      : primaryWithoutDaemon(sql, cluster));
  const waiting = (why: string, wakeInMs: number): Decision =>
    decision(observation, 'campaign.still-paused', why, [], wakeInMs);
  if (running !== null) return waiting(`no failover: ${running}`, ASK_AGAIN_MS);
  const { ttlMs } = observation.settings;
  if (mayBePaused !== null && leaderlessMs(situation) <= ttlMs)
    return waiting(
      `delaying failover: ${mayBePaused} may still be paused and accepting writes; waiting up to one ttl for it to resume`,
      SOON_MS,
    );
  const answeredAt = observation.memory.lastPrimary?.answeredAt ?? null;
  const hasJustAnswered = answeredAt !== null && observation.now - answeredAt <= ttlMs;
  return hasJustAnswered && primaryToAsk(observation, cluster) !== null
    ? waiting(
        'delaying failover: the last primary ran without its daemon, and no longer answers; waiting up to one ttl in case it is only cut off',
        ASK_AGAIN_MS,
      )
    : null;
}

/** The last leader, if it was paused and its member key does not show that it has resumed. */
function pausedLeader(situation: Situation): string | null {
  const { observation, cluster } = situation;
  const last = observation.memory.lastLeader;
  if (last === null || last.name === observation.name || last.paused !== true) return null;
  const hasResumed = memberNamed(cluster, last.name)?.pause === false;
  return hasResumed || validHandover(situation) !== null ? null : last.name;
}
