/**
 * Probes an unresponsive primary once more before it is stopped, because a storage stall that also
 * delayed etcd's answer may have ended since the last probe.
 */

import { hungMs, UNRESPONSIVE_PROBE_MS } from '../../core/memory/unresponsive.ts';
import type { Observation, PostgresFacts } from '../../core/model/model.ts';
import type { Postgres } from '../../postgres/postgres.ts';
import type { PartialObservation } from './partial-observation.ts';

/** Both the server and its disk have answered. */
export function serverAndDiskRespond({ silent, diskPendingSince }: PostgresFacts): boolean {
  return silent === undefined && diskPendingSince === undefined;
}

/** This member leads, and its server or disk counts as hung by a probe that is no longer recent. */
export function needsRecheck(
  { now, cluster, silentAt }: PartialObservation,
  { name, memory, settings }: Pick<Observation, 'name' | 'memory' | 'settings'>,
): boolean {
  if (silentAt === undefined || now - silentAt < UNRESPONSIVE_PROBE_MS) return false;
  if (!cluster.known || cluster.value.leader?.name !== name) return false;
  return [memory.silence, memory.diskSilence].some(
    (silence) => hungMs(silence, now, settings) !== null,
  );
}

/**
 * Returns the observed facts, without the unresponsive marks if a new probe succeeds. Nothing else is taken from
 * that probe, so that the facts stay consistent with the memory and the view of etcd.
 */
export async function recheckPrimary(
  { postgres }: { readonly postgres: Postgres },
  observation: PartialObservation,
): Promise<PostgresFacts> {
  if (!serverAndDiskRespond(await postgres.observe({ searchWalEnd: false })))
    return observation.postgres;
  const { silent: _, diskPendingSince: __, ...facts } = observation.postgres;
  return facts;
}
