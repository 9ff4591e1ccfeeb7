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
  /** These fields and `/config` hold the site's role. Only roles.ts changes them. */
  leads: z.boolean(),
  /** Grows with each promotion. Of two primary sites, the one with the lower term stops. */
  term: z.number(),
  otherTerm: z.number(),
  /** The site was opened by `promote-cluster --drill`, and has not returned. */
  drill: z.literal(true).optional(),
  /** The other site has not been seen to give way since this one was promoted. */
  contested: z.boolean().optional(),
  /** This site's name sorts first. That gives each site its own timeline numbers, and decides between equal terms. */
  isFirst: z.boolean().optional(),
  /** The highest timeline that the other site is known to have used. */
  otherTimeline: z.number().optional(),
  /** The stamp of the other site's last report that this site has followed. */
  followed: z.string().optional(),
  /** The role in which it did that. */
  followedAs: z.string().optional(),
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

/** Whether `/config` lets this cluster have a primary, as it also does in a drill. Undefined: unknown. */
export function leadsBy({ config }: ClusterView): boolean | undefined {
  return config.kind === 'valid'
    ? !asksForStandbyCluster(config.values.standby_cluster)
    : undefined;
}

export const addressesOf = ({ machines }: Description): string[] =>
  machines.map(({ address }) => address);

export const requestsOf = ({ machines }: Description): string[] =>
  machines.flatMap(({ requests }) => requests);
