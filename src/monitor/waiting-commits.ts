/** Finds the standbys whose replay holds up commits, as it can with `synchronous_commit = remote_apply`. Pure. */
import { nameKey } from '../core/model/names.ts';
import type { ReplayObstacle } from '../core/model/replay-obstacle.ts';
import { describeStreamObstacle } from '../core/model/stream-obstacle.ts';
import type { MemberStatus } from '../protocol/cluster-status.ts';
import { COMMITS_WAIT } from '../protocol/problem-texts.ts';
import { type Collected, primaryOf } from './collected.ts';

const TOLERATED_MS = 3000;

const REMEDIES: Readonly<Record<ReplayObstacle, string>> = {
  blocked: 'end that query, or lower max_standby_streaming_delay',
  paused: 'run SELECT pg_wal_replay_resume() there',
  delayed: 'give this standby the tag nosync',
};

/** The cause and the remedy. Null: commits do not wait for the replay of this synchronous standby. */
export function whyCommitsWait(
  collected: Collected,
  { name, replication }: MemberStatus,
): string | null {
  const primary = primaryOf(collected)?.report?.statistics;
  if (!primary || (primary.commitWaitMs ?? 0) < TOLERATED_MS) return null;
  const sender = primary.senders.find((one) => nameKey(one.name) === nameKey(name));
  if (!sender?.flushLsn || !sender.replayLsn || sender.replayLsn >= sender.flushLsn) return null;
  const obstacle = obstacleOf(collected, name);
  if (obstacle === null && (replication?.lagSeconds ?? 0) * 1000 < TOLERATED_MS) return null;
  const remedy =
    obstacle === null ? 'check the load and the disks of its machine' : REMEDIES[obstacle];
  return `${COMMITS_WAIT}: ${describeStreamObstacle('replay', obstacle)}; ${remedy}`;
}

/** The member key may be a whole loop_wait older than the report. */
function obstacleOf({ members }: Collected, name: string): ReplayObstacle | null {
  const { key, report } = members.find((one) => one.name === name) ?? {};
  if (report?.server?.replayPaused) return 'paused';
  return report?.statistics?.replayBlocked ? 'blocked' : (key?.tenure?.replay ?? null);
}
