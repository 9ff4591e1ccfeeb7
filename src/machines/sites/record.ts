/**
 * The record of the link to the other site. It is part of the registry in etcd, and each database machine keeps a copy
 * in site.json.
 */
import * as z from 'zod';
import type { ClusterView } from '../../core/model/model.ts';
import { asksForStandbyCluster } from '../../core/model/settings.ts';
import { addressSchema, NAME } from '../settings.ts';

/** What a site tells the other one about itself. */
export const descriptionSchema = z.object({
  scope: z.string().regex(NAME),
  /** The site's database machines. Witnesses are left out. */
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
  /** `leads`, the two terms, `drill` and `/config` together hold the site's role. Only roles.ts changes them. */
  leads: z.boolean(),
  /** The term grows with each promotion. Of two primary sites, the one with the lower term stops. */
  term: z.number(),
  otherTerm: z.number(),
  /** `promote-cluster --drill` has opened this site, and the drill has not ended. */
  drill: z.literal(true).optional(),
  /** This site was promoted, and has not yet heard that the other site has stopped being a primary site. */
  contested: z.boolean().optional(),
  /** This site's name sorts first. That gives each site its own timeline numbers, and decides between equal terms. */
  isFirst: z.boolean().optional(),
  /** The highest timeline that the other site is known to have used. */
  otherTimeline: z.number().optional(),
  /** The stamp of the other site's last report that this site has followed. */
  followed: z.string().optional(),
  /** The role that this site had when it followed that report. */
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

/**
 * Whether `/config` lets this cluster have a primary, which is also true in a drill. Undefined: `/config` is unknown.
 */
export function mayHavePrimary({ config }: ClusterView): boolean | undefined {
  return config.kind === 'valid'
    ? !asksForStandbyCluster(config.values.standby_cluster)
    : undefined;
}

export const addressesOf = ({ machines }: Description): string[] =>
  machines.map(({ address }) => address);

export const requestsOf = ({ machines }: Description): string[] =>
  machines.flatMap(({ requests }) => requests);
