/** Describes a running standby, including why it is not streaming. */

import { hasMoreToReplay } from '../memory/replay.ts';
import { isInconclusive } from '../model/known.ts';
import type { StreamAttempts } from '../model/memory.ts';
import type { Observation } from '../model/model.ts';
import { standbyLsn } from '../model/wal-position.ts';

/** A standby is reported as not streaming only after this time, because a new leader needs a moment. */
const REPORT_AFTER_MS = 10_000;
/** One WAL segment. A standby that follows the archive is normally this far behind. */
const ARCHIVE_LAG_BYTES = 16 * 1024 * 1024;
/** `tenurectl doctor` recognizes these words in the reason of a decision. */
export const WAL_REMOVED = 'has removed the WAL that';

export function rememberStreamAttempts(observation: Observation): StreamAttempts | null {
  const { memory, cluster, upstream, now } = observation;
  if (memory.notStreamingSince === null) return null;
  if (!cluster.known) return memory.streamAttempts ?? null;
  const leader = cluster.value.leader?.name;
  if (leader === undefined) return memory.streamAttempts?.stuck ? memory.streamAttempts : null;
  const before = memory.streamAttempts?.leader === leader ? memory.streamAttempts : null;
  const { since = now, error = null } = before ?? {};
  const stuck = whereStuck(observation, since, cluster.value.status.optime ?? 0);
  const attempts = { leader, since, error, ...(stuck && { stuck }) };
  if (upstream.known) return { ...attempts, error: null };
  return isInconclusive(upstream) ? attempts : { ...attempts, error: upstream.why };
}

/** A standby stays stuck until it gets WAL, also while the leader changes or does not answer. */
function whereStuck(
  observation: Observation,
  since: number,
  leaderLsn: number,
): StreamAttempts['stuck'] {
  const { memory, now, upstream, postgres, settings, remote } = observation;
  if (!postgres.sql.known || settings.tags.nostream) return undefined;
  const lsn = standbyLsn(postgres.sql.value);
  const before =
    memory.streamAttempts?.stuck?.lsn === lsn ? memory.streamAttempts.stuck : undefined;
  const idleMs = now - Math.max(since, memory.replay?.movedAt ?? 0);
  if (idleMs < REPORT_AFTER_MS || hasMoreToReplay(memory.replay, now, postgres.sql.value))
    return before;
  const hasWal = upstream.known && remote === undefined ? upstream.value.hasWal : undefined;
  const walRemoved = hasWal === undefined ? before?.walRemoved === true : !hasWal;
  const farBehind = leaderLsn - lsn > Math.max(ARCHIVE_LAG_BYTES, settings.maximumLagOnFailover);
  return walRemoved || farBehind ? { lsn, walRemoved } : undefined;
}

/** Why the standby does not stream; null if it streams, need not stream, or has not had time to connect. */
export function whyNotStreaming(observation: Observation): string | null {
  const { memory, now, upstream, postgres, settings } = observation;
  const attempts = rememberStreamAttempts(observation);
  if (attempts === null || settings.tags.nostream || !postgres.sql.known) return null;
  if (now - (memory.notStreamingSince ?? now) < REPORT_AFTER_MS) return null;
  if (attempts.error !== null) return attempts.error;
  if (attempts.stuck?.walRemoved)
    return `${attempts.leader} ${WAL_REMOVED} this standby needs next; unless restore_command can deliver it, run tenurectl reinit`;
  const { replay } = memory;
  // PostgreSQL connects only after it has replayed what is in pg_wal and in the archive.
  const idleMs = now - Math.max(attempts.since, replay?.movedAt ?? 0);
  if (idleMs < REPORT_AFTER_MS || hasMoreToReplay(replay, now, postgres.sql.value)) return null;
  if (observation.remote !== undefined && !observation.lease.holdsLeaderKey)
    return `no WAL arrives from ${attempts.leader}; see the walreceiver's error in the PostgreSQL log`;
  const asked = observation.remote?.name ?? attempts.leader;
  return upstream.known && upstream.value.hasWal === false
    ? `${asked} ${WAL_REMOVED} this standby needs next`
    : `${asked} accepts replication connections; see the walreceiver's error in the PostgreSQL log`;
}

/** The standby's status line. It avoids "no action" when streaming has stopped, which would mislead an operator. */
export function describeStandby(observation: Observation, source: string): string {
  const { name, memory, now } = observation;
  if (now - (memory.notStreamingSince ?? now) < REPORT_AFTER_MS)
    return `no action. I am (${name}), a secondary, and following ${source}`;
  const why = whyNotStreaming(observation) ?? 'see the PostgreSQL log';
  const reads = rememberStreamAttempts(observation)?.stuck
    ? ' (it fails its replica health checks)'
    : '';
  return `I am (${name}), a secondary, following ${source}, but not streaming: ${why}${reads}`;
}
