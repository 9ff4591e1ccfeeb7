/** What a site of `tenurectl init --standby-of` knows about the other one. */
import * as z from 'zod';
import type { Parsed } from './parsed.ts';

/** The WAL that only one site has. `commits` is absent if they were not counted. */
const ownWalSchema = () =>
  z.object({
    bytes: z.number(),
    commits: z
      .object({
        count: z.number(),
        /** False: some of that WAL could not be read. */
        complete: z.boolean(),
        /** The times of the first and the last commit. */
        times: z.array(z.string()).readonly(),
      })
      .optional(),
  });

export type OwnWal = Parsed<typeof ownWalSchema>;

export const otherSiteSchema = () =>
  z.object({
    /** The other site's cluster. */
    name: z.string(),
    /** This site is configured as the primary site. */
    isPrimaryHere: z.boolean(),
    /** `primary`, `standby`, `stopped`, `drill` or `unconfirmed`. */
    role: z.string(),
    /** Absent while the other site does not answer. */
    otherRole: z.string().optional(),
    state: z.enum([
      'streaming',
      'stalled',
      'unreachable',
      'needs-rejoin',
      'two-primaries',
      'no-primary',
    ]),
    /** A clause that explains any state but `streaming`. */
    why: z.string().nullable(),
    /** The loss of the primary site would cost at most this many seconds of commits. */
    lossSeconds: z.number().nullable(),
    /** The standby site has every commit that was acknowledged before this time, by the primary's clock. */
    completeUntil: z.string().nullable(),
    /** The WAL that the standby site lacked when both positions were last known. */
    lagBytes: z.number().nullable(),
    /** Each site has the other's present machines, CAs and secrets, and the standby site the passwords and settings. */
    current: z.boolean(),
    checkedAt: z.string(),
    /** Only commands on a database machine measure it, after the sites have split. */
    split: z.object({ here: ownWalSchema(), there: ownWalSchema() }).optional(),
  });

export type OtherSite = Parsed<typeof otherSiteSchema>;

/** One line for people. */
export function otherSiteLine({ name, isPrimaryHere, why, lossSeconds }: OtherSite): string {
  const loss =
    lossSeconds === null
      ? ''
      : ` The loss of ${isPrimaryHere ? 'this site' : name} would cost at most ${lossSeconds} s of commits.`;
  const state = isPrimaryHere ? `${name} streams from this one` : `this one streams from ${name}`;
  return `Other site: ${why ?? state}.${loss}`;
}
