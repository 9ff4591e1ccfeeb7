/** Commits that no standby confirms. This is a measured fact, so no other finding ever replaces it. */
import { parseTags } from '../../core/model/tags.ts';
import type { ClusterStatus, MemberStatus } from '../../protocol/cluster-status.ts';
import { type Facts, type Results, step } from '../facts.ts';
import { askWhy } from '../remedies.ts';

export function* checkCopies(facts: Facts, status: ClusterStatus): Results {
  const has = (id: string): boolean => status.faults?.some((one) => one.id === id) === true;
  const primary = status.leader?.name;
  const standbys = status.members.filter(({ name }) => name !== primary);
  const reasons = standbys.map((one) => `${one.name} ${whyUnconfirming(one)}.`).join(' ');
  const remedy = [
    step('Bring a standby back. The primary uses it again by itself.'),
    askWhy(facts),
  ];
  if (has('failover.no-synchronous-standby'))
    yield {
      id: 'failover.no-synchronous-standby',
      severity: 'error',
      member: null,
      problem: `Commits on ${primary} wait, because no standby confirms them. ${reasons || 'The cluster has no standby.'}`,
      impact: 'Applications cannot finish a write until a synchronous standby streams.',
      remedy,
    };
  if (has('failover.single-copy'))
    yield {
      id: 'failover.single-copy',
      severity: 'error',
      member: null,
      problem: `Commits exist only on ${primary}. ${reasons}`,
      impact: `Writes work, but they are acknowledged before a standby has them. If ${primary} is lost now, they are lost with it.`,
      remedy,
    };
}

/** Whether the operator lets this standby confirm commits. */
export function mayConfirm({ tags }: MemberStatus): boolean {
  const { nosync, nostream, syncPriority } = parseTags(tags);
  return !nosync && !nostream && syncPriority > 0;
}

function whyUnconfirming(member: MemberStatus): string {
  const { drained, state, server, replication } = member;
  if (drained) return 'is drained';
  if (state === 'unknown') return 'does not answer';
  if (server === null) return `has no working PostgreSQL (state: ${state})`;
  if (!replication?.upstream && state !== 'streaming') return 'is not streaming';
  return mayConfirm(member)
    ? 'is connected, but does not confirm commits'
    : 'has a tag that keeps it from confirming commits';
}
