/** Finds the logical slots outside `slots` that a change of the primary loses. Only `/status` remembers them. */
import type { LogicalStatus } from '../model/cluster.ts';
import type { ClusterView, Member, Observation, SlotFacts, SqlFacts } from '../model/model.ts';
import { union } from '../sync/quorum.ts';
import { isLasting } from './consumer-slots.ts';
import { DETECTS_CONFLICTS } from './logical-plan.ts';

/** The logical slots of the primary that wrote this status, except the copied ones in `slots`. */
export function slotsOfPrimary(status: LogicalStatus | undefined): readonly string[] {
  return union(status?.failoverSlots ?? [], status?.otherSlots ?? []);
}

/** Those of `names` that a promotion of the member would lose, as far as its key tells. */
export function slotsLackedBy(member: Member | null, names: readonly string[]): readonly string[] {
  return names.filter((name) => member?.tenure?.usableSlots?.includes(name) === false);
}

/** A logical slot has no position until its creation ends, which waits for all running transactions. */
export function isBeingCreated({ type, confirmedLsn, lost }: SlotFacts): boolean {
  return type === 'logical' && !confirmedLsn && !lost;
}

export function definitionIn(status: LogicalStatus | undefined, name: string): string | undefined {
  const definitions = status?.definitions ?? {};
  return Object.hasOwn(definitions, name) ? definitions[name] : undefined;
}

/** Whether no other member has been the primary since this one wrote `/status`. */
function isOwnStatus(name: string, { status, timelines }: ClusterView): boolean {
  if (status.logical?.primary !== name) return false;
  // Another member may have led in between, and failed before it could write the key.
  const isOlder = (status.modRevision ?? Infinity) < (timelines?.modRevision ?? 0);
  return !isOlder || (timelines?.claims.slice(-2) ?? []).every(([, member]) => member === name);
}

/**
 * What the primary publishes about the logical slots that `slots` does not name.
 *
 * A slot that disappears while the primary stays the same was dropped on purpose. One that is missing after a change of
 * the primary is lost, and stays listed until a slot of that name exists again. Until then the standbys keep their
 * copies, which may be all that is left of the consumer's position.
 */
export function slotsOutsideConfig(
  { name: primary, settings }: Pick<Observation, 'name' | 'settings'>,
  cluster: ClusterView,
  sql: SqlFacts,
): Pick<LogicalStatus, 'otherSlots' | 'consumerSlots' | 'lost' | 'definitions'> {
  const before = cluster.status.logical;
  const isOutside = (name: string): boolean =>
    !settings.logicalSlots?.some((slot) => slot.name === name);
  // Before PostgreSQL 16, a promoted copy that was never verified does not count, because the primary is about to drop
  // it.
  const slots = sql.slots
    .filter((slot) => !isBeingCreated(slot))
    .filter(({ mark }) => mark !== 'unverified' || sql.serverVersion >= DETECTS_CONFLICTS);
  const logical = slots.filter(
    ({ type, temporary, failover }) => type === 'logical' && !temporary && !failover,
  );
  const others = logical.filter(({ name }) => isOutside(name));
  const expected = isOwnStatus(primary, cluster) ? [] : slotsOfPrimary(before);
  const lost = union(before?.lost ?? [], expected).filter(
    (name) => isOutside(name) && !slots.some((slot) => slot.name === name),
  );
  const usable = others.filter((slot) => isLasting(slot.name) && !slot.lost);
  const consumerSlots = settings.keepsConsumerSlots
    ? [
        ...usable.map(({ name }) => name),
        ...lost.filter((name) => before?.consumerSlots?.includes(name)),
      ]
    : [];
  const copied = [...(settings.logicalSlots ?? []).map(({ name }) => name), ...consumerSlots];
  const definitions = copied.flatMap((name) => {
    const present = logical.find((slot) => slot.name === name);
    const definition = present?.definition ?? definitionIn(before, name);
    return definition === undefined ? [] : [[name, definition] as const];
  });
  return {
    ...(others.length > 0 && { otherSlots: others.map(({ name }) => name) }),
    ...(consumerSlots.length > 0 && { consumerSlots }),
    ...(lost.length > 0 && { lost }),
    ...(definitions.length > 0 && { definitions: Object.fromEntries(definitions) }),
  };
}
