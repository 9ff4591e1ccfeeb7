/** Finds the standbys that hold up commits, because they do not flush them or do not replay them. Pure. */
import { nameKey } from '../core/model/names.ts';
import type { ReplayObstacle } from '../core/model/replay-obstacle.ts';
import { describeStreamObstacle } from '../core/model/stream-obstacle.ts';
import type { MemberStatus } from '../protocol/cluster-status.ts';
import { COMMITS_WAIT } from '../protocol/problem-texts.ts';
import type { SenderStatistics } from '../protocol/statistics.ts';
import { type Collected, primaryOf, sampledAt } from './collected.ts';
import { ageBeyond } from './wal-times.ts';

const TOLERATED_MS = 3000;

const REMEDIES: Readonly<Record<ReplayObstacle, string>> = {
  blocked: 'end that query, or lower max_standby_streaming_delay',
  paused: 'run SELECT pg_wal_replay_resume() there',
  delayed: 'give this standby the tag nosync',
};

/** Whether a session on the primary has been waiting for a standby's confirmation. */
export function commitsWait(collected: Collected): boolean {
  return (primaryOf(collected)?.report?.statistics?.commitWaitMs ?? 0) >= TOLERATED_MS;
}

/** The cause and the remedy. Null: commits do not wait for this member. */
export function whyCommitsWait(
  collected: Collected,
  { name, replication }: MemberStatus,
): string | null {
  const primary = primaryOf(collected);
  const senders = (primary?.report?.statistics?.senders ?? []).filter(
    ({ syncState }) => syncState === 'sync' || syncState === 'quorum',
  );
  const sender = senders.find((one) => nameKey(one.name) === nameKey(name));
  if (!primary || !sender?.flushLsn || !commitsWait(collected)) return null;
  const at = sampledAt(primary) ?? collected.snapshot.now;
  const isUnflushed = ({ flushLsn }: SenderStatistics): boolean =>
    ageBeyond(collected.walTimes, flushLsn ?? 0, at) >= TOLERATED_MS;
  if (isUnflushed(sender))
    return `${COMMITS_WAIT}: it has not confirmed that their WAL is on its disk; check its disk, and its network to ${primary.name}`;
  // Any session can set remote_apply for itself, so no setting tells. Only a commit that is flushed can wait for replay.
  if (senders.some(isUnflushed) || !sender.replayLsn || sender.replayLsn >= sender.flushLsn)
    return null;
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
