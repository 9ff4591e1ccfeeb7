/**
 * `POST /switchover`, `POST /failover` and `DELETE /switchover` (C-3.7). Any member validates the request, with
 * Patroni's order and messages, and writes the failover key. The HA loops then carry it out.
 */

import { z } from 'zod';
import { whyExcludedByFailsafe } from '../../core/election/failsafe-exclusion.ts';
import { primaryWithoutDaemon } from '../../core/election/live-primary.ts';
import { isRequestFinished } from '../../core/election/requested-candidate.ts';
import type { ClusterView, FailoverRequest, Member, PeerFacts } from '../../core/model/model.ts';
import type { Settings } from '../../core/model/settings.ts';
import { candidateProblem } from '../../core/operations/switchover.ts';
import { isSynchronous } from '../../core/sync/eligibility.ts';
import { type Operator, type Reply, reply, settingsNow, withReason } from '../operator.ts';
import { type WriteContext, withSchema } from '../route.ts';
import { type Action, awaitLeader } from './await-leader.ts';
import { requesterOf } from './requester.ts';
import { checkSchedule, instantOf, Timestamp } from './schedule.ts';
import { writeFailure } from './write-failure.ts';

const MemberName = z
  .unknown()
  .meta({ type: ['string', 'null'] })
  .transform(textOf)
  .optional();

/** Missing fields are reported by {@link validated}, whose order of checks depends on the state of the cluster. */
const LeaderChangeBody = z.object({
  leader: MemberName.describe('The current leader. Required for a switchover.'),
  candidate: MemberName.describe('The member to promote. Required for a failover, and in pause.'),
  member: MemberName.describe('An alias of candidate.'),
  scheduled_at: Timestamp.transform((at) =>
    at === null || at === '' ? undefined : instantOf(at),
  ).optional(),
});
type LeaderChangeBody = z.output<typeof LeaderChangeBody>;

type Requested = Operator & Pick<WriteContext, 'caller' | 'login'>;

export const postSwitchover = withSchema(LeaderChangeBody, (operator: Requested, body) =>
  changeLeader(operator, 'switchover', body),
);
export const postFailover = withSchema(LeaderChangeBody, (operator: Requested, body) =>
  changeLeader(operator, 'failover', body),
);

interface Wish {
  readonly action: Action;
  readonly leader: string | null;
  readonly candidate: string | null;
  readonly scheduledAt: string | null;
}

/** Patroni's timeout for a request to a peer (C-3.8). */
export const PEER_MS = 2000;

/** Validation has no access to etcd, so a dry run can use it. */
type Validator = Pick<Operator, 'clock' | 'peers' | 'snapshot'>;

/** Every check that precedes the write of the failover key. A reply is a refusal. */
export async function checkRequest(
  operator: Validator,
  cluster: ClusterView,
  settings: Settings,
  requested: Action,
  body: LeaderChangeBody,
): Promise<Wish | Reply> {
  const wish = validated(operator, settings, requested, body);
  if ('status' in wish) return wish;
  if (wish.scheduledAt === null) {
    const refusal = await refusedNow(operator, cluster, settings, wish);
    if (refusal !== null) return refusal;
  }
  const pending = cluster.failover;
  return pending !== null && isInProgress(pending, cluster)
    ? inProgress(titled(wish.action))
    : wish;
}

async function changeLeader(
  operator: Requested,
  requested: Action,
  body: LeaderChangeBody,
): Promise<Reply> {
  const cluster = await withCheckedCandidates(operator, requested, body);
  const settings = settingsNow(operator, cluster);
  const wish = await checkRequest(operator, cluster, settings, requested, body);
  if ('status' in wish) return wish;
  const title = titled(wish.action);
  const { action: _action, ...request } = wish;
  let written: boolean;
  try {
    written = await operator.store.writeFailover({
      ...request,
      requestedBy: requesterOf(operator),
    });
  } catch (error) {
    return withReason(503, 'failed to write failover key into DCS', writeFailure(error));
  }
  if (!written) return inProgress(title);
  const { action, candidate, scheduledAt } = wish;
  operator.hint(`${action} requested`);
  if (scheduledAt !== null) return reply(202, `${title} scheduled`);
  return awaitLeader(operator, { action, candidate, from: cluster.leader?.name ?? null });
}

/**
 * Reads the cluster once the candidates of an immediate switchover have looked at their files. A table that has lost its
 * end gives no error on a standby, but as the primary that member would overwrite the lost rows on all the others.
 */
async function withCheckedCandidates(
  { store, damage }: Operator,
  requested: Action,
  body: LeaderChangeBody,
): Promise<ClusterView> {
  const cluster = await store.read();
  const isNow = requested === 'switchover' && body.scheduled_at === undefined;
  if (!isNow || body.leader !== cluster.leader?.name) return cluster;
  const candidate = body.candidate ?? body.member ?? null;
  await damage.checkOn(
    cluster.members.filter(
      ({ name, tenure }) =>
        tenure !== null && name !== body.leader && [null, name].includes(candidate),
    ),
  );
  return await store.read();
}

/** Without a leader, a pending request may never complete, so the operator may replace it. */
function isInProgress(pending: FailoverRequest, { leader }: ClusterView): boolean {
  return leader !== null && pending.scheduledAt === null && !isRequestFinished(pending, leader);
}

/** A second request must not replace a switchover that is in progress (field D71). */
function inProgress(title: string): Reply {
  return reply(409, `${title} is not possible: another one is already in progress`);
}

export function titled(action: Action): string {
  return action === 'failover' ? 'Failover' : 'Switchover';
}

