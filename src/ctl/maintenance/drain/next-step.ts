/** The next step of a drain. It follows from the facts alone, so the drain has no state. Pure. */

import { synchronousModeIn } from '../../../config/defaults.ts';
import type { Drain } from '../../../core/model/drain.ts';
import { isSynchronous } from '../../../core/sync/eligibility.ts';
import { includesName } from '../../../core/sync/quorum.ts';
import { isStreaming, type LiveMember, liveMember } from '../../../procedures/members.ts';
import type { Step } from '../../../procedures/procedure.ts';
import {
  othersServeReads,
  type Reads,
  type ReadsWait,
  readsWait,
  transactionWait,
} from '../reads.ts';
import { awaitSteadyHealth } from '../steady-health.ts';
import { isSwitchingOver, switchoverCandidates } from '../switchover.ts';
import { confirmsCommits, drainProblems } from './checks.ts';
import { etcdSuccessor, localVoters } from './etcd.ts';
import type { DrainFacts } from './facts.ts';

export type DrainAction =
  | { readonly do: 'mark'; readonly etcd: Drain['etcd'] }
  | { readonly do: 'switchover'; readonly candidate: string }
  | { readonly do: 'moveEtcdLeader'; readonly to: string };

type DrainStep = Step<null, DrainAction>;

const wait = (why: string): DrainStep => ({ kind: 'wait', why });

export function nextDrainStep(facts: DrainFacts): DrainStep {
  const { name, view } = facts;
  if (isSwitchingOver(view)) return wait('Waiting for the switchover to end');
  // A failover or a restarted daemon makes the checks fail for a while.
  const [problem] = drainProblems(facts);
  const member = liveMember(facts, name);
  if (problem !== undefined || member === null) return wait(`Waiting, because ${problem}`);
  return (
    // A marked member cannot be elected, so a leader is marked only once its successor serves.
    handOver(facts) ??
    mark(facts, member) ??
    leaveSync(facts) ??
    endWork(facts, member) ??
    moveEtcdLeader(facts) ?? { kind: 'done', why: summary(facts, member) }
  );
}

function mark(facts: DrainFacts, { tags }: LiveMember): DrainStep | null {
  const { name, view } = facts;
  const etcd = facts.etcd && localVoters(facts).map(({ id }) => id);
  const drain = view.drained?.find((one) => one.name === name);
  // The key withdraws the reads at once, and some load balancers then close running transactions.
  const running = drain === undefined ? endReads(facts) : null;
  if (running !== null) return running;
  const recorded = drain?.etcd ?? null;
  const learned = etcd !== null && (recorded === null || etcd.some((id) => !recorded.includes(id)));
  if (drain === undefined || learned) {
    const why = `Marking ${name} as drained`;
    return { kind: 'act', why, action: { do: 'mark', etcd }, withoutReads: name };
  }
  return tags.raw.drained === true ? null : wait(`Waiting for ${name} to apply the drain`);
}

function handOver(facts: DrainFacts): DrainStep | null {
  const { name, leader, writes } = facts;
  const [candidate] = switchoverCandidates(facts);
  if (leader?.name !== name || candidate === undefined) return null;
  const unsteady = awaitSteadyHealth(facts.unsteady, [name, candidate], facts.timeoutMs);
  if (unsteady !== null) return unsteady;
  // A promotion ends the candidate's read sessions in HAProxy.
  const withdraw = othersServeReads(facts, candidate);
  // A busy primary always has a transaction, so only those that were already running are waited for.
  const running =
    (writes && bounded(facts, writes, transactionWait(writes, writes.watchedMs))) ??
    endReads(facts, withdraw);
  if (running !== null) return running;
  return {
    kind: 'act',
    why: `Switching over from ${name} to ${candidate}`,
    action: { do: 'switchover', candidate },
    ...(withdraw && { withoutReads: candidate }),
  };
}

