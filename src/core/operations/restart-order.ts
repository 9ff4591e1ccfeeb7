/** Restarts standbys first for settings that must be at least as high on a standby as on its primary. */

import type { Decision, Member } from '../model/model.ts';
import type { PendingSetting } from '../model/server.ts';
import { followTarget } from '../replica/cascading.ts';
import { decision, type Rule, runsAsStandby, type Situation, upstreamOf } from '../situation.ts';
import { withdraw } from '../sync/leave-sync.ts';

const SOON_MS = 200;

export const restartOrderRules: readonly Rule[] = [raise];

/** The settings that pg_control records, and that must be at least as high on a standby as on its primary. */
export const STANDBY_MINIMUM_SETTINGS: readonly string[] = [
  'max_connections',
  'max_prepared_transactions',
  'max_locks_per_transaction',
  'max_wal_senders',
  'max_worker_processes',
];

/**
 * pg_control does not record the added setting. From PostgreSQL 18 on, a standby exits when it replays more origins
 * than it has room for, and all standbys would do so at once.
 */
const REPLICAS_FIRST: readonly string[] = [
  ...STANDBY_MINIMUM_SETTINGS,
  'max_active_replication_origins',
];

function pendingIncreases({ sql }: Situation): readonly PendingSetting[] {
  return (sql?.pendingRestart ?? []).filter(
    ({ name, oldValue, newValue }) =>
      REPLICAS_FIRST.includes(name) && Number(newValue) > Number(oldValue),
  );
}

/** Why the primary must not be restarted with a raised setting yet; null if it may be. */
export function whyStandbysRestartFirst(situation: Situation): string | null {
  const { observation, cluster } = situation;
  for (const { name, newValue } of pendingIncreases(situation)) {
    const behind = cluster.members.filter(
      (member) =>
        member.name !== observation.name && member.leaseId !== null && waitsFor(member, name),
    );
    if (behind.length > 0)
      return `${name} is raised to ${newValue}: restart ${behind.map((member) => member.name).join(', ')} first, or replay stops there`;
  }
  return null;
}

/** Whether the member still runs with a lower value. Patroni before 3.3 publishes only that some restart is pending. */
function waitsFor({ pendingRestart, pendingRestartReason: reason }: Member, name: string): boolean {
  if (reason === null) return pendingRestart;
  const values = reason[name];
  if (typeof values !== 'object' || values === null) return false;
  const { old_value: now, new_value: next } = values as Readonly<Record<string, unknown>>;
  return Number(next) > Number(now);
}

/**
 * Restarts a standby that has a lower setting than its primary, as after a crash of the primary or when a setting was
 * lowered on the standby first. PostgreSQL 14 and later pause replay then, until a restart with the values from
 * pg_control. An operator may also pause replay, to rescue data, so the primary's values must be known to be higher.
 */
function raise(situation: Situation): Decision | null {
  const { observation, otherLeader, sql } = situation;
  const [first] = Object.entries(observation.postgres.replayNeeds ?? {});
  if (
    otherLeader === null ||
    first === undefined ||
    !runsAsStandby(situation) ||
    !sql?.replayPaused
  )
    return null;
  const leaving = withdraw(situation, 'follow.raise', 'restarting', 'stops');
  if (leaving !== null) return leaving;
  const target = followTarget(situation, otherLeader);
  const upstream = target === null ? null : upstreamOf(target);
  return decision(
    observation,
    'follow.raise',
    `restarting the standby: its replay is paused until ${first[0]} is ${first[1]}, as on the primary`,
    [
      {
        do: 'startJob',
        job: { kind: 'restart', as: 'standby', upstream, timeoutMs: null, request: null },
      },
    ],
    SOON_MS,
  );
}
