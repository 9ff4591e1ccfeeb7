/** `POST /failover/trigger`: a switchover while the leader works, and a failover otherwise. */
import { z } from 'zod';
import type { ClusterView, PeerFacts } from '../../core/model/model.ts';
import { isSynchronous } from '../../core/sync/eligibility.ts';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { standbysOf } from '../monitoring/members.ts';
import { type Reply, reply } from '../operator.ts';
import { type Fields, type WriteContext, withSchema } from '../route.ts';
import { postFailover, postSwitchover } from './switchover.ts';

const PEER_MS = 2000;

const text = (field: string, meaning: string): z.ZodOptional<z.ZodNullable<z.ZodString>> =>
  z.string(`${field} must be a string`).nullish().describe(meaning);

/** Strict, because a misspelt `candidate` would otherwise promote some other member. */
const TriggerBody = z.strictObject({
  candidate: text('candidate', 'The member to promote, even if that loses commits.'),
  member: text('member', 'An alias of candidate.'),
  leader: text('leader', 'Switch over only if this member is the leader.'),
  reason: text('reason', 'Written to the audit log.'),
});
type TriggerBody = z.output<typeof TriggerBody>;

export const postTrigger = withSchema(
  TriggerBody,
  async (context: WriteContext, body) => ({
    ...(await trigger(context, body)),
    ...(body.reason && { auditReason: body.reason }),
  }),
  otherBody,
);

/** Patroni treats this path as `/failover`, which ignores unknown fields. Such requests keep working. */
async function otherBody(context: WriteContext, fields: Fields, error: z.ZodError): Promise<Reply> {
  if ((fields.candidate || fields.member) && (await hasUsableNames(context, fields)))
    return await postFailover(context, fields);
  return reply(400, error.issues.map(({ message }) => message).join('; '));
}

/** `/failover` reads 5 as "5", so a value that is no string is valid if a member has that name. */
async function hasUsableNames({ store }: WriteContext, fields: Fields): Promise<boolean> {
  const others = [fields.candidate || fields.member, fields.leader].filter(
    (value) => value && typeof value !== 'string',
  );
  if (others.length === 0) return true;
  const { members } = await store.read();
  return others.every((value) => members.some(({ name }) => name === JSON.stringify(value)));
}

async function trigger(context: WriteContext, body: TriggerBody): Promise<Reply> {
  if (body.leader) return postSwitchover(context, body);
  const candidate = body.candidate || body.member;
  const cluster = await context.store.read();
  const leader = cluster.leader?.name;
  const holders = cluster.members.filter(({ name }) => name === leader);
  const answer = (await context.peers.ask(holders, PEER_MS))[0]?.answer;
  if (answer?.known && !answer.value.inRecovery) {
    const outcome = await postSwitchover(context, { leader, candidate });
    // After a 412 nothing has been requested. Only a failover accepts a named asynchronous standby.
    if (outcome.status !== 412 || !candidate) return outcome;
  }
  if (candidate) return postFailover(context, { candidate });
  if (answer?.known) return reply(409, `failover is not possible: ${leader} is being promoted`);
  return failOverToBest(context, cluster);
}

async function failOverToBest(context: WriteContext, cluster: ClusterView): Promise<Reply> {
  const refuse = (why: string): Reply =>
    reply(412, `failover is not possible: ${why}; name a candidate to accept a loss of commits`);
  const standbys = cluster.members.filter(({ name }) => name !== cluster.leader?.name);
  const status = await context.monitor?.clusterStatus({ fresh: true });
  if (status === undefined) return refuse('the cluster status is unavailable');
  const candidate = status.failoverCandidate;
  if (candidate === null) {
    const reasons = standbysOf(status).map(
      ({ name, promotion }) => `${name}: ${promotion?.reason ?? 'unknown'}`,
    );
    return refuse(['no standby is eligible', ...reasons].join('; '));
  }
  if (status.synchronousMode === 'on' && isSynchronous(candidate, cluster))
    return postFailover(context, { candidate });
  const risk = riskOfLoss(candidate, status, cluster, await context.peers.ask(standbys, PEER_MS));
  if (risk !== null) return refuse(`the best candidate is ${candidate}, but ${risk}`);
  const outcome = await postFailover(context, { candidate });
  if (outcome.status !== 200 || status.synchronousMode === 'quorum') return outcome;
  const note = 'replication was asynchronous, so any commits that reached no standby are lost';
  return { ...outcome, body: `${outcome.body}; ${note}` };
}

/** A requested candidate skips the LSN comparison of the leader race, so it must have all WAL that is known to exist. */
function riskOfLoss(
  candidate: string,
  status: ClusterStatus,
  cluster: ClusterView,
  standbys: readonly PeerFacts[],
): string | null {
  const leader = cluster.leader?.name;
  if (leader && standbysOf(status).some(({ replication }) => replication?.upstream === leader))
    return `standbys still stream from ${leader}, which may be accepting writes`;
  const positions = new Map<string, number>();
  for (const { name, answer } of standbys) {
    if (!answer.known) return `${name} does not answer and may have more WAL`;
    positions.set(name, answer.value.position);
  }
  const newest = Math.max(cluster.status.optime ?? 0, ...positions.values());
  const missing = newest - (positions.get(candidate) ?? 0);
  return missing > 0 ? `it lacks ${missing} bytes of WAL` : null;
}
