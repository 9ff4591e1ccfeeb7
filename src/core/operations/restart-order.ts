/** Restarts standbys first for settings that must be at least as high on a standby as on its primary (contract 6.4). */

import type { Decision, Member } from '../model/model.ts';
import type { PendingSetting } from '../model/server.ts';
import { followTarget } from '../replica/cascading.ts';
import { decision, type Rule, runsAsStandby, type Situation, upstreamOf } from '../situation.ts';
import { withdraw } from '../sync/leave-sync.ts';

const SOON_MS = 200;

export const raising: readonly Rule[] = [raise];

/** Names of PostgreSQL's settings. */
export const STANDBY_NEEDS: readonly string[] = [
  'max_connections',
  'max_prepared_transactions',
  'max_locks_per_transaction',
  'max_wal_senders',
  'max_worker_processes',
];

/**
 * Also what pg_control says nothing of: from PostgreSQL 18 on a standby ends where its replay meets one more
 * origin than it has room for, and all of them would at once.
 */
const REPLICAS_FIRST: readonly string[] = [...STANDBY_NEEDS, 'max_active_replication_origins'];

function raisedHere({ sql }: Situation): readonly PendingSetting[] {
  return (sql?.pendingRestart ?? []).filter(
    ({ name, oldValue, newValue }) =>
      REPLICAS_FIRST.includes(name) && Number(newValue) > Number(oldValue),
  );
}

/** Why the primary may not be restarted with what is raised; null: nothing stands in the way. */
export function raisedTooEarly(s: Situation): string | null {
  const { observation, cluster } = s;
  for (const { name, newValue } of raisedHere(s)) {
    const behind = cluster.members.filter(
      (member) =>
        member.name !== observation.name && member.leaseId !== null && waitsFor(member, name),
    );
    if (behind.length > 0)
      return `${name} is raised to ${newValue}: restart ${behind.map((member) => member.name).join(', ')} first, or replay stops there`;
  }
  return null;
}

/** A member that has published that it still runs with less, or (Patroni below 3.3) not with what. */
function waitsFor({ pendingRestart, pendingRestartReason: reason }: Member, name: string): boolean {
  if (reason === null) return pendingRestart;
  const values = reason[name];
  if (typeof values !== 'object' || values === null) return false;
  const { old_value: now, new_value: next } = values as Readonly<Record<string, unknown>>;
  return Number(next) > Number(now);
}

/**
 * The primary came back with more (after a crash nobody waits), or was the last to run with what has been lowered:
 * PostgreSQL from 14 on pauses the replay and says so in its log alone. Without a restart, which gives it at least
 * what pg_control asks for, that would last for ever (contract 5.14). A person pauses it to keep what the primary
 * has lost: only what the primary is known to run with tells one from the other.
 */
function raise(s: Situation): Decision | null {
  const { observation, otherLeader, sql } = s;
  const [first] = Object.entries(observation.postgres.replayNeeds ?? {});
  if (otherLeader === null || first === undefined || !runsAsStandby(s) || !sql?.replayPaused)
    return null;
  const leaving = withdraw(s, 'follow.raise', 'restarting', 'stops');
  if (leaving !== null) return leaving;
  const target = followTarget(s, otherLeader);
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
