/**
 * A member that reaches neither etcd nor most of the other members cannot tell whether they are down or it is cut off.
 * It therefore reports that one fact, and nothing about a cluster that may be working well. Pure.
 */
import type { ClusterStatus, MemberStatus } from '../protocol/cluster-status.ts';
import { diagnosticsOf, type Facts, type Finding, type Results, step } from './facts.ts';
import { tenurectl } from './remedies.ts';

export const ISOLATED = 'failover.isolated';

/** The findings that a machine makes about itself, without asking another. */
const LOCAL = /^(certificates|data|disk|files)\.|^services\.stopped$/;

/** The members that give no answer at all, if they are at least half of the cluster. Otherwise none. */
function unreachedHalf({ members, source }: ClusterStatus): MemberStatus[] {
  const unreached = members.filter(
    ({ name, state, slow }) => name !== source && state === 'unknown' && !slow,
  );
  return 2 * unreached.length >= members.length ? unreached : [];
}

/** The members that the source of the status is cut off from. Empty: it is not isolated. */
function cutOffFrom(facts: Facts): string[] {
  if (!facts.status.known || facts.status.value.etcd.reachable) return [];
  const status = facts.status.value;
  if (status.etcd.lastReadAt === null && status.members.length === 1)
    return unreachedMachines(facts, status);
  const unreached = unreachedHalf(status).map(({ name }) => name);
  // tenurectl may reach the members that the source does not.
  return unreached.some((name) => diagnosticsOf(facts, name)) ? [] : unreached;
}

/** A daemon that has started without etcd knows no members, but its machine has the addresses of the others. */
function unreachedMachines({ services }: Facts, { source }: ClusterStatus): string[] {
  const others = services?.known ? services.value.filter(({ name }) => name !== source) : [];
  return others.every(({ error }) => error?.includes('does not answer'))
    ? others.map(({ name }) => name)
    : [];
}

export const isIsolated = (facts: Facts): boolean => cutOffFrom(facts).length > 0;

/** The requests to the members fail within seconds, but the loss of etcd shows only at its next read. */
export function mayBeIsolated(status: ClusterStatus): boolean {
  const { reachable, lastReadAt } = status.etcd;
  const wasNotReadSince = ({ health }: MemberStatus): boolean =>
    Date.parse(lastReadAt ?? '') < Date.parse(health.downSince ?? health.lastHealthCheck ?? '');
  return reachable && unreachedHalf(status).some(wasNotReadSince);
}

export function* checkIsolation(facts: Facts): Results {
  const unreached = cutOffFrom(facts);
  if (!facts.status.known || unreached.length === 0) return;
  const { source } = facts.status.value;
  const others = unreached.join(' nor ');
  yield {
    id: ISOLATED,
    severity: 'error',
    member: source,
    problem: `${source} is isolated: it reaches neither a quorum of etcd nor ${others}.`,
    impact: `${source} cannot see the cluster, which may be working without it. Either the network of ${source} has failed, or the other machines are down.`,
    remedy: [
      step(
        `Ask on another machine. If that shows a leader, only the network of ${source} needs a repair`,
        tenurectl(facts, 'list'),
      ),
      step('If the other machines are off, start them. The cluster then returns by itself.'),
    ],
  };
}

/** Whether the finding may only be the view of a member that is cut off. */
export function followsFromIsolation(facts: Facts, cause: Finding, finding: Finding): boolean {
  if (!facts.status.known || cause.member !== facts.status.value.source) return false;
  // The lockout is the cause of the isolation.
  if (finding.id === ISOLATED) return cause.id !== ISOLATED;
  const isLocal = finding.member === cause.member && LOCAL.test(finding.id);
  return !isLocal && finding.id !== 'etcd.data-lost' && isIsolated(facts);
}
