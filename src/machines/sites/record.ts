/** The link to the other site: a part of the registry, of which each database machine keeps a copy in site.json. */
import * as z from 'zod';
import type { ClusterView } from '../../core/model/model.ts';
import { asksForStandbyCluster } from '../../core/model/settings.ts';
import { addressSchema, NAME } from '../settings.ts';

/** What a site tells the other one about itself. */
export const descriptionSchema = z.object({
  scope: z.string().regex(NAME),
  /** Its database machines. */
  machines: z.array(
    z.object({
      name: z.string().regex(NAME),
      address: addressSchema,
      sources: z.array(z.string()).optional(),
      readOnly: z.boolean().optional(),
      /** The signing requests of its present key and, during a rotation, its next one. */
      requests: z.array(z.string()),
    }),
  ),
  authorities: z.array(z.string()),
});

export const siteSchema = z.looseObject({
  other: descriptionSchema,
  /** This was the primary site when tenure-machine last looked. */
  leads: z.boolean(),
  /** Grows with each deliberate promotion. Of two primary sites, the one with the lower term stops. */
  term: z.number(),
  otherTerm: z.number(),
  /** The stamp of the other site's last report that this site has followed. */
  followed: z.string().optional(),
  /** A digest of each of the other site's settings, by which a change there is recognized. */
  settings: z.record(z.string(), z.string()),
  /** These members of the standby site replace their data once, by a clone of the primary site. */
  copy: z
    .object({
      id: z.string(),
      system: z.string(),
      version: z.int(),
      binDir: z.string().optional(),
      deleteFirst: z.boolean().optional(),
      members: z.array(z.string()),
    })
    .optional(),
  /** The target of a `switchover-site` that began at this site and has not ended. */
  moveTo: z.string().optional(),
});

export type Description = z.infer<typeof descriptionSchema>;
export type Site = z.infer<typeof siteSchema>;

/** Whether `/config` makes this the primary site. Undefined: unknown. */
export function leadsBy({ config }: ClusterView): boolean | undefined {
  return config.kind === 'valid'
    ? !asksForStandbyCluster(config.values.standby_cluster)
    : undefined;
}

/** The time orders two promotions of which neither site has heard. */
export function nextTerm({ term, otherTerm }: Site, now: number): number {
  return Math.max(now, term + 1, otherTerm + 1);
}

/** `writes`: it leads, and has a running primary. */
type Seen = Pick<Site, 'leads' | 'term'> & { readonly writes: boolean };

/** Records this site's role. @param other null: it does not answer */
export function withRole(site: Site, leads: boolean, other: Seen | null, now: number): Site {
  const term = termOf(site, leads, other, now);
  if (leads === site.leads) return { ...site, term };
  return { ...site, leads, term, followed: undefined, copy: leads ? undefined : site.copy };
}

/** `promote-cluster` raises the term beforehand. Any other promotion may be a mistake, such as an edit of `/config`. */
function termOf(site: Site, leads: boolean, other: Seen | null, now: number): number {
  const { term, otherTerm } = site;
  // A promotion that was given up must not count for a later one.
  if (!leads) return other?.writes && term >= other.term ? 0 : term;
  if (other?.leads === false) return site.leads && term !== other.term ? term : nextTerm(site, now);
  // Beside a running primary, this site stops again. In doubt the terms are equal, and the operator decides.
  return site.leads || other?.writes ? term : Math.max(term, otherTerm);
}

export function isSuperseded(own: Site, other: Pick<Site, 'leads' | 'term'>): boolean {
  return own.leads && other.leads && other.term > own.term;
}

export const addressesOf = ({ machines }: Description): string[] =>
  machines.map(({ address }) => address);

export const requestsOf = ({ machines }: Description): string[] =>
  machines.flatMap(({ requests }) => requests);