/** Steps 1 to 6 of C-3.7. */
function validated(
  operator: Validator,
  { paused }: Settings,
  requested: Action,
  body: LeaderChangeBody,
): Wish | Reply {
  const { leader = null, scheduled_at: at } = body;
  const candidate = body.candidate ?? body.member ?? null;
  if (requested === 'failover' && candidate === null)
    return reply(400, 'Failover could be performed only to a specific candidate');
  if (requested === 'switchover' && leader === null)
    return reply(400, 'Switchover could be performed only from a specific leader');
  let scheduledAt: string | null = null;
  if (at !== undefined) {
    if (requested === 'failover') return reply(400, "Failover can't be scheduled");
    if (paused) return reply(400, "Can't schedule switchover in the paused state");
    const parsed = checkSchedule(at, requested, operator.clock.wall().getTime());
    if (typeof parsed !== 'string') return parsed;
    scheduledAt = parsed;
  }
  if (paused && candidate === null)
    return reply(400, 'Switchover is possible only to a specific candidate in a paused state');
  const action = leader === null ? requested : 'switchover';
  if (leader === candidate) return reply(400, 'Switchover target and source are the same');
  return { action, leader, candidate, scheduledAt };
}

/** A list or a number still counts as a name. Treating it as absent would allow any member to be promoted. */
function textOf(value: unknown): string | null {
  if (value === undefined || value === null || value === '') return null;
  return typeof value === 'string' ? value : JSON.stringify(value);
}

/** Step 7: the checks against etcd, followed by those that query the members. */
async function refusedNow(
  operator: Validator,
  cluster: ClusterView,
  settings: Settings,
  wish: Wish,
): Promise<Reply | null> {
  const { action, leader, candidate } = wish;
  if (leader !== null && cluster.leader?.name !== leader)
    return reply(412, 'leader name does not match');
  const { synchronousMode } = settings;
  const synchronous = synchronousMode !== 'off';
  if (candidate !== null) {
    const must = action === 'switchover' && synchronousMode === 'on';
    if (must && !isSynchronous(candidate, cluster))
      return reply(412, 'candidate name does not match with sync_standby');
    if (!cluster.members.some(({ name }) => name === candidate))
      return reply(412, 'candidate does not exists');
    const vacant = cluster.leader === null && cluster.handover === null;
    const leftOut = vacant ? whyExcludedByFailsafe(candidate, settings, cluster) : null;
    const alive = vacant && settings.paused ? livingPrimary(operator, cluster, candidate) : null;
    const why = leftOut ?? alive;
    if (why !== null) return reply(412, `${action} is not possible: ${why}`);
  }
  const members = cluster.members.filter(({ name }) =>
    candidate !== null
      ? name === candidate
      : name !== cluster.leader?.name && (!synchronous || isSynchronous(name, cluster)),
  );
  if (members.length === 0) {
    const why = synchronous
      ? 'can not find sync_standby'
      : 'cluster does not have members except leader';
    return reply(412, `${action} is not possible: ${why}`);
  }
  const problems = await problemsOf(operator, cluster, settings, members, wish);
  if (problems.length < members.length) return null;
  // Patroni's clients compare the text of a refused failover in full, so its reason is in the header only.
  const refuse = action === 'failover' ? reply : withReason;
  return refuse(
    412,
    `${action} is not possible: no good candidates have been found`,
    problems.join('; '),
  );
}

/** Only the candidate can detect a primary that runs without its daemon, so tenurectl sends the request there. */
function livingPrimary(
  operator: Validator,
  cluster: ClusterView,
  candidate: string,
): string | null {
  const { name, postgres } = operator.snapshot();
  if (name !== candidate || !postgres?.sql.known) return null;
  return primaryWithoutDaemon(postgres.sql.value, cluster);
}

/** Also queries the leader, because a candidate's lag is measured against the leader's current position (F3). */
async function problemsOf(
  operator: Validator,
  cluster: ClusterView,
  settings: Settings,
  members: readonly Member[],
  { leader }: Wish,
): Promise<readonly string[]> {
  const current = cluster.members.filter(({ name }) => name === cluster.leader?.name);
  const answers = await operator.peers.ask([...members, ...current], PEER_MS);
  const from = positionOf(cluster, answers);
  return members.flatMap((member) => {
    const manual = leader === null;
    const problem = candidateProblem(member, answers, from, cluster, settings, manual);
    return problem === null ? [] : [`${member.name} ${problem}`];
  });
}

/** Without a leader, the lag is not checked, so that a manual failover can promote a lagging standby (C-3.7). */
export function positionOf(
  cluster: ClusterView,
  answers: readonly PeerFacts[],
): { readonly position: number | null; readonly timeline: number | null } {
  const { leader } = cluster;
  if (leader === null) return { position: null, timeline: null };
  const answer = answers.find(({ name }) => name === leader.name)?.answer;
  if (answer?.known !== true) return { position: cluster.status.optime, timeline: null };
  return { position: answer.value.position, timeline: answer.value.timeline };
}

/** `DELETE /switchover` cancels a scheduled request, or any request while the cluster has no leader. */
export async function deleteSwitchover(operator: Operator): Promise<Reply> {
  const cluster = await operator.store.read();
  const { failover, leader } = cluster;
  if (failover === null || (leader !== null && failover.scheduledAt === null))
    return reply(404, 'no switchover is scheduled');
  const withdrawn = await operator.store.deleteFailover(failover.modRevision);
  if (!withdrawn)
    return reply(409, 'not cancelled: the failover key changed at the same time; try again');
  operator.hint('switchover or failover cancelled');
  return reply(200, 'scheduled switchover deleted');
}
