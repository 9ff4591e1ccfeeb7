/** A standby cluster keeps no logical slots, so they do not survive a site switchover. Pure. */
import { isObject } from '../../base/objects.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { SLOT_KEYS } from '../../core/model/settings.ts';
import { slotsOfPrimary } from '../../core/slots/lost-slots.ts';
import { union } from '../../core/sync/quorum.ts';
import type { SlotStatus } from '../../protocol/cluster-status.ts';
import type { Concern } from './reversed-roles.ts';
import { configOf, type Sites } from './site.ts';

export function configuredLogicalSlots(view: ClusterView): readonly string[] {
  const slots = SLOT_KEYS.map((key) => configOf(view)[key]).find(isObject) ?? {};
  return Object.entries(slots).flatMap(([name, slot]) =>
    isObject(slot) && slot.plugin ? name : [],
  );
}

/** The configured logical slots, and those that the last primary has published in `/status`. */
export function knownLogicalSlots(view: ClusterView): readonly string[] {
  return union(configuredLogicalSlots(view), slotsOfPrimary(view.status.logical));
}

/** @param present the slots on the source's primary; null: unknown */
export function* logicalSlotConcerns(
  { source, target }: Sites,
  present: readonly SlotStatus[] | null,
  abandon: boolean,
): Generator<Concern> {
  const found = (present ?? []).filter(({ type }) => type === 'logical').map(({ name }) => name);
  const names = [...new Set([...configuredLogicalSlots(source.view), ...found])];
  if (present === null && !abandon)
    yield {
      fatal: true,
      text: "the source's primary does not report its slots; try again, or use --abandon-logical-slots",
    };
  const remedy = abandon
    ? 'resynchronize their consumers after the move'
    : 'remove them, or use --abandon-logical-slots and resynchronize their consumers';
  if (names.length > 0)
    yield {
      fatal: !abandon,
      text: `the source's logical slots (${names.join(', ')}) do not move to the target; ${remedy}`,
    };
  for (const name of configuredLogicalSlots(target.view))
    if (names.includes(name))
      yield {
        fatal: true,
        text: `the target would create logical slot ${name} anew, and its consumer would miss changes without an error; remove it from the target's slots until after the move`,
      };
}
