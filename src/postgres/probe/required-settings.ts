/** Finds the settings that pause a standby's replay because they are lower than the primary's. */

import { type Parts, readControl } from '../parts.ts';
import type { RequiredSettings } from '../wal/controlfile.ts';
import type { ServerFacts } from './facts.ts';

/** For pg_controldata, ms. */
const CONTROL_MS = 1000;

/**
 * PostgreSQL writes down what its primary runs with before it pauses a replay for that. A replay that a
 * person has paused looks the same otherwise.
 * @returns the settings that it has less of than it needs; null: none, replay goes on, or it is not known
 */
export async function settingsBlockingReplay(
  parts: Parts,
  { has }: Pick<ServerFacts, 'has'>,
): Promise<RequiredSettings | null> {
  if (has === null) return null;
  const control = readControl(parts, parts.places.dataDir, CONTROL_MS);
  const required = await control.then(
    (found) => found.required,
    () => ({}),
  );
  const lacking = Object.entries(required).filter(([name, least]) => (has[name] ?? least) < least);
  return lacking.length === 0 ? null : Object.fromEntries(lacking);
}
