/**
 * Detects a standby that was promoted manually, whose timeline other members could mistake for an elected one
 * (rule S6; field D44).
 */

import { mayLead } from '../election/candidacy.ts';
import type { Parted } from '../model/dcs-records.ts';
import { clusterTimeline } from '../model/history.ts';
import type { ClusterView, Member, Observation, PostgresFacts } from '../model/model.ts';
import { isOurs } from '../replica/identity.ts';
import { leaderlessMs, memberNamed, type Situation } from '../situation.ts';
import { activeSync, vouched } from '../sync/eligibility.ts';
import { recordedTimeline } from './reservations.ts';
import { knownElections } from './timeline-owner.ts';

/** A primary on a timeline that nobody was elected for, while another member leads (simulator, st-1). Null: it is none. */
export function promotedByHand({
  name,
  cluster,
  postgres,
  memory,
}: Pick<Observation, 'name' | 'cluster' | 'postgres' | 'memory'>): Parted | null {
  if (!cluster.known || !postgres.sql.known) return null;
  const { inRecovery, timeline } = postgres.sql.value;
  const { leader } = cluster.value;
  if (inRecovery || timeline === null || leader === null || leader.name === name) return null;
  const record = memberNamed(cluster.value, leader.name);
  // Among Patronis no timeline is claimed, and a backup of the store brings back the key of a former leader.
  if (!record?.tenure || memory.store.leaderKey === leader.modRevision) return null;
  const known = [recordedTimeline(cluster.value) ?? timeline, record.timeline ?? 0];
  if (timeline <= Math.max(...known, ...knownElections(memory))) return null;
  if (!isOurs(postgres, cluster.value)) return null;
  const why = `this server was promoted to timeline ${timeline} without an election, while ${leader.name} was the leader`;
  return { timeline, why, stray: true };
}

/** By an operator, while the daemon was down: the server streams on an earlier timeline again. */
export function isRewound(parted: Parted | null, sql: PostgresFacts['sql']): boolean {
  if (parted?.stray !== true || !sql.known) return false;
  const { walReceiver, timeline } = sql.value;
  return walReceiver?.status === 'streaming' && timeline !== null && timeline < parted.timeline;
}

/** For the others to elect one of them, in ttl. */
const OTHERS_TTLS = 2;

/**
 * Such data take part in the race all the same where `/sync` says that they have all that was acknowledged, or where
 * nobody else is elected: the operator may have promoted them because the leader was dead.
 */
export function isStrayNeeded(s: Situation): boolean {
  const { observation, cluster } = s;
  const { name, settings, memory } = observation;
  if (memory.parted?.stray !== true) return false;
  // Votes would go to them for the number of their timeline, whatever the voters have.
  if (activeSync({ settings, cluster }) !== null)
    return vouched(name, { settings, cluster }) === 'alone';
  const { timeline } = memory.parted;
  // Started now, they would lead or be waited for, though a better member has been elected since (simulator, sm2-184).
  if ((recordedTimeline(cluster) ?? 0) >= timeline) return false;
  if (leaderlessMs(s) > OTHERS_TTLS * settings.ttlMs) return true;
  return !cluster.members.some(
    (member) => member.name !== name && mayLead(member) && isBetter(member, timeline, cluster),
  );
}

/** It runs on the timeline of the cluster, and has not followed this member to the stray one. */
function isBetter({ timeline }: Member, stray: number, { history }: ClusterView): boolean {
  return timeline !== null && timeline < stray && timeline >= (clusterTimeline(history) ?? 0);
}
