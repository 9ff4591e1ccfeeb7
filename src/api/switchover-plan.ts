/** `GET /api/db/switchover/plan`: runs the checks of `POST /switchover` and then the leader's own, without writing. */

import { z } from 'zod';
import type { ClusterView, FailoverRequest } from '../core/model/model.ts';
import {
  candidateProblem,
  candidatesFor,
  type LeaderFacts,
  objection,
} from '../core/operations/switchover.ts';
import { memberNamed } from '../core/situation.ts';
import { collationWarning, lackWarning, unloggedWarning } from '../protocol/inventory.ts';
import { type SwitchoverPlan, switchoverPlan } from '../protocol/switchover-plan.ts';
import { type ClusterSample, ClusterSampler } from './cluster-sampler.ts';
import { PROBLEMS } from './errors.ts';
import { problem } from './openapi/schemas.ts';
import { type Operator, type Reply, reply, settingsNow } from './operator.ts';
import { type ReadRoute, withSchema } from './route.ts';
import { checkRequest, positionOf } from './write/switchover.ts';

/** Strict, because a misspelt `candidate` would give the plan of a different switchover. */
const PlanQuery = z.strictObject({
  leader: z
    .string('leader must be one member name')
    .optional()
    .describe('The expected leader. Default: the current one.'),
  candidate: z
    .string('candidate must be one member name')
    .optional()
    .describe('The member to promote. Default: any eligible one.'),
});
type PlanQuery = z.output<typeof PlanQuery>;

export const switchoverPlanRoute: ReadRoute = {
  kind: 'read',
  path: '/api/db/switchover/plan',
  summary: 'Show what a switchover would do, without changing anything',
  handle: withSchema(PlanQuery, answer),
  responses: {
    200: ['The plan, also if the switchover would be refused.', switchoverPlan],
    400: 'A parameter is unknown or repeated.',
    503: ['This member cannot read from etcd.', problem],
  },
};

const samplers = new WeakMap<Operator, ClusterSampler>();

async function answer(
  { operator }: { readonly operator?: Operator },
  query: PlanQuery,
): Promise<Reply> {
  const noEtcd = reply(503, { error: 'no_store', message: PROBLEMS.no_store.message });
  if (operator === undefined) return noEtcd;
  const sampler = samplers.getOrInsertComputed(operator, () => new ClusterSampler(operator));
  const sample = await sampler.sample();
  return sample === null ? noEtcd : reply(200, { ...(await plan(operator, sample, query)) });
}

async function plan(
  operator: Operator,
  { cluster, peers }: ClusterSample,
  query: PlanQuery,
): Promise<SwitchoverPlan> {
  const leader = cluster.leader?.name || null;
  const settings = settingsNow(operator, cluster);
  const facts = { name: leader ?? '', from: positionOf(cluster, peers), cluster, settings, peers };
  const members = standbys(facts);
  const refused = (reason: string): SwitchoverPlan => ({
    possible: false,
    leader,
    candidate: null,
    reason,
    members,
  });
  if (leader === null) return refused('the cluster has no leader');

  const body = { leader: query.leader || leader, candidate: query.candidate || null };
  const { clock, snapshot } = operator;
  const sampled = { clock, snapshot, peers: { ask: () => Promise.resolve([...peers]) } };
  const checked = await checkRequest(sampled, cluster, settings, 'switchover', body);
  if ('status' in checked) return refused(String(checked.body));
  const request = { ...body, scheduledAt: null, modRevision: cluster.revision };
  const refusal = whyNotConsidered(facts) ?? objection(facts, request);
  if (refusal !== null) return refused(refusal);
  const warnings = await warningsOf(operator, cluster, candidatesFor(facts, request).able);
  const made = { possible: true, leader, ...outcome(facts, request), members };
  return warnings.length === 0 ? made : { ...made, warnings };
}

/** Every member's catalogs list the unlogged tables. */
async function warningsOf(
  { inventory }: Operator,
  cluster: ClusterView,
  candidates: readonly string[],
): Promise<string[]> {
  const own = await inventory();
  const unlogged = own.known
    ? unloggedWarning(own.value)
    : `unlogged tables were not checked: ${own.why}`;
  return [
    ...candidates.flatMap((name) => collationWarning(memberNamed(cluster, name)) ?? []),
    ...candidates.flatMap((name) => lackWarning(memberNamed(cluster, name)) ?? []),
    ...(unlogged ? [unlogged] : []),
  ];
}

/** The request has to reach etcd, and only a running primary acts on it. */
function whyNotConsidered({ name, cluster, peers, settings }: LeaderFacts): string | null {
  if (cluster.full) return 'etcd is out of space and accepts no writes';
  const report = peers.find((peer) => peer.name === name)?.answer;
  if (report === undefined) return `the leader ${name} has no member key in etcd`;
  if (!report.known) return `the leader ${name} does not answer: ${report.why}`;
  if (settings.standbyCluster)
    return report.value.inRecovery
      ? null
      : `standby_cluster is set, and the leader ${name} is not demoted yet`;
  return report.value.inRecovery ? `the leader ${name} is not running as a primary` : null;
}

/** The leader picks the candidate of the highest priority among those that receive its shutdown checkpoint at once. */
function outcome(
  facts: LeaderFacts,
  request: FailoverRequest,
): Pick<SwitchoverPlan, 'candidate' | 'reason'> {
  const { name: leader, cluster } = facts;
  const { able } = candidatesFor(facts, request);
  // The published LSN is older than the answers, so a standby that keeps up has it even under load.
  const current = able.filter((name) => (lsnOf(facts, name) ?? 0) >= (cluster.status.optime ?? 0));
  const likely = current.length > 0 ? current : able;
  const priority = (name: string): number => memberNamed(cluster, name)?.tags.failoverPriority ?? 0;
  const highest = Math.max(...likely.map(priority));
  const best = likely.filter((name) => priority(name) === highest).sort();
  const tie = best.length > 1 ? ', whichever receives its last WAL first' : '';
  const notes = [`${leader} would switch over to ${best.join(' or ')}${tie}`];
  if (current.length === 0)
    notes.push('the candidate is behind, and the switchover is cancelled if it does not catch up');
  if (memberNamed(cluster, leader)?.tenure === null)
    notes.push(`${leader} runs Patroni, which applies its own checks`);
  const scheduledAt = cluster.failover?.scheduledAt;
  if (scheduledAt) notes.push(`this would replace the switchover scheduled for ${scheduledAt}`);
  return { candidate: best[0] ?? null, reason: notes.join('; ') };
}

function standbys(facts: LeaderFacts): SwitchoverPlan['members'] {
  const { cluster, peers, from, settings } = facts;
  const primaryLsn = lsnOf(facts, facts.name);
  return cluster.members
    .filter(({ name }) => name !== facts.name)
    .map((member) => {
      const { name } = member;
      const fault = candidateProblem(member, peers, from, cluster, settings, false);
      const lsn = lsnOf(facts, name);
      const lagBytes = lsn === null || primaryLsn === null ? null : Math.max(0, primaryLsn - lsn);
      return { name, eligible: fault === null, reason: fault && `${name} ${fault}`, lagBytes };
    });
}

function lsnOf({ peers }: LeaderFacts, name: string): number | null {
  const report = peers.find((peer) => peer.name === name)?.answer;
  return report?.known ? report.value.position : null;
}
