/**
 * Detects a standby that was promoted manually, whose timeline other members could mistake for an elected one
 * (rule S6; field D44).
 */

import type { TimelineDivergence } from '../model/dcs-records.ts';
import { clusterTimeline } from '../model/history.ts';
import type { ClusterView, Member, Observation, PostgresFacts } from '../model/model.ts';
import { staysOutOfRace } from '../model/tags.ts';
import { isOurs } from '../replica/identity.ts';
import { leaderlessMs, memberNamed, type Situation } from '../situation.ts';
import { activeSync, syncEligibility } from '../sync/eligibility.ts';
import { recordedTimeline } from './reservations.ts';
import { knownElections } from './timeline-owner.ts';

/** Detects a primary on a timeline without an election while another member leads. Returns null otherwise. */
export function promotedByHand({
  name,
  cluster,
  postgres,
  memory,
}: Pick<Observation, 'name' | 'cluster' | 'postgres' | 'memory'>): TimelineDivergence | null {
  if (!cluster.known || !postgres.sql.known) return null;
  const { inRecovery, timeline } = postgres.sql.value;
  const { leader } = cluster.value;
  if (inRecovery || timeline === null || leader === null || leader.name === name) return null;
  const record = memberNamed(cluster.value, leader.name);
  // A Patroni leader reserves no timeline, and an etcd backup can bring back the key of a former leader.
  if (!record?.tenure || memory.store.leaderKey === leader.modRevision) return null;
  const known = [recordedTimeline(cluster.value) ?? timeline, record.timeline ?? 0];
  if (timeline <= Math.max(...known, ...knownElections(memory))) return null;
  if (!isOurs(postgres, cluster.value)) return null;
  const why = `this server was promoted to timeline ${timeline} without an election, while ${leader.name} was the leader`;
  return { timeline, why, stray: true };
}

/** The server streams on an earlier timeline again, so an operator rewound it while the daemon was down. */
export function isRewound(parted: TimelineDivergence | null, sql: PostgresFacts['sql']): boolean {
  if (parted?.stray !== true || !sql.known) return false;
  const { walReceiver, timeline } = sql.value;
  return walReceiver?.status === 'streaming' && timeline !== null && timeline < parted.timeline;
}

/** How many times `ttl` the other members get to elect one of themselves. */
const OTHERS_TTLS = 2;

/**
 * A manually promoted member still joins the leader race if `/sync` says that it has all acknowledged commits, or if no
 * other member is elected. The operator may have promoted it because the leader was dead.
 */
export function mayRaceAfterManualPromotion(situation: Situation): boolean {
  const { observation, cluster } = situation;
  const { name, settings, memory } = observation;
  if (memory.parted?.stray !== true) return false;
  // In a quorum, it would win votes by its timeline number, regardless of the WAL that the voters have.
  if (activeSync({ settings, cluster }) !== null)
    return syncEligibility(name, { settings, cluster }) === 'alone';
  const { timeline } = memory.parted;
  // If started now, it would lead or be waited for, although a better member has been elected since.
  if ((recordedTimeline(cluster) ?? 0) >= timeline) return false;
  if (leaderlessMs(situation) > OTHERS_TTLS * settings.ttlMs) return true;
  return !cluster.members.some(
    (member) =>
      member.name !== name && !staysOutOfRace(member.tags) && isBetter(member, timeline, cluster),
  );
}

/** The member is on the cluster's timeline and has not followed the manual promotion. */
function isBetter({ timeline }: Member, stray: number, { history }: ClusterView): boolean {
  return timeline !== null && timeline < stray && timeline >= (clusterTimeline(history) ?? 0);
}
