/** What a drain or a rolling restart changes in a member's settings. It acts through tags, which every member respects. */
import { DRAINED_SLOT_TTL_MS, DRAINED_TAGS } from '../core/model/drain.ts';
import type { ClusterView } from '../core/model/model.ts';
import type { Settings } from '../core/model/settings.ts';
import { parseTags } from '../core/model/tags.ts';

export interface Maintenance {
  /** The names of all drained members. */
  readonly drained: readonly string[];
  /** A running procedure keeps new reads away from this member. */
  readonly withoutReads: boolean;
}

export const NO_MAINTENANCE: Maintenance = { drained: [], withoutReads: false };

export function maintenanceOf({ drained = [], procedure }: ClusterView, name: string): Maintenance {
  return {
    drained: drained.map((member) => member.name),
    withoutReads: procedure?.withoutReads === name && procedure.heartbeat !== null,
  };
}

export function underMaintenance(
  settings: Settings,
  name: string,
  { drained, withoutReads }: Maintenance,
): Settings {
  if (drained.length === 0 && !withoutReads) return settings;
  const { tags } = settings;
  const raw = { ...tags.raw };
  const isOut = drained.includes(name);
  if (withoutReads) raw.noloadbalance = true;
  if (drained.includes(tags.replicatefrom ?? '')) delete raw.replicatefrom;
  if (isOut) {
    for (const tag of ['clonefrom', 'failover_priority', 'sync_priority']) delete raw[tag];
    Object.assign(raw, DRAINED_TAGS);
  }
  return {
    ...settings,
    tags: parseTags(raw),
    ...(isOut && !tags.nofailover && { leadsAfterDrain: true }),
    ...(drained.length > 0 && {
      memberSlotsTtlMs: Math.max(settings.memberSlotsTtlMs, DRAINED_SLOT_TTL_MS),
    }),
  };
}

/** A member whose clone must wait gets no slot, which would retain WAL for as long as it waits. */
export function withCloneHold(
  settings: Settings,
  cloneHold: string | null,
  needsWal = false,
): Settings {
  if (cloneHold === null) return settings;
  if (needsWal) return { ...settings, cloneHold };
  return { ...settings, cloneHold, tags: parseTags({ ...settings.tags.raw, nostream: true }) };
}
