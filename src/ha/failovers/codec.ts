/** Validates `tenure/failovers` and its local copy. */
import { z } from 'zod';
import { decodeJson } from '../../base/json-file.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import { newestRecords, type StoredFailovers, type StoredRecord } from './records.ts';
import { MAX_CAUSE_LENGTH } from './vacancy.ts';

/** Checked before the rows are: an error for each row of a huge list would block the event loop. */
const MAX_ROWS = 50;

/** The content of `failovers.json`. */
export interface LocalCopy {
  readonly stored: StoredFailovers;
  /** Derived from `/history`. */
  readonly timelines: readonly StoredRecord[];
}

let schemas: ReturnType<typeof buildSchemas> | undefined;

function buildSchemas() {
  const count = z.int().nonnegative();
  const text = z.string().max(MAX_CAUSE_LENGTH);
  const record = z.object({
    timeline: count,
    kind: z.enum(['failover', 'switchover', 'unknown']),
    from: text.nullable(),
    to: text.nullable(),
    cause: text.nullable(),
    at: z.iso.datetime().nullable(),
    phases: z
      .array(z.unknown())
      .max(MAX_ROWS)
      .pipe(z.array(z.object({ name: text, ms: count }))),
    bytesLost: count.nullable(),
    bytesLostExact: z.boolean(),
    discarded: z
      .object({ member: text, id: text, commits: count, complete: z.boolean() })
      .optional(),
    parent: count,
    switchLsn: count,
  });
  const records = z.array(z.unknown()).max(MAX_ROWS).pipe(z.array(record)).transform(newestRecords);
  const totals = z.object({ failovers: count, switchovers: count });
  const stored = z.object({ systemIdentifier: text, totals, records });
  return { stored, copy: z.object({ stored, timelines: records }) };
}

/** Null: the value is invalid. */
export function decodeFailovers(text: string): StoredFailovers | null {
  schemas ??= buildSchemas();
  return schemas.stored.safeParse(parseJson(text)).data ?? null;
}

/** Null: the file is invalid. */
export function decodeLocalCopy(text: string): LocalCopy | null {
  schemas ??= buildSchemas();
  return decodeJson(text, schemas.copy) ?? null;
}
