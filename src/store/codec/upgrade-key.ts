/** The format of `tenure/upgrade`. */
import { z } from 'zod';
import { UPGRADE_PHASES, type UpgradeRecord } from '../../core/model/upgrade.ts';
import { recordDecoder } from './record-key.ts';

/** Null: it is not an upgrade. Unknown fields are dropped. */
export function parseUpgrade(value: unknown): UpgradeRecord | null {
  const release = z.object({ version: z.int().positive(), system: z.string().regex(/^\d*$/) });
  const schema = z.object({
    id: z.string(),
    phase: z.enum(UPGRADE_PHASES),
    rollback: z.boolean(),
    former: release,
    target: release,
    binDir: z.string().optional(),
    keepsSlots: z.boolean().optional(),
    source: z.string(),
    keeper: z.string().nullable(),
    keeperWaits: z.boolean().optional(),
    standbys: z.array(z.string()),
    links: z.array(z.string()).optional(),
    notLinked: z.record(z.string(), z.string()).optional(),
    ready: z.array(z.string()),
    timeline: z.int().optional(),
    switchedAt: z.string().optional(),
    statistics: z.string().optional(),
    reindexing: z
      .object({
        rebuilt: z.int(),
        left: z.array(z.string()),
        unverified: z.array(z.string()),
        outdated: z.array(z.string()).optional(),
      })
      .optional(),
    error: z.string().optional(),
  });
  return schema.safeParse(value).data ?? null;
}

export const decodeUpgrade = recordDecoder(parseUpgrade, 'the record of a major upgrade');
