/** The bodies of `POST /api/db/config/check`. */
import { z } from 'zod';

export const configChangeSchema = () =>
  z.object({
    before: z.record(z.string(), z.unknown(), 'before must be an object'),
    after: z.record(z.string(), z.unknown(), 'after must be an object'),
    /** Keys that are to leave the member's own file together with the change. */
    without: z.array(z.string(), 'without must be a list of keys').optional(),
  });

export const configCheckSchema = () =>
  z.object({
    /** Why the member could not start, or not be managed, after the change. */
    problems: z.array(z.string()),
    /** Invalid parameters, which the daemon would skip. */
    rejected: z.array(z.string()),
    warnings: z.array(z.string()),
    /** The changed keys that do not take effect on the member, each with the setting and file that prevail. */
    overrides: z.array(z.object({ key: z.string(), by: z.string() })),
    /** The keys of the member's own file, as last loaded, that `/config` can set too. */
    ownKeys: z.array(z.string()).optional(),
  });

export type ConfigChange = z.infer<ReturnType<typeof configChangeSchema>>;
export type ConfigCheck = z.infer<ReturnType<typeof configCheckSchema>>;
