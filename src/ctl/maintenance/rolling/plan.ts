/** The checks before a rolling restart, and its plan in words. Pure. */
import { isPaused } from '../../../core/model/cluster.ts';
import { upgradeProblem } from '../../../core/model/in-progress.ts';
import type { LiveCluster, LiveMember } from '../../../procedures/members.ts';
import type { Plan } from '../../../procedures/procedure.ts';
import { othersServeReads } from '../reads.ts';
import { switchoverCandidates } from '../switchover.ts';
import type { State } from './model.ts';
import { PAUSED, postmastersOf, unsettledMembers, whyUnstartable } from './next-step.ts';
import {
  dueFor,
  dueStandbys,
  emptyStandbyNotes,
  isLeftOut,
  leaderLowers,
  participants,
  participatingStandbys,
  synchronousCapable,
  whyInPlace,
} from './order.ts';

export type RollingPlan = Plan<State> & { readonly idle: boolean; readonly switchesOver?: boolean };

/** @param pendingOnly restart only the members with a changed setting or outdated binaries */
export function planOf(cluster: LiveCluster, pendingOnly: boolean): RollingPlan {
  const { leader } = cluster;
  const members = participants(cluster);
  const state: State = {
    members: members.map(({ name }) => name),
    postmasters: pendingOnly ? [] : postmastersOf(members, 'requested'),
    loweredAt: 0,
    tried: [],
    candidate: null,
    turn: null,
  };
  const problems = problemsOf(cluster);
  if (leader === null || problems.length > 0) return { state, lines: [], problems, idle: false };
  const steps = stepsOf(cluster, leader, state);
  const lines =
    steps.length === 0
      ? ['No member needs a restart.']
      : [
          ...steps.map((step, index) => `${index + 1}. ${step}`),
          ...warningsOf(cluster, leader, state),
        ];
  const switchesOver =
    dueFor(cluster, state, leader).length > 0 && whyInPlace(cluster, state) === null;
  return { state, lines, problems, idle: steps.length === 0, switchesOver };
}

function problemsOf(cluster: LiveCluster): string[] {
  const { view, leader } = cluster;
  const upgrading = upgradeProblem(view);
  if (upgrading !== null) return [upgrading];
  if (leader === null) return ['the cluster has no leader'];
  const { failover } = view;
  return [
    ...(isPaused(view) ? [PAUSED] : []),
    ...(failover?.scheduledAt === null ? ['a switchover or failover is in progress'] : []),
    ...(failover?.scheduledAt
      ? [`a switchover is scheduled for ${failover.scheduledAt}; cancel it with tenurectl flush`]
      : []),
    ...unsettledMembers(cluster, []).map(({ why }) => why),
    ...whyUnstartable(cluster),
  ];
}

function stepsOf(cluster: LiveCluster, leader: LiveMember, state: State): string[] {
  const reasons = (member: LiveMember): string => dueFor(cluster, state, member).join('; ');
  const first = dueStandbys(cluster, state).map(
    (member) => `Restart ${member.name} (${reasons(member)})`,
  );
  if (reasons(leader) === '') return first;
  const inPlace = whyInPlace(cluster, state);
  if (inPlace === null) {
    const [candidate = 'a standby'] = first.length === 0 ? switchoverCandidates(cluster) : [];
    return [
      ...first,
      `Switch over to ${candidate}, and restart ${leader.name} as a standby (${reasons(leader)})`,
    ];
  }
  const last = leaderLowers(cluster, state) ? participatingStandbys(cluster) : [];
  return [
    ...first,
    `Restart the leader ${leader.name} without a switchover, because ${inPlace} (${reasons(leader)})`,
    ...last.map(({ name }) => `Restart ${name} (a lowered limit)`),
  ];
}

function warningsOf(cluster: LiveCluster, leader: LiveMember, state: State): string[] {
  const { view } = cluster;
  const standbys = participatingStandbys(cluster);
  const restarted = leaderLowers(cluster, state) ? standbys : dueStandbys(cluster, state);
  const values = view.config.kind === 'valid' ? view.config.values : {};
  const strict =
    view.sync?.leader && /^(true|on|yes|1)$/i.test(String(values.synchronous_mode_strict));
  const capable = synchronousCapable(cluster);
  const warnings = [
    ...(standbys.length === 0
      ? [`${leader.name} has no standby, so nothing serves clients while it restarts`]
      : []),
    ...restarted
      .filter(({ name, tags }) => !tags.noloadbalance && !othersServeReads(cluster, name))
      .map(
        ({ name }) => `${name} is the only standby that serves reads; they fail while it restarts`,
      ),
    ...restarted
      .filter((member) => strict && capable.length === 1 && capable.includes(member))
      .map(({ name }) => `commits wait while ${name} restarts, because of synchronous_mode_strict`),
    ...participants(cluster)
      .filter(({ tenure }) => tenure === null)
      .map(
        ({ name }) =>
          `${name} runs Patroni: its queries are not waited for, and its installed version is unknown`,
      ),
    ...emptyStandbyNotes(cluster),
    ...(view.drained ?? [])
      .filter(({ name }) => isLeftOut(cluster, name))
      .map(({ name }) => `${name} is drained and not working, so it is left out`),
  ];
  return warnings.map((warning) => `Warning: ${warning}.`);
}
