/** Finds the logical slots outside `slots` that a change of the primary loses. Only `/status` remembers them. */
import type { LogicalStatus } from '../model/cluster.ts';
import type { Member, Observation, SqlFacts } from '../model/model.ts';
import { union } from '../sync/quorum.ts';
import { isLasting, TABLE_SYNC } from './consumer-slots.ts';

/** The logical slots of the primary that wrote this status, except the copied ones in `slots`. */
export function slotsOfPrimary(status: LogicalStatus | undefined): readonly string[] {
  return union(status?.failoverSlots ?? [], status?.otherSlots ?? []);
}

/** Those of `names` that a promotion of the member would lose, as far as its key tells. */
export function slotsLackedBy(member: Member | null, names: readonly string[]): readonly string[] {
  return names.filter((name) => member?.tenure?.usableSlots?.includes(name) === false);
}

/**
 * A slot that disappears under one primary was dropped on purpose. A loss ends once any slot has that name. Until then
 * the standbys keep their copies, which may be all that is left of the consumer's position.
 */
export function slotsOutsideConfig(
  { name: primary, settings }: Pick<Observation, 'name' | 'settings'>,
  before: LogicalStatus | undefined,
  { slots }: SqlFacts,
): Pick<LogicalStatus, 'otherSlots' | 'consumerSlots' | 'lost'> {
  const isOutside = (name: string): boolean =>
    !TABLE_SYNC.test(name) && !settings.logicalSlots?.some((slot) => slot.name === name);
  const others = slots
    .filter(({ type, temporary, failover }) => type === 'logical' && !temporary && !failover)
    .filter(({ name }) => isOutside(name));
  const expected = before?.primary === primary ? [] : slotsOfPrimary(before);
  const lost = union(before?.lost ?? [], expected).filter(
    (name) => isOutside(name) && !slots.some((slot) => slot.name === name),
  );
  // A slot has no position while it is being created.
  const usable = others.filter((slot) => isLasting(slot.name) && !slot.lost && slot.confirmedLsn);
  const consumerSlots = settings.keepsConsumerSlots
    ? [
        ...usable.map(({ name }) => name),
        ...lost.filter((name) => before?.consumerSlots?.includes(name)),
      ]
    : [];
  return {
    ...(others.length > 0 && { otherSlots: others.map(({ name }) => name) }),
    ...(consumerSlots.length > 0 && { consumerSlots }),
    ...(lost.length > 0 && { lost }),
  };
}
