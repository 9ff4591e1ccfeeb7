/** The format of `tenure/restore`. */
import { z } from 'zod';
import { RESTORE_PHASES, type RestoreRecord } from '../../core/model/restore.ts';
import { recordDecoder } from './record-key.ts';

/** Null: it is not a restore. Unknown fields are dropped. */
export function parseRestore(value: unknown): RestoreRecord | null {
  const [text, names, timeline] = [z.string().optional(), z.array(z.string()), z.int().positive()];
  const target = z.union([
    z.object({ kind: z.literal('end') }),
    z.object({ kind: z.literal('lsn'), lsn: z.int().nonnegative() }),
    z.object({ kind: z.literal('time'), epochMs: z.number(), iso: z.string() }),
  ]);
  const fork = z.object({
    timeline,
    lsn: z.int(),
    databaseBytes: z.number(),
    dataChecksums: z.boolean(),
    tablespaces: names,
    hasPrepared: z.boolean(),
  });
  const change = z.object({
    id: z.string(),
    system: z.string().regex(/^\d+$/),
    point: z.object({ target, backup: text, given: z.string(), text: z.string() }).nullable(),
    source: z.string(),
    warnings: names.optional(),
    fork: fork.optional(),
    rewinds: names.optional(),
  });
  const request = change.extend({
    phase: z.enum(RESTORE_PHASES),
    progress: text,
    timeline: timeline.optional(),
    lastTransaction: text,
    subscriptions: names.optional(),
    keepers: names.optional(),
    psql: text,
    error: text,
  });
  const last = change.extend({
    timeline,
    folder: z.string(),
    at: z.iso.datetime(),
    keepers: names,
    waiting: names,
    served: z.boolean(),
    finished: z.boolean(),
  });
  const schema = z.object({ request: request.optional(), last: last.optional() });
  return schema.safeParse(value).data ?? null;
}

export const decodeRestore = recordDecoder(parseRestore, 'the record of a restore in place');
