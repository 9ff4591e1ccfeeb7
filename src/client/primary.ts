/** Decides which server is the primary. Pure. */
import type { Member } from './addresses.ts';
import type { Health } from './health.ts';

type Report = Pick<Health, 'standby' | 'timeline' | 'systemId'>;

export interface Candidate {
  readonly member: Pick<Member, 'name' | 'leader' | 'timeline'>;
  readonly health: Report | undefined;
  readonly lastHealth: Report | undefined;
}

/**
 * Returns the primary, or why there is none. Being out of recovery is not enough: so is a former
 * primary that has not been fenced yet, but on an older timeline.
 */
export function choosePrimary<T extends Candidate>(
  servers: readonly T[],
  previous: T | undefined,
): T | string {
  const leaders = servers.filter(({ member }) => member.leader);
  const eligible = leaders.length > 0 ? leaders : servers;
  const writable = eligible.filter(({ health }) => health?.standby === false);
  const names = (some: readonly T[]): string => some.map(({ member }) => member.name).join(' and ');
  if (writable.length === 0) {
    return leaders.length > 0
      ? `the leader ${names(leaders)} is not running as a primary`
      : 'no primary was found';
  }
  const systems = new Set(writable.map(({ health }) => health?.systemId));
  if (systems.size > 1) return `${names(writable)} belong to different clusters`;

  const timelines = [...eligible, ...(previous ? [previous] : [])].map(({ member, lastHealth }) =>
    Math.max(
      lastHealth && systems.has(lastHealth.systemId) ? lastHealth.timeline : 0,
      member.leader ? (member.timeline ?? 0) : 0,
    ),
  );
  const latest = Math.max(...timelines);
  const current = writable.filter(({ health }) => health?.timeline === latest);
  if (current.length > 1) return `${names(current)} are each out of recovery on timeline ${latest}`;
  return current[0] ?? `the cluster has reached timeline ${latest}, without ${names(writable)}`;
}
