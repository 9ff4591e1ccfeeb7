import { synchronousModeIn } from '../../../config/defaults.ts';
import { parseBoolean } from '../../../config/schema/values.ts';
import { isPaused } from '../../../core/model/cluster.ts';
import { isDrained } from '../../../core/model/drain.ts';
import { keeperWarning, upgradeProblem } from '../../../core/model/in-progress.ts';
import type { ClusterView } from '../../../core/model/model.ts';
import { describePromotionObstacle } from '../../../core/model/promotion-obstacle.ts';
import { synchronousModeOf } from '../../../core/model/settings.ts';
import { staysOutOfRace } from '../../../core/model/tags.ts';
import { isSynchronous } from '../../../core/sync/eligibility.ts';
import { includesName } from '../../../core/sync/quorum.ts';
import {
  isStreaming,
  type LiveCluster,
  type LiveMember,
  liveMember,
  whyUnready,
} from '../../../procedures/members.ts';
import { othersServeReads } from '../reads.ts';
import { switchoverCandidates } from '../switchover.ts';
import { localVoters, quorumProblem } from './etcd.ts';
import type { DrainFacts } from './facts.ts';

function strictnessIn(view: ClusterView): 'off' | 'on' | 'strict' {
  if (synchronousModeIn(view) === 'off') return 'off';
  const values = view.config.kind === 'valid' ? view.config.values : {};
  const isWritten = synchronousModeOf(values.synchronous_mode) !== 'off';
  return isWritten && parseBoolean(values.synchronous_mode_strict) ? 'strict' : 'on';
}

/** Whether the leader's PostgreSQL counts the standby's confirmations. */
export function confirmsCommits({ leader }: LiveCluster, name: string): boolean {
  return (leader?.live.replication ?? []).some(
    ({ application_name: application = '', sync_state: state }) =>
      includesName([application], name) && (state === 'sync' || state === 'quorum'),
  );
}

export function noSuchMember({ members }: LiveCluster, name: string): string {
  const names = members.map((member) => member.name).join(', ') || 'none';
  return `no running member is named ${name}; the members are: ${names}`;
}

/** Why the machine could not be switched off, even after the drain's steps. */
export function drainProblems(facts: DrainFacts): string[] {
  const { name, view } = facts;
  const member = liveMember(facts, name);
  if (member === null)
    return [
      isDrained(view, name)
        ? `${name} is drained, but nothing can be checked while its daemon is down`
        : noSuchMember(facts, name),
    ];
  if (member.error !== null) return [`${name} does not answer (${member.error})`];
  if (member.tenure === null) return [`${name} ${CANNOT_DRAIN}`];
  return [
    isPaused(view) ? 'the cluster is paused; run tenurectl resume first' : null,
    upgradeProblem(view),
    requestProblem(facts),
    leaderProblem(facts) ?? synchronousProblem(facts),
    ...followersOf(facts)
      .filter(({ tenure }) => tenure === null)
      .map((follower) => `${follower.name} replicates from ${name} and ${CANNOT_DRAIN}`),
    quorumProblem(facts),
  ].filter((problem) => problem !== null);
}

const CANNOT_DRAIN = 'runs Patroni, which ignores a drain';

function requestProblem({ view: { failover }, name }: DrainFacts): string | null {
  return failover?.scheduledAt && [failover.leader, failover.candidate].includes(name)
    ? `a switchover with ${name} is scheduled; cancel it with tenurectl flush switchover`
    : null;
}

function leaderProblem(facts: DrainFacts): string | null {
  const { leader, name, view, members } = facts;
  if (leader === null) return 'the cluster has no leader';
  const unready = whyUnready(facts, leader.name);
  if (unready !== null) return `the leader is not ready: ${unready}`;
  if (leader.name !== name)
    return isDrained(view, leader.name)
      ? `the leader ${leader.name} is being drained; finish that or undrain it first`
      : null;
  if (switchoverCandidates(facts).length > 0) return null;
  const reasons = members.filter((one) => one !== leader).map((one) => whyNoSuccessor(facts, one));
  return `no other member could lead: ${reasons.join('; ') || 'there is no standby'}`;
}

