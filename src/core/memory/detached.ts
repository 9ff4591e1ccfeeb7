/** Tracks a standby that does not stream the leader's timeline, and whether replay will let it connect soon. */
import type { ClusterView } from '../model/cluster.ts';
import type { Known } from '../model/known.ts';
import type { PostgresFacts, SqlFacts } from '../model/server.ts';
import { replayBacklog } from './replay.ts';

export interface Detached {
  /** Null: the leader key is free. */
  readonly leader: string | null;
  /** Since when the standby has been detached under this leader. */
  readonly since: number;
  /** Start of the present measurement of replay speed. */
  readonly sample: { readonly lsn: number; readonly at: number };
  /** At the last measured speed, replaying the backlog takes more than {@link CONNECT_SOON_MS}. */
  readonly slow: boolean;
}

export const CONNECT_SOON_MS = 1000;
const SAMPLE_MS = 500;

export function rememberDetached(
  before: Detached | undefined,
  { now, cluster, postgres }: { now: number; cluster: Known<ClusterView>; postgres: PostgresFacts },
): Detached | undefined {
  if (postgres.postmaster.kind === 'none') return undefined;
  if (!postgres.sql.known || !cluster.known) return before;
  const sql = postgres.sql.value;
  const leader = cluster.value.leader?.name ?? null;
  const timeline = cluster.value.members.find(({ name }) => name === leader)?.timeline ?? 0;
  if (!sql.inRecovery || streamsTimeline(sql, timeline)) return undefined;
  const since = before?.leader === leader ? before.since : now;
  const sample = { lsn: sql.replayLsn ?? 0, at: now };
  // A conflict says nothing about the speed of replay once the query has ended.
  if (before === undefined || sql.replayBlocked) return { leader, since, sample, slow: false };
  const elapsedMs = now - before.sample.at;
  if (elapsedMs < SAMPLE_MS) return { ...before, leader, since };
  const bytesPerMs = (sample.lsn - before.sample.lsn) / elapsedMs;
  return { leader, since, sample, slow: replayBacklog(sql) > bytesPerMs * CONNECT_SOON_MS };
}

/** While replay is held up, the walreceiver of a primary that lost power keeps reporting `streaming`. */
function streamsTimeline({ walReceiver }: SqlFacts, timeline: number): boolean {
  return walReceiver?.status === 'streaming' && (walReceiver.timeline ?? timeline) >= timeline;
}
