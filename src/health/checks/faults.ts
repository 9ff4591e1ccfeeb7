/** Makes a finding of each fault that degrades the cluster's `state`, unless a check has described it in more detail. */
import type { ClusterStatus, Fault, FaultId } from '../../protocol/cluster-status.ts';
import { NO_REPORT_YET } from '../../protocol/problem-texts.ts';
import { type Facts, type Finding, type Step, statusOf, step } from '../facts.ts';
import { askWhy } from '../remedies.ts';
import { mayServe } from '../slow-members.ts';

interface Description extends Pick<Finding, 'severity' | 'subject' | 'impact'> {
  readonly advice?: string;
  /** A finding that names the cause. */
  readonly coveredBy?: string;
}

const NO_WRITES = 'The cluster accepts no writes.';
const NO_CANDIDATE = 'It cannot take over from the primary.';

const FAULTS: Readonly<Record<FaultId, Description>> = {
  'etcd.unreachable': {
    severity: 'error',
    impact:
      'There is no failover, and the primary is demoted unless failsafe_mode keeps it running.',
    advice: "Start etcd's members, or repair the network to them.",
  },
  'etcd.alarm': {
    severity: 'error',
    subject: 'NOSPACE',
    impact: 'etcd rejects writes.',
    advice: 'Compact and defragment etcd; tenurectl doctor prints the commands.',
  },
  'failover.no-leader': { severity: 'error', impact: NO_WRITES },
  'failover.no-primary': { severity: 'error', impact: NO_WRITES },
  'failover.several-primaries': {
    severity: 'error',
    impact: 'Writes to a primary that is not the leader will be lost.',
    advice: 'Stop PostgreSQL on those that do not hold the leader key.',
  },
  'failover.not-demoted': { severity: 'error', impact: 'Both sites can accept writes.' },
  'failover.no-remote-stream': { severity: 'error', impact: 'The standby cluster falls behind.' },
  'failover.no-synchronous-standby': { severity: 'error', impact: 'Commits do not return.' },
  'failover.single-copy': { severity: 'error', impact: 'They are lost if the primary is lost.' },
  'failover.member-down': {
    severity: 'warning',
    impact: NO_CANDIDATE,
    coveredBy: 'failover.logins-fail',
  },
  'failover.api-unreachable': { severity: 'warning', impact: 'Load balancers cannot check it.' },
  'failover.no-member-key': {
    severity: 'warning',
    impact: NO_CANDIDATE,
    advice: 'Check that its daemon reaches etcd.',
  },
  'failover.not-promotable': {
    severity: 'error',
    impact: NO_CANDIDATE,
    coveredBy: 'failover.logins-fail',
  },
  'failover.disk-hangs': {
    severity: 'error',
    impact:
      'Commits do not return. PostgreSQL is left running until a standby with a working disk can take over, and for as long as the cluster is paused.',
    advice:
      "Check the storage and the kernel's log of that machine, and whether a snapshot has left its file system frozen or the machine is overloaded.",
  },
  'failover.degraded-primary': {
    severity: 'error',
    impact:
      'Clients are served slowly or not at all. The role moves only to a candidate that is known to be free of this fault.',
    advice:
      'Check the storage, the other programs and the limits of that machine, and whether the standbys have the same fault.',
  },
  'failover.degraded-standby': {
    severity: 'warning',
    impact: 'It may confirm commits and answer reads slowly, and leads only as the last choice.',
    advice: 'Check the storage, the other programs and the limits of that machine.',
  },
  'failover.fault-follows-role': {
    severity: 'error',
    impact: 'Clients are served slowly or not at all. The role stays, because a move did not help.',
    advice:
      'Look for a load or a job that comes with the primary, and for limits that are too low on every machine.',
  },
  'failover.flapping-link': {
    severity: 'warning',
    impact: 'Commits can wait at each loss, and have fewer copies until the link returns.',
    advice: 'Check the cables, switches and firewalls between these machines.',
  },
  'failover.not-streaming': {
    severity: 'warning',
    impact: 'It falls behind.',
    coveredBy: 'failover.wal-gone',
  },
  'failover.commits-wait': { severity: 'error', impact: 'Commits do not return.' },
  'failover.lagging': {
    severity: 'warning',
    impact: 'Its reads are old, and its promotion has to wait for the replay.',
    advice: 'On that member, look for a query that blocks replay, or a slow disk or network.',
  },
  'failover.replay-paused': { severity: 'warning', impact: 'Its reads are old.' },
  'data.damaged': {
    severity: 'error',
    impact: 'It gets no reads as a standby, takes no backups, and leads only as the last choice.',
  },
  'archive.failing': { severity: 'error', impact: 'The waiting WAL files fill the disk.' },
  'slots.logical-unusable': { severity: 'error', impact: 'Its consumer receives no changes.' },
};

/** An outage has one id, whichever faults cause it. */
function faultsIn(status: ClusterStatus): readonly Fault[] {
  const { faults = [], members, etcd } = status;
  const id = 'failover.no-primary';
  const unreported = members.flatMap(({ name, stale }) => (stale === NO_REPORT_YET ? name : []));
  const serves = members.some(({ name, server, role }) =>
    server
      ? !server.inRecovery || role === 'standby_leader'
      : role === 'primary' && unreported.includes(name),
  );
  // One slow answer shows no fault of that member.
  const known = faults.filter(
    (one) => one.id !== 'failover.member-down' || !unreported.includes(one.member ?? ''),
  );
  // Without etcd, the member that does not answer may be the primary of a cluster that works.
  const seesAll =
    etcd.reachable ||
    (etcd.lastReadAt !== null && members.every(({ state }) => state !== 'unknown'));
  if (
    serves ||
    !seesAll ||
    mayServe(status) ||
    known.length === 0 ||
    known.some((one) => one.id === id)
  )
    return known;
  return [{ id, member: null, text: 'No member answers as the primary' }, ...known];
}

/** @param found what the check of this name has found */
export function* remainingFaults(
  facts: Facts,
  check: string,
  found: readonly Finding[],
): Generator<Finding> {
  for (const { id, member, text } of facts.status.known ? faultsIn(facts.status.value) : []) {
    // tenurectl reads the leader key itself, and a daemon of a later release may know more faults.
    if (
      !id.startsWith(`${check}.`) ||
      !(id in FAULTS) ||
      (id === 'failover.no-leader' && facts.leader.known)
    )
      continue;
    const { advice, coveredBy, ...description } = FAULTS[id as FaultId];
    const covers = (one: Finding): boolean =>
      [id, coveredBy].includes(one.id) &&
      one.member === member &&
      one.subject === description.subject &&
      [description.severity, 'error'].includes(one.severity);
    const remedy: Step[] = [...(advice ? [step(advice)] : []), askWhy(facts)];
    if (!found.some(covers))
      yield { id, ...description, member, problem: sentenceOf(facts, text), remedy };
  }
}

/** A fault's text is a clause. The name of a member or a program keeps its case at the start of the sentence. */
function sentenceOf(facts: Facts, text: string): string {
  const first = text.split(/:? /, 1)[0] ?? '';
  const isName = first === 'etcd' || statusOf(facts, first) !== undefined;
  return `${isName ? text : text.charAt(0).toUpperCase() + text.slice(1)}.`;
}
