/** Timeouts of the costly checks that the cheap facts contradict. Pure. */
import { type Facts, type Finding, statusOf, type Unchecked } from './facts.ts';

/** Null: the finding stands. */
export function contradictionOf(facts: Facts, finding: Finding): Unchecked | null {
  const { id, severity, member, subject, problem } = finding;
  if (!facts.status.known || member === null || subject === undefined) return null;
  if (!/no answer in|deadline/i.test(problem)) return null;
  if (id === 'hba.unreachable' && statusOf(facts, subject)?.replication?.upstream === member)
    return {
      member,
      reason: `a login from ${subject} timed out, although ${subject} streams from it`,
    };
  // As a warning it stands: the member got an answer from another endpoint meanwhile.
  if (id !== 'etcd.unreachable' || severity !== 'error') return null;
  const { etcd, faults = [] } = facts.status.value;
  const lostEtcd = faults.some(
    (one) => one.member === member && one.id === 'failover.no-member-key',
  );
  return etcd.reachable && !lostEtcd && statusOf(facts, member)?.server
    ? { member, reason: 'its measurements of etcd timed out, although it holds its lease' }
    : null;
}
