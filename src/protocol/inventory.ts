/** The body of `GET /api/db/inventory`: what a change of the primary would cost the data, as one member sees it. */
import * as z from 'zod';
import { PRIMARY_COLLATIONS, sortsDifferently } from '../core/model/collations.ts';
import type { Member } from '../core/model/model.ts';
import type { Parsed } from './parsed.ts';
import { refusedCheck } from './refusals.ts';

const missing = () =>
  z.object({
    /** Such as `the extension vector`. */
    what: z.string(),
    problem: z.string(),
    /** A command that installs it, or an instruction. Null: the problem says it all. */
    advice: z.string().nullable(),
  });

export const inventorySchema = () =>
  z.object({
    /** What the data or the settings need, and the member's machine lacks. */
    missing: z.array(missing()),
    /** What could not be read, and why. */
    unknown: z.array(z.string()),
    /** Those of them that the server refuses. */
    refusals: z.array(refusedCheck()).optional(),
    /** The number of unlogged tables and sequences, and the first names, as `database.schema.name`. */
    unlogged: z.object({ count: z.number(), names: z.array(z.string()) }),
  });

export type Missing = Parsed<typeof missing>;
export type Inventory = Parsed<typeof inventorySchema>;

export function describeMissing({ problem, advice }: Missing): string {
  return advice === null ? problem : `${problem}: ${advice}`;
}

/** Null: there is none. */
export function unloggedWarning({ unlogged: { count, names } }: Inventory): string | null {
  if (count === 0) return null;
  const more = count > names.length ? ` and ${count - names.length} more` : '';
  return `the switchover empties unlogged tables and resets unlogged sequences: ${names.join(', ')}${more}`;
}

/** Null: the member has not published that it sorts text differently. */
export function collationWarning(member: Member | null): string | null {
  return sortsDifferently(member)
    ? `${member?.name} lacks ${PRIMARY_COLLATIONS}; if it leads, indexes on text can miss rows and admit duplicates until you rebuild them (docs/guide/operating-system.md)`
    : null;
}

/** From the member key, which has no packages' names. Null: the member reports nothing. */
export function lackWarning(member: Member | null): string | null {
  const missing = publishedSoftware(member) ?? [];
  return missing.length === 0
    ? null
    : `${member?.name} lacks ${missing.join(', ')}; tenurectl doctor shows the remedy`;
}

/** The part of `tenure.missing` that the member's inventory has too. */
export function publishedSoftware(member: Member | null): readonly string[] | undefined {
  return member?.tenure?.missing?.filter((what) => what !== PRIMARY_COLLATIONS);
}
