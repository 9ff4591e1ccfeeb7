/** Which replication slots the configuration protects from being dropped. */
import type { ClusterView } from '../model/cluster.ts';
import { type Settings, SLOT_KEYS, type SlotMatcher } from '../model/settings.ts';

/**
 * Whether `/config` is known not to name the slot. The effective settings cannot tell: they also lack a slot whose entry
 * is malformed, and a typing error must not cost its consumer the retained WAL (S7).
 */
export function isRemoved(name: string, { config }: ClusterView): boolean {
  if (config.kind !== 'valid') return false;
  return SLOT_KEYS.every((key) => {
    const slots = config.values[key] ?? {};
    if (Array.isArray(slots)) return slots.length === 0;
    return typeof slots === 'object' && !Object.hasOwn(slots, name);
  });
}

interface Matched {
  readonly name: string;
  readonly type: string;
  readonly database?: string | null;
  readonly plugin?: string | null;
}

/** Whether an entry of `ignore_slots` matches the slot. An attribute that the entry omits matches any value. */
export function isIgnored(slot: Matched, matchers: readonly SlotMatcher[]): boolean {
  return matchers.some(
    (matcher) =>
      (slot.type === 'logical' || !matcher.logicalOnly) &&
      (['name', 'type', 'database', 'plugin'] as const).every(
        (key) => (matcher[key] ?? slot[key]) === slot[key],
      ),
  );
}

/** Whether this member keeps the slots that it would need as the leader. */
export function keepsLeaderSlots({ tags, leadsAfterDrain }: Settings): boolean {
  return !tags.nofailover || leadsAfterDrain === true;
}

/** Whether this member, as a standby, keeps copies of the logical slots. */
export function keepsCopies(settings: Settings): boolean {
  const { useSlots, standbyCluster, tags } = settings;
  return useSlots && !standbyCluster && keepsLeaderSlots(settings) && !tags.nostream;
}
