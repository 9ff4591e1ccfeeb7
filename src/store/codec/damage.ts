/** The fields `damage`, `sound` and `short_files` of the `tenure` object in a member key. */
import { z } from 'zod';
import {
  type Damage,
  type DamageReport,
  PUBLISHED_PLACES,
  SOUNDNESS,
} from '../../core/model/damage.ts';

const place = z.object({ file: z.string(), block: z.int().nonnegative().nullable() });

/** Whatever else is wrong with the value, the member has said that it is damaged (rule S4). */
const damage = z
  .object({
    id: z.string(),
    places: z.array(place).max(PUBLISHED_PLACES),
    incarnation: z.string().nullable(),
    repairs_itself: z.boolean().optional(),
  })
  .catch({ id: '', places: [], incarnation: null });

const sound = z.record(z.string(), z.enum(SOUNDNESS)).catch({});

export function encodeDamage(report: DamageReport): Readonly<Record<string, unknown>> {
  const { repairsItself, ...fields } = report.damage ?? {};
  return {
    damage: report.damage && { ...fields, repairs_itself: repairsItself },
    sound: report.sound,
    short_files: report.shortFiles,
  };
}

export function decodeDamage(tenure: Readonly<Record<string, unknown>>): DamageReport {
  return {
    ...(tenure.damage !== undefined && { damage: decodeOwn(tenure.damage) }),
    ...(tenure.sound !== undefined && { sound: sound.parse(tenure.sound) }),
    ...(tenure.short_files === true && { shortFiles: true }),
  };
}

function decodeOwn(value: unknown): Damage {
  const { repairs_itself, ...fields } = damage.parse(value);
  return { ...fields, ...(repairs_itself && { repairsItself: true }) };
}
