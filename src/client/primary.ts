/** Decides which server is the primary. Pure. */
import type { Member } from './addresses.ts';
import type { Health } from './health.ts';

type Report = Pick<Health, 'standby' | 'timeline' | 'systemId' | 'drill' | 'readOnlyByDefault'>;

export interface Candidate {
  readonly member: Pick<Member, 'name' | 'leader' | 'timeline'>;
  readonly health: Report | undefined;
  readonly lastHealth: Report | undefined;
}

const names = (some: readonly Candidate[]): string =>
  some.map(({ member }) => member.name).join(' and ');

/**
 * Returns the primary, or why there is none.
 *
 * The servers of a drill are left out, and so are their timelines: what is written there is discarded, and production
 * goes on with a lower timeline. Only a tester's client uses them. It has turned the drill's read-only default off, and
 * has never reached a server outside the drill.
 */
export function choosePrimary<T extends Candidate>(
  servers: readonly T[],
  previous: T | undefined,
): T | string {
  const isTester = servers.every(
    ({ lastHealth }) => !lastHealth || (lastHealth.drill && !lastHealth.readOnlyByDefault),
  );
  const counts = ({ lastHealth }: T): boolean => isTester || !lastHealth?.drill;
  const choice = newestPrimary(
    servers.filter(counts),
    previous && counts(previous) ? previous : undefined,
  );
  const inDrill = servers.filter((one) => !counts(one) && one.health?.standby === false);
  return typeof choice === 'string' && inDrill.length > 0
    ? `${choice}; ${names(inDrill)} is the primary of a drill`
    : choice;
}

/**
 * Being out of recovery is not enough: so is a former primary that has not been fenced yet, but on an older timeline.
 */
function newestPrimary<T extends Candidate>(
  servers: readonly T[],
  previous: T | undefined,
): T | string {
  const leaders = servers.filter(({ member }) => member.leader);
  const eligible = leaders.length > 0 ? leaders : servers;
  const writable = eligible.filter(({ health }) => health?.standby === false);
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