function whyNoSuccessor(facts: DrainFacts, { name, tags, tenure }: LiveMember): string {
  const { view } = facts;
  if (isDrained(view, name)) return `${name} is drained`;
  if (staysOutOfRace(tags)) return `${name} has the nofailover tag`;
  if (tenure?.promotionObstacle)
    return `${name} ${describePromotionObstacle(tenure.promotionObstacle)}`;
  const outside = synchronousModeIn(view) !== 'off' && !isSynchronous(name, view);
  return (
    whyUnready(facts, name) ??
    (outside ? `${name} is not a synchronous standby` : `the WAL replay of ${name} is held back`)
  );
}

function synchronousProblem(facts: DrainFacts): string | null {
  const { name, view, leader, members } = facts;
  const mode = strictnessIn(view);
  if (mode === 'strict' && confirmers(facts).length === 0)
    return `synchronous_mode_strict is on, and no other standby could confirm commits without ${name}`;
  // The next leader may have the same setting, and name this member in it.
  const involved = leader?.name === name ? members.map((one) => one.name) : [name];
  const configured = mode === 'off' && involved.some((one) => confirmsCommits(facts, one));
  return configured
    ? `commits may wait for ${name}, because Tenure does not manage synchronous_standby_names while synchronous_mode is off`
    : null;
}

function followersOf(facts: DrainFacts): readonly LiveMember[] {
  const others = [facts.name, nextLeader(facts)];
  return facts.members.filter(
    ({ name, tags }) => !others.includes(name) && tags.replicatefrom === facts.name,
  );
}

function nextLeader(facts: DrainFacts): string | undefined {
  const { leader, name } = facts;
  return leader?.name === name ? switchoverCandidates(facts)[0] : leader?.name;
}

/** The standbys that are left in service after the drain. */
function remainingStandbys(facts: DrainFacts): readonly LiveMember[] {
  const gone = [facts.name, nextLeader(facts)];
  return facts.members.filter(
    (one) =>
      !gone.includes(one.name) &&
      !isDrained(facts.view, one.name) &&
      (isStreaming(facts, one) || (one.tags.nostream && one.live.state === 'running')),
  );
}

function confirmers(facts: DrainFacts): readonly LiveMember[] {
  const standbys = remainingStandbys(facts);
  const cascades = ({ name, tags }: LiveMember): boolean =>
    standbys.some((one) => one.name !== name && one.name === tags.replicatefrom);
  return standbys.filter((one) => !one.tags.nosync && !one.tags.nostream && !cascades(one));
}

/** What the drain will do. */
export function drainPlan(facts: DrainFacts): string[] {
  const { name, view, leader } = facts;
  const leads = leader?.name === name;
  const followers = followersOf(facts).map((one) => one.name);
  const local = localVoters(facts);
  const steps = [
    leads &&
      `The leader role moves to ${nextLeader(facts)}, with a switchover. Before that, the running transactions on ${name} and the reads on ${nextLeader(facts)} end.`,
    `${name} gets no new reads or backup jobs, and stops being a failover candidate.`,
    isSynchronous(name, view) && `${name} stops being a synchronous standby.`,
    followers.length > 0 &&
      `The leader takes over the cascading standbys: ${followers.join(', ')}.`,
    local.some((one) => one.leader) && "etcd's leadership moves to another machine.",
  ];
  return [...steps.filter((line) => line !== false), ...drainWarnings(facts)];
}

/** What the cluster lacks while the member is drained. */
export function drainWarnings(facts: DrainFacts): string[] {
  const { name, view } = facts;
  const standbys = remainingStandbys(facts);
  const members = facts.members.filter((one) => one.name !== nextLeader(facts));
  const warnings = [
    keeperWarning(view, name) ?? false,
    standbys.every(({ tags }) => staysOutOfRace(tags)) && 'no standby is left for a failover',
    strictnessIn(view) === 'on' &&
      confirmers(facts).length === 0 &&
      'no standby is left to confirm commits, so replication becomes asynchronous',
    !othersServeReads({ ...facts, members }, name) && 'no standby is left to serve reads',
  ];
  return warnings.filter((line) => line !== false).map((line) => `Warning: ${line}.`);
}
