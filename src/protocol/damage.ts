/** What a member tells `doctor` about damage to its data. It names tables, so only an admin may read it. */
import { z } from 'zod';
import { DAMAGE_KINDS, type DamagedPlace } from '../core/model/damage.ts';
import type { Parsed } from './parsed.ts';

export const DAMAGE_CHECK_PATH = 'api/db/damage-check';

export const damagedPlaces = () =>
  z
    .array(
      z.object({
        kind: z.enum(DAMAGE_KINDS),
        file: z.string(),
        block: z.number().nullable(),
        relation: z.string().nullable(),
      }),
    )
    .readonly();

export const REPAIR_STATES = [
  /** The daemons go on by themselves. */
  'under-way',
  /** They would, but for the reason that `why` gives. */
  'blocked',
  /** A clone must delete the damaged data first. */
  'needs-reinit',
  'no-sound-copy',
] as const;

export const dataHealth = () =>
  z.object({
    damaged: z
      .object({ places: damagedPlaces(), repair: z.enum(REPAIR_STATES), why: z.string() })
      .optional(),
    /** The last damage that has ended, if that is recent. */
    repaired: z.object({ places: damagedPlaces(), at: z.string() }).optional(),
    scans: scanHistory().optional(),
  });

export type DataHealth = Parsed<typeof dataHealth>;
export type RepairState = Omit<NonNullable<DataHealth['damaged']>, 'places'>;

/** How the weekly scans of a member are doing. */
const scanHistory = () =>
  z.object({
    /** The time that the daemon has run since a scan became due. */
    overdueSeconds: z.number(),
    /** The scans that have failed in a row, and why the last one did. */
    failures: z.number(),
    why: z.string().optional(),
  });
export type ScanHistory = Parsed<typeof scanHistory>;

const SHOWN = 5;

/** Names each damaged relation once, with the first of its damaged places. */
export function describePlaces(places: readonly DamagedPlace[]): string {
  const texts = [...Map.groupBy(places, ({ file }) => file).values()].flatMap(
    ([first, ...more]) => {
      if (first === undefined) return [];
      const what = `${describePlace(first)}${more.length > 0 ? `, and ${more.length} more` : ''}`;
      return first.relation === null ? what : `${first.relation} (${what})`;
    },
  );
  const more = texts.length > SHOWN ? [`and ${texts.length - SHOWN} more files`] : [];
  return [...texts.slice(0, SHOWN), ...more].join('; ');
}

export function describePlace({ kind, file, block }: DamagedPlace): string {
  const where = block === null ? file : `block ${block} of ${file}`;
  switch (kind) {
    case 'invalid-page':
      return `${where} is invalid`;
    case 'short-file':
      return `${file} is too short`;
    case 'missing-file':
      return `${file} is missing`;
    case 'differs':
      return `${where} differs from the other members`;
  }
}
