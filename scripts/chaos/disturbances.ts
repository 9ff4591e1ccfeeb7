/** What shows that a leader was demoted or replaced: the daemons' logs, and the changes of the leader key. Pure. */
import type { Holding } from './history.ts';

export interface Disturbances {
  /** Decisions to stop a primary, by the daemons' logs. */
  readonly demotions: number;
  /** The fence stopped PostgreSQL, by the daemons' logs. */
  readonly fenceShots: number;
  /** The leader key was deleted or expired, by etcd. */
  readonly leaderChanges: number;
  /** Another member overwrote the leader key, by etcd. */
  readonly takeovers: number;
}

/** The rules by which a primary is stopped, or its lease given away, without anybody asking for it. */
export const DEMOTING_RULES: readonly string[] = [
  'blind.demote',
  'follow.demote',
  'campaign.stale-primary',
  'lead.foreign-lease',
  'lead.hung',
  'lead.degraded',
  'lead.unreadable',
  'lead.stuck',
  'lead.promote-failed',
  'lead.give-up',
  'lead.crash-loop',
];

const DEMOTION = new RegExp(
  `\\[(?:${DEMOTING_RULES.map((rule) => rule.replace('.', '\\.')).join('|')})\\]`,
  'g',
);
const FENCE =
  /the lease could not be renewed in time|processes of PostgreSQL because the lease is expiring/g;

/** @param changes of the leader key, which `leader` held before them */
export function disturbances(
  logs: string,
  changes: readonly Holding[],
  leader: string,
): Disturbances {
  const holders = [leader, ...changes.map(({ holder }) => holder)];
  return {
    demotions: [...logs.matchAll(DEMOTION)].length,
    fenceShots: [...logs.matchAll(FENCE)].length,
    leaderChanges: changes.filter(({ holder }) => holder === null).length,
    takeovers: changes.filter(
      ({ holder }, index) => holder && holders[index] && holder !== holders[index],
    ).length,
  };
}

/**
 * The change by which `leader` lost the key after `since`. It is a takeover if it has a holder: etcd deletes the key when
 * its lease ends, so an overwritten key still had a valid lease.
 */
export const findChange = (
  holdings: readonly Holding[],
  leader: string,
  since: number,
): Holding | undefined => holdings.find(({ at, holder }) => at >= since && holder !== leader);
