/** Describes a running standby, including why it is not streaming. */

import { hasMoreToReplay } from '../memory/replay.ts';
import { isInconclusive } from '../model/known.ts';
import type { StreamAttempts } from '../model/memory.ts';
import type { Observation } from '../model/model.ts';

/** A standby is reported as not streaming only after this time, because a new leader needs a moment. */
const REPORT_AFTER_MS = 10_000;

export function rememberStreamAttempts(observation: Observation): StreamAttempts | null {
  const { memory, cluster, upstream, now } = observation;
  if (memory.notStreamingSince === null) return null;
  if (!cluster.known) return memory.streamAttempts ?? null;
  const leader = cluster.value.leader?.name;
  if (leader === undefined) return null;
  const before = memory.streamAttempts?.leader === leader ? memory.streamAttempts : null;
  const attempts = before ?? { leader, since: now, error: null };
  if (upstream.known) return { ...attempts, error: null };
  return isInconclusive(upstream) ? attempts : { ...attempts, error: upstream.why };
}

/** Why the standby does not stream; null if it streams, need not stream, or has not had time to connect. */
export function whyNotStreaming(observation: Observation): string | null {
  const { memory, now, upstream, postgres, settings } = observation;
  const attempts = rememberStreamAttempts(observation);
  if (attempts === null || settings.tags.nostream || !postgres.sql.known) return null;
  if (now - (memory.notStreamingSince ?? now) < REPORT_AFTER_MS) return null;
  if (attempts.error !== null) return attempts.error;
  const { replay } = memory;
  // PostgreSQL connects only after it has replayed what is in pg_wal and in the archive.
  const idleMs = now - Math.max(attempts.since, replay?.movedAt ?? 0);
  if (idleMs < REPORT_AFTER_MS || hasMoreToReplay(replay, now, postgres.sql.value)) return null;
  if (observation.remote !== undefined && !observation.lease.holdsLeaderKey)
    return `no WAL arrives from ${attempts.leader}; see the walreceiver's error in the PostgreSQL log`;
  const asked = observation.remote?.name ?? attempts.leader;
  return upstream.known && upstream.value.hasWal === false
    ? `${asked} has removed the WAL that this standby needs next`
    : `${asked} accepts replication connections; see the walreceiver's error in the PostgreSQL log`;
}

/** The standby's status line. It avoids "no action" when streaming has stopped, which would mislead an operator. */
export function describeStandby(observation: Observation, source: string): string {
  const { name, memory, now } = observation;
  if (now - (memory.notStreamingSince ?? now) < REPORT_AFTER_MS)
    return `no action. I am (${name}), a secondary, and following ${source}`;
  const why = whyNotStreaming(observation) ?? 'see the PostgreSQL log';
  return `I am (${name}), a secondary, following ${source}, but not streaming: ${why}`;
}
