/** Finds the settings that pause a standby's replay because they are lower than the primary's. */

import { type Parts, readControl } from '../parts.ts';
import type { RequiredSettings } from '../wal/controlfile.ts';
import type { ServerFacts } from './facts.ts';

/** Timeout for reading pg_control, ms. */
const CONTROL_MS = 1000;

/**
 * PostgreSQL records the primary's values in pg_control before it pauses replay. Nothing else distinguishes this from a
 * pause by an operator.
 * @returns the required values of the settings that are too low; null if there are none, or that is unknown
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
