/** What identifies a finding over time, and whether it calls for attention. */
import type { Finding, TrackedFinding } from '../protocol/health.ts';

export function findingKey({
  id,
  member,
  subject,
}: Pick<Finding, 'id' | 'member' | 'subject'>): string {
  return JSON.stringify([id, member, subject ?? null]);
}

export function isRaised({ silenced, maintenance }: Partial<TrackedFinding>): boolean {
  return silenced === undefined && maintenance === undefined;
}

export const checkOf = ({ id }: Finding): string => id.slice(0, id.indexOf('.'));

/** Joins findings with the same key. The first, which is the most severe, gives the other fields. */
export function byKey(findings: readonly Finding[]): Map<string, Finding> {
  const joined = new Map<string, Finding>();
  for (const [key, group] of Map.groupBy(findings, findingKey)) {
    const steps = group.flatMap(({ remedy }) => remedy);
    joined.set(key, {
      ...(group[0] as Finding),
      problem: [...new Set(group.map(({ problem }) => problem))].join(' '),
      remedy: [...new Map(steps.map((step) => [JSON.stringify(step), step])).values()],
    });
  }
  return joined;
}
