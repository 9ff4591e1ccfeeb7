/** `damage.json`: what the daemon knows about damage to its data. It outlasts restarts, and PostgreSQL's statistics do not. */
import { randomUUID } from 'node:crypto';
import { z } from 'zod';
import { type DamagedPlace, PUBLISHED_PLACES } from '../../core/model/damage.ts';
import { damagedPlaces } from '../../protocol/damage.ts';
import type { Parsed } from '../../protocol/parsed.ts';

/** Enough to name the tables. A scan lists the rest. */
const KEPT_PLACES = 100;

export const damageRecord = () =>
  z.object({
    damage: z
      .object({
        id: z.string(),
        incarnation: z.string().nullable(),
        places: damagedPlaces(),
      })
      .optional(),
    repaired: z.object({ places: damagedPlaces(), at: z.string() }).optional(),
    /** Why a whole scan is due. */
    suspicion: z.object({ pace: z.enum(['limited', 'full']), why: z.string() }).optional(),
    /** The latest checksum failure and damaged backup that have raised a suspicion. */
    lastFailure: z.string().optional(),
    lastBackup: z.string().optional(),
  });

export type DamageRecord = Parsed<typeof damageRecord>;

const isSame = (one: DamagedPlace, other: DamagedPlace): boolean =>
  one.file === other.file && one.block === other.block;

/** Returns `record` itself if nothing is new. The places of a copy that has been replaced since are dropped. */
export function withDamage(
  record: DamageRecord,
  found: readonly DamagedPlace[],
  incarnation: string | null,
): DamageRecord {
  const before = record.damage?.incarnation === incarnation ? record.damage : undefined;
  const known = before?.places ?? [];
  const added = found.filter((one) => !known.some((other) => isSame(one, other)));
  if (added.length === 0 || known.length >= KEPT_PLACES) return record;
  const id = before !== undefined && known.length >= PUBLISHED_PLACES ? before.id : randomUUID();
  const places = [...known, ...added].slice(0, KEPT_PLACES);
  return { ...record, damage: { id, incarnation, places } };
}
