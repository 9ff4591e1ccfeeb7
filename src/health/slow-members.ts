/** Tells members that are slow from those that are down. Pure. */
import type { ClusterStatus, MemberStatus } from '../protocol/cluster-status.ts';
import { type Facts, statusOf } from './facts.ts';

export const SLOW = 'failover.slow';

export const isTimeout = (text: string | null): boolean =>
  /no answer in|deadline|timeout|timed out/i.test(text ?? '');

const timesOut = ({ server, slow, stale, state }: MemberStatus): boolean =>
  server === null && (slow === true || (state !== 'unknown' && isTimeout(stale)));

/** The members that gave no answer in time, but are known to run. */
export function slowMembers(facts: Facts): string[] {
  if (!facts.status.known) return [];
  const status = facts.status.value;
  const members = status.members.filter(
    ({ name, drained }) => !drained || name === status.leader?.name,
  );
  const late = members.filter(timesOut);
  // One PostgreSQL alone that does not answer is more likely to hang.
  const slow = late.filter((one) => one.slow || (late.length > 1 && mayStream(status, one)));
  return [...new Set([...slow.map(({ name }) => name), ...lateForTenurectl(facts, status)])].sort();
}

/** A firewall may hide a member from tenurectl, but not one that has just sent it the status. */
function lateForTenurectl(facts: Facts, { source, health }: ClusterStatus): string[] {
  const late = facts.members.flatMap(({ name, unreachable, diagnostics }) =>
    unreachable && !diagnostics.known && isTimeout(diagnostics.why) && statusOf(facts, name)?.server
      ? name
      : [],
  );
  return late.includes(source) || health?.findings.some(({ id }) => id === SLOW) ? late : [];
}

/** False once the other end of its WAL stream denies it, which a server that hangs causes in the end. */
function mayStream(status: ClusterStatus, member: MemberStatus): boolean {
  const leader = status.members.find(({ name }) => name === status.leader?.name);
  if (member === leader) return mayServe(status);
  return Boolean(member.replication?.upstream) || (leader !== undefined && timesOut(leader));
}

export function streamsFromLeader({ members, leader }: ClusterStatus): boolean {
  return members.some(
    ({ server, replication }) => server && leader && replication?.upstream === leader.name,
  );
}

/** Whether a member whose daemon gives no answer still has a WAL stream to or from another one. */
export function stillStreams(status: ClusterStatus, name: string | null): boolean {
  const member = status.members.find((one) => one.name === name);
  if (member?.state !== 'unknown') return false;
  return name === status.leader?.name
    ? streamsFromLeader(status)
    : Boolean(member.replication?.upstream);
}

/** Whether a leader that gives no answer may well accept writes: it has its lease, and no standby has lost it. */
export function mayServe(status: ClusterStatus): boolean {
  const { members, leader, etcd } = status;
  const holder = members.find(({ name }) => name === leader?.name);
  if (holder === undefined) return false;
  if (holder.runs) return true;
  if (streamsFromLeader(status)) return etcd.reachable || timesOut(holder);
  return (
    timesOut(holder) &&
    members.every(({ server }) => server === null) &&
    members.filter(timesOut).length > (holder.slow ? 0 : 1)
  );
}
