/** The fields `damage` and `sound` of the `tenure` object in a member key. */
import { z } from 'zod';
import { type DamageReport, PUBLISHED_PLACES, SOUNDNESS } from '../../core/model/damage.ts';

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
  if (report.damage === undefined) return { sound: report.sound };
  const { repairsItself, ...fields } = report.damage;
  return { damage: { ...fields, repairs_itself: repairsItself } };
}

export function decodeDamage(tenure: Readonly<Record<string, unknown>>): DamageReport {
  if (tenure.damage === undefined)
    return tenure.sound === undefined ? {} : { sound: sound.parse(tenure.sound) };
  const { repairs_itself, ...fields } = damage.parse(tenure.damage);
  return { damage: { ...fields, ...(repairs_itself && { repairsItself: true }) } };
}
