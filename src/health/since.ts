/** Puts the time at which a finding began into its problem, where the operator needs it to judge the damage. Pure. */
import type { TrackedFinding } from '../protocol/health.ts';
import { kindOf } from './checks/index.ts';

/** @param now epoch ms */
export function withSince<T extends Pick<TrackedFinding, 'id' | 'problem' | 'since'>>(
  finding: T,
  now: number,
): T {
  if (!kindOf(finding.id).statesSince) return finding;
  const [day, time = ''] = new Date(finding.since).toISOString().split('T');
  const isToday = new Date(now).toISOString().startsWith(`${day}T`);
  const since = ` since ${isToday ? '' : `${day} `}${time.slice(0, 5)} UTC`;
  return { ...finding, problem: finding.problem.replace(/(?=\.( |$))/, since) };
}
