/** Whom a standby streams from: the leader, or the member that its tags name (contract 5.10.3). */

import { answeredFor } from '../memory/leader-answers.ts';
import type { ClusterView, Known, Member, Observation, Upstream } from '../model/model.ts';
import { syncNameProblem } from '../model/names.ts';
import { standbyLsn } from '../model/wal-position.ts';
import { memberNamed, type Situation, upstreamOf } from '../situation.ts';
import { isSynchronous } from '../sync/eligibility.ts';
import { isDeposedPrimary } from '../takeover/deposed.ts';
import { isTakenTwice } from '../timeline/timeline-owner.ts';

/** Where to stream from under this leader; null: from nobody. Unknown: that member has no address. */
export function followUpstream(s: Situation, leader: Member | null): Known<Upstream | null> {
  const target = leader === null ? null : followTarget(s, leader);
  const upstream = target === null ? null : upstreamOf(target);
  return target !== null && upstream === null
    ? { known: false, why: `${target.name} has not published a usable conn_url` }
    : { known: true, value: upstream };
}

/** The member named by replicatefrom while it runs and is of use, else the leader; null: nobody. */
export function followTarget(s: Situation, leader: Member): Member | null {
  if (isTakenTwice(s)) return null;
  const { observation, cluster } = s;
  const { nostream, replicatefrom } = observation.settings.tags;
  if (nostream) return null;
  if (replicatefrom === null || replicatefrom === observation.name) return leader;
  const member = memberNamed(cluster, replicatefrom);
  if (member === null || member.state !== 'running') return leader;
  if (isDeposedPrimary(member, cluster)) return leader;
  if (staysToConfirm(s, observation.name)) return leader;
  if (startsAnew(observation) || lacksHistories(s, member) || givesNothing(s, member, leader))
    return leader;
  return streamsFrom(observation.name, member, leader, cluster) ? leader : member;
}

/**
 * It came to be named in `/sync` while it streamed from the leader, and no other standby there could take its place:
 * behind its `replicatefrom` member it would confirm nothing, and in strict mode commits would wait for ever.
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

/** A start compares the own histories with a leader's only: a standby may have lost its way itself. */
function startsAnew({ job, postgres }: Observation): boolean {
  return postgres.postmaster.kind === 'none' && job?.cause === 'lost its way';
}

/**
 * PostgreSQL asks for the history of every timeline between its own and that of its upstream. A standby need not
 * have them; whoever was promoted has (simulator, sim-e-76).
 */
function lacksHistories({ observation, sql }: Situation, member: Member): boolean {
  const { control } = observation.postgres;
  const own = sql?.timeline ?? (control.known ? control.value.timeline : null);
  return own !== null && (member.timeline ?? 0) > own + 1;
}

/** So long a standby that the leader could serve waits for one that has more and does not send it, ms. */
const WAITING_MS = 10_000;

/** So long it stays with the leader at least, as nothing tells whether the member would send by now, ms. */
const STAYING_MS = 30_000;

/**
 * What the member has more by its record may have come here since the look at this server, bytes: of two that stream
 * side by side one seems to be behind at every look.
 */
const SIDE_BY_SIDE = 16 * 1024 * 1024;

/**
 * The member has what comes next and does not send it: the network between the two is cut, or it was cloned
 * and lacks older WAL, which the leader keeps by its slot. From there the standby catches up, and goes back.
 */
function givesNothing({ observation, sql }: Situation, member: Member, leader: Member): boolean {
  if (sql === null) return false;
  const more = (member.position ?? 0) - standbyLsn(sql);
  const { leaderAnswers: answers, receiving } = observation.memory;
  const from = upstreamOf(leader);
  const { walReceiver: receiver } = sql;
  if (receiver !== null) {
    if (receiver.host !== from?.host || receiver.port !== from.port) return false;
    return more > SIDE_BY_SIDE || observation.now - (receiving?.since ?? 0) < STAYING_MS;
  }
  return more > 0 && answeredFor(answers, leader.name, observation.now) >= WAITING_MS;
}

/** A ring of replicatefrom gets nothing from the leader, whose slots would hold WAL for it until the disk is full. */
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
