/** The findings that a check does not look for in the present state of the cluster. Their absence proves nothing. Pure. */
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import { NO_REPORT_YET } from '../protocol/problem-texts.ts';
import { explains } from './causes.ts';
import { kindOf } from './checks/index.ts';
import { hidesObstacles } from './checks/takeover.ts';
import {
  diagnosticsOf,
  type Facts,
  type Finding,
  lacksCandidate,
  leaderOf,
  statusOf,
} from './facts.ts';
import { streamsFromLeader } from './slow-members.ts';

/** @param found the present findings */
export function isUnjudged(facts: Facts, found: readonly Finding[], finding: Finding): boolean {
  if (!facts.status.known) return true;
  const status = facts.status.value;
  return (
    found.some((cause) => explains(facts, cause, finding) || prevents(cause, finding)) ||
    inCluster(facts, status, finding) ||
    onMember(facts, finding) ||
    inOwnEtcd(facts, finding)
  );
}

/** One finding names all failing paths, so a new one replaces the one that named another place. */
export const isReplaced = (found: readonly Finding[], { id }: Finding): boolean =>
  id === 'services.path-fails' && found.some((one) => one.id === id);

/** A request that gets no answer shows neither how long it takes nor whether it would be accepted. */
function prevents(failure: Finding, { id, member, subject }: Finding): boolean {
  if (failure.member !== member) return false;
  if (failure.id === 'hba.unreachable') return kindOf(id).needs === 'login';
  return failure.id === 'etcd.unreachable' && id === 'etcd.slow' && failure.subject === subject;
}

function inCluster(facts: Facts, status: ClusterStatus, { id, member, subject }: Finding): boolean {
  const leader = statusOf(facts, leaderOf(facts) ?? '');
  const diagnostics = diagnosticsOf(facts, leader?.name ?? '');
  if (id === 'failover.no-takeover') return hidesObstacles(status);
  if (id === 'failover.no-candidate') return lacksCandidate(facts, status);
  if (id === 'failover.no-primary') return leader?.server === null && !streamsFromLeader(status);
  if (id === 'failover.several-primaries') return status.members.some(({ slow }) => slow);
  if (id === 'backup.not-configured' && diagnostics?.archive.known === false) return true;
  if (id.startsWith('poolers.') && member === null)
    return diagnostics?.poolers?.find(({ address }) => address === subject)?.result.known === false;
  return kindOf(id).needs === 'primary' && !leader?.server;
}

function onMember(facts: Facts, { id, member }: Finding): boolean {
  const status = statusOf(facts, member ?? '');
  if (status === undefined || !id.startsWith('failover.')) return false;
  if (status.stale === NO_REPORT_YET) return true;
  if (id === 'failover.member-down') return status.server === null && !status.runs;
  if (id === 'failover.api-unreachable') return status.slow === true;
  if (id === 'failover.not-streaming' || id === 'failover.wal-gone') {
    const looks = !status.drained && statusOf(facts, leaderOf(facts) ?? '')?.server;
    return !looks && status.state !== 'streaming';
  }
  return (
    status.drained !== undefined && member !== leaderOf(facts) && id !== 'failover.zone-missing'
  );
}

function inOwnEtcd({ ownEtcd }: Facts, { id }: Finding): boolean {
  const own = ownEtcd?.known ? ownEtcd.value : null;
  if (own === null) return false;
  if (id === 'etcd.version') return own.machines.some(({ voter, compared }) => voter && !compared);
  return id === 'etcd.voters' && own.quorum !== true;
}
