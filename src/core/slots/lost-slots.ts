/** Finds the logical slots outside `slots` that a change of the primary loses. Only `/status` remembers them. */
import type { LogicalStatus } from '../model/cluster.ts';
import type { Observation, SqlFacts } from '../model/model.ts';
import { union } from '../sync/quorum.ts';

/** A subscriber creates these for the initial copy of a table, and again if one is missing. */
const TABLE_SYNC = /^pg_\d+_sync_\d+/;

/** The logical slots of the primary that wrote this status, except Tenure's own copied ones. */
export function slotsOfPrimary(status: LogicalStatus | undefined): readonly string[] {
  return union(status?.failoverSlots ?? [], status?.otherSlots ?? []);
}

/** A slot that disappears under one primary was dropped on purpose. A loss ends once any slot has that name. */
export function slotsOutsideConfig(
  { name: primary, settings }: Pick<Observation, 'name' | 'settings'>,
  before: LogicalStatus | undefined,
  { slots }: SqlFacts,
): Pick<LogicalStatus, 'otherSlots' | 'lost'> {
  const isOutside = (name: string): boolean =>
    !TABLE_SYNC.test(name) && !settings.logicalSlots?.some((slot) => slot.name === name);
  const otherSlots = slots
    .filter(({ type, temporary, failover }) => type === 'logical' && !temporary && !failover)
    .map(({ name }) => name)
    .filter(isOutside);
  const expected = before?.primary === primary ? [] : slotsOfPrimary(before);
  const lost = union(before?.lost ?? [], expected).filter(
    (name) => isOutside(name) && !slots.some((slot) => slot.name === name),
  );
  return { ...(otherSlots.length > 0 && { otherSlots }), ...(lost.length > 0 && { lost }) };
}
