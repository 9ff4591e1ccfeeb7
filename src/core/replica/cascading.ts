/** Selects a standby's upstream: the leader, or the member in its replicatefrom tag. */

import { answeredFor } from '../memory/leader-answers.ts';
import type { ClusterView, Known, Member, Observation, Upstream } from '../model/model.ts';
import { syncNameProblem } from '../model/names.ts';
import { standbyLsn } from '../model/wal-position.ts';
import { memberNamed, type Situation, upstreamOf } from '../situation.ts';
import { isSynchronous } from '../sync/eligibility.ts';
import { isDeposedPrimary } from '../takeover/deposed.ts';
import { isTakenTwice } from '../timeline/timeline-owner.ts';

/** The upstream's address; null if there is no upstream, unknown if it has published no address. */
export function followUpstream(
  situation: Situation,
  leader: Member | null,
): Known<Upstream | null> {
  const target = leader === null ? null : followTarget(situation, leader);
  const upstream = target === null ? null : upstreamOf(target);
  return target !== null && upstream === null
    ? { known: false, why: `${target.name} has not published a usable conn_url` }
    : { known: true, value: upstream };
}

/** The replicatefrom member while it runs and can supply WAL, or else the leader. Null means no upstream. */
export function followTarget(situation: Situation, leader: Member): Member | null {
  if (isTakenTwice(situation)) return null;
  const { observation, cluster } = situation;
  const { nostream, replicatefrom } = observation.settings.tags;
  if (nostream) return null;
  if (replicatefrom === null || replicatefrom === observation.name) return leader;
  const member = memberNamed(cluster, replicatefrom);
  if (member === null || member.state !== 'running') return leader;
  if (isDeposedPrimary(member, cluster)) return leader;
  if (staysToConfirm(situation, observation.name)) return leader;
  if (
    restartsOnWrongTimeline(observation) ||
    lacksHistories(situation, member) ||
    sendsNoWal(situation, member, leader)
  )
    return leader;
  return streamsFrom(observation.name, member, leader, cluster) ? leader : member;
}

/**
 * Whether a standby in `/sync` keeps streaming from the leader because no other standby can replace it. As a cascading
 * standby it would confirm nothing, and in strict mode commits would wait for ever.
 */
export function staysToConfirm({ observation, cluster }: Situation, name: string): boolean {
  const { synchronousMode, synchronousModeStrict: strict } = observation.settings;
  if (synchronousMode === 'off' || !strict || !isSynchronous(name, cluster)) return false;
  const leader = cluster.leader?.name;
  const willing = cluster.members.filter(
    ({ leaseId, tags }) =>
      leaseId !== null && !tags.nostream && !tags.nosync && tags.syncPriority > 0,
  );
  const relieves = ({ name: other, replicationState, tags }: Member): boolean =>
    other !== leader &&
    syncNameProblem(other) === null &&
    replicationState === 'streaming' &&
    [null, leader].includes(tags.replicatefrom);
  return willing.some((member) => member.name === name) && !willing.some(relieves);
}

/** This start must use the leader's timeline history, because another standby may target a wrong timeline too. */
function restartsOnWrongTimeline({ job, postgres }: Observation): boolean {
  return postgres.postmaster.kind === 'none' && job?.cause === 'lost its way';
}

/**
 * PostgreSQL requests the history file of every timeline between its own and its upstream's. A standby may lack some,
 * while a promoted server has them all.
 */
function lacksHistories({ observation, sql }: Situation, member: Member): boolean {
  const { control } = observation.postgres;
  const own = sql?.timeline ?? (control.known ? control.value.timeline : null);
  return own !== null && (member.timeline ?? 0) > own + 1;
}

/** How long a standby waits for WAL from its replicatefrom member before it falls back to a reachable leader. */
const WAITING_MS = 10_000;

/** The minimum time that it then stays with the leader, since it cannot tell whether the member has recovered. */
const STAYING_MS = 30_000;

/** A smaller lead is ignored: the two positions are read at different times, so one standby always seems behind. */
const POSITION_TOLERANCE_BYTES = 16 * 1024 * 1024;

/**
 * The member has the next WAL but does not send it: it is unreachable, or it was cloned and lacks older WAL. The
 * standby catches up from the leader, whose slot retains that WAL, and then returns.
 */
function sendsNoWal({ observation, sql }: Situation, member: Member, leader: Member): boolean {
  if (sql === null) return false;
  const more = (member.position ?? 0) - standbyLsn(sql);
  const { leaderAnswers: answers, receiving } = observation.memory;
  const from = upstreamOf(leader);
  const { walReceiver: receiver } = sql;
  if (receiver !== null) {
    if (receiver.host !== from?.host || receiver.port !== from.port) return false;
    return (
      more > POSITION_TOLERANCE_BYTES || observation.now - (receiving?.since ?? 0) < STAYING_MS
    );
  }
  return more > 0 && answeredFor(answers, leader.name, observation.now) >= WAITING_MS;
}

/** Detects a cycle of replicatefrom tags. It would receive no WAL, and its slots would fill the leader's disk. */
function streamsFrom(name: string, member: Member, leader: Member, cluster: ClusterView): boolean {
  const passed = new Set<string>();
  let at: Member | null = member;
  while (at !== null && at.state === 'running' && at.name !== leader.name && !passed.has(at.name)) {
    if (at.name === name) return true;
    passed.add(at.name);
    const next: string | null = at.tags.replicatefrom;
    at = next === null ? null : memberNamed(cluster, next);
  }
  return false;
}
