import type { Parsed } from './parsed.ts';
import type { failoverRecord } from './status-schemas.ts';

export type FailoverRecord = Parsed<typeof failoverRecord>;

const FIRST_PHASES: readonly string[] = ['lease expiry', 'detection', 'shutdown', 'primary down'];

/** The duration of the whole change. Null: its start was not observed. */
export function totalMs(phases: FailoverRecord['phases']): number | null {
  return FIRST_PHASES.includes(phases[0]?.name ?? '')
    ? phases.reduce((sum, { ms }) => sum + ms, 0)
    : null;
}