/** `/sync` is relaxed before synchronous_standby_names, so both are checked. */
function leaveSync(facts: DrainFacts): DrainStep | null {
  const { name, view, leader } = facts;
  const listed =
    synchronousModeIn(view) !== 'off' && (isSynchronous(name, view) || view.sync?.leader === name);
  return listed || confirmsCommits(facts, name) || leader?.tenure?.awaited?.includes(name)
    ? wait(`Waiting until commits no longer need ${name}`)
    : null;
}

function endWork(facts: DrainFacts, { live }: LiveMember): DrainStep | null {
  const { name, members, backup } = facts;
  const { job, unarchived_files: unarchived = 0 } = live.tenure ?? {};
  if (job?.outcome === null) return wait(`Waiting for the job of ${name} to end (${job.kind})`);
  if (live.state === 'running' ? live.role !== 'replica' : !STOPPED.includes(live.state ?? ''))
    return wait(`Waiting for ${name} to run as a standby`);
  const names = members.map((one) => one.name);
  const sender = live.replication?.find(
    ({ application_name: application = '', state }) =>
      state === 'backup' || includesName(names, application),
  );
  if (sender) return wait(`Waiting until ${sender.application_name} no longer copies from ${name}`);
  const follower = members.find(
    (one) =>
      one.tags.replicatefrom === name &&
      !one.tags.nostream &&
      one.live.role === 'replica' &&
      one.live.state === 'running' &&
      !isStreaming(facts, one),
  );
  if (follower) return wait(`Waiting for ${follower.name} to stream from the leader`);
  if (!backup.known) return wait(`Waiting to learn of backup jobs on ${name}: ${backup.why}`);
  if (backup.value) return wait(`Waiting for the backup job to leave ${name}`);
  if (unarchived > 0)
    return wait(
      `Waiting for ${name} to archive its WAL (files left: ${unarchived}); its log shows any failure`,
    );
  return endReads(facts);
}

function endReads(facts: DrainFacts, withdraw = true): DrainStep | null {
  const { reads } = facts;
  return reads && bounded(facts, reads, readsWait(reads, withdraw));
}

/** A series of long transactions looks like progress to the runner, so `--timeout` bounds their sum here. */
function bounded(
  { timeoutMs }: DrainFacts,
  { name, watchedMs }: Reads,
  waiting: ReadsWait | null,
): DrainStep | null {
  if (waiting === null) return null;
  const { transaction, ...step } = waiting;
  return transaction === undefined || watchedMs < timeoutMs
    ? { kind: 'wait', ...step }
    : { kind: 'stop', why: `a transaction is still running on ${name} (${transaction})` };
}

/** A member whose PostgreSQL does not start can be drained too. In other states its sessions are unknown. */
const STOPPED = ['stopped', 'crashed', 'start failed'];

/** This comes last, because tenure-machine moves etcd's leadership after a switchover. */
function moveEtcdLeader(facts: DrainFacts): DrainStep | null {
  const successor = etcdSuccessor(facts);
  if (successor === null) return null;
  const why = `Moving etcd's leadership to ${successor.name}`;
  return { kind: 'act', why, action: { do: 'moveEtcdLeader', to: successor.id } };
}

/** Also names the clients that no command can move. */
function summary({ name, reads, etcd }: DrainFacts, { live }: LiveMember): string {
  const clients = reads?.clients;
  const count = typeof clients === 'object' && 'count' in clients ? clients.count : 0;
  const consumers = (live.replication ?? []).map((one) => one.application_name || 'unnamed');
  return [
    `${name} is drained, and the cluster does not need its machine.`,
    etcd === null && 'etcd was not checked.',
    count > 0 && `Sessions that are still open on ${name} and will be cut off: ${count}.`,
    consumers.length > 0 && `These still receive WAL from ${name}: ${consumers.join(', ')}.`,
    'Clients of a PgBouncer or HAProxy on that machine were not moved.',
  ]
    .filter((line) => line !== false)
    .join('\n');
}
