/** Resets `/status` when the cluster switches to other data. */
import type { LogicalSlot } from '../core/model/settings.ts';
import type { Operation } from './keyvalue.ts';

/** The logical slots stay named. The leader would otherwise create them again, and their consumers would skip changes. */
export function resetStatus(key: string, lost: readonly LogicalSlot[] = []): Operation {
  if (lost.length === 0) return { delete: key };
  const slots = Object.fromEntries(lost.map(({ name }) => [name, 0]));
  return { put: key, value: JSON.stringify({ slots }) };
}
