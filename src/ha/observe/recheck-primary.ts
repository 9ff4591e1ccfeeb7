/**
 * Probes an unresponsive primary once more before it is stopped, because a storage stall that also
 * delayed etcd's answer may have ended since the last probe.
 */

import { hungMs, SILENT_LOOK_MS } from '../../core/memory/unresponsive.ts';
import type { Observation, PostgresFacts } from '../../core/model/model.ts';
import type { Postgres } from '../../postgres/postgres.ts';
import type { PartialObservation } from './partial-observation.ts';

/** Neither the server nor its disk owes an answer. */
export function isHeard({ silent, diskPendingSince }: PostgresFacts): boolean {
  return silent === undefined && diskPendingSince === undefined;
}

/** This node leads, its server or disk counts as hung, and that was found a while ago. */
export function needsRecheck(
  { now, cluster, silentAt }: PartialObservation,
  { name, memory, settings }: Pick<Observation, 'name' | 'memory' | 'settings'>,
): boolean {
  if (silentAt === undefined || now - silentAt < SILENT_LOOK_MS) return false;
  if (!cluster.known || cluster.value.leader?.name !== name) return false;
  return [memory.silence, memory.diskSilence].some(
    (silence) => hungMs(silence, now, settings) !== null,
  );
}

/**
 * The facts of the look, without a silence that has ended. Nothing else is taken from the later ones: neither memory nor
 * the view of the store knows of them. Waits as long as a look at a silent server takes.
 */
export async function recheckPrimary(
  { postgres }: { readonly postgres: Postgres },
  observation: PartialObservation,
): Promise<PostgresFacts> {
  if (!isHeard(await postgres.observe({ searchWalEnd: false }))) return observation.postgres;
  const { silent: _, diskPendingSince: __, ...facts } = observation.postgres;
  return facts;
}
