/** Reads the causes in `tenure/failovers`. `/history` keeps PostgreSQL's reason, which is the same for every promotion. */
import { z } from 'zod';
import { parseJson } from '../core/model/input-limits.ts';

/** Returns a lookup by a row of `/history`. It gives null where nothing is recorded, as after a promotion by Patroni. */
export function recordedCauses(
  value: string | null,
): (timeline: number, switchLsn: number) => string | null {
  const record = z.object({
    parent: z.number(),
    switchLsn: z.number(),
    kind: z.string(),
    cause: z.string().nullable(),
  });
  const stored = z.object({ records: z.array(record) }).safeParse(parseJson(value ?? '{}'));
  return (timeline, lsn) => {
    const found = stored.data?.records.find(
      (one) => one.parent === timeline && one.switchLsn === lsn,
    );
    if (found === undefined || found.kind === 'unknown') return found?.cause ?? null;
    const { kind, cause } = found;
    return cause?.startsWith(kind) ? cause : [kind, ...(cause ? [cause] : [])].join(': ');
  };
}
