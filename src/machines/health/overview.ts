/** What tenure-machine knows of the cluster from its own rounds. The daemons' health checks read it, which costs etcd nothing. */

import * as z from 'zod';
import { otherSiteSchema } from '../../protocol/other-site.ts';
import type { Parsed } from '../../protocol/parsed.ts';

export const overviewSchema = () =>
  z.object({
    /** Its last read of etcd succeeded. Otherwise `machines` and `rotation` are from an earlier one. */
    quorum: z.boolean(),
    /** Empty until it has read etcd. */
    machines: z.array(
      z.object({ name: z.string(), address: z.string(), voter: z.boolean(), learner: z.boolean() }),
    ),
    /** The etcd members that answered in the last comparison. */
    compared: z.array(z.object({ address: z.string(), version: z.string(), differs: z.boolean() })),
    /** Changes with etcd's members. Present while all serve and a watch would report the loss of a voter. */
    steadyEtcd: z.string().optional(),
    rotation: z
      .object({
        open: z.boolean(),
        unfinished: z.string().nullable(),
        lockedOut: z.array(z.object({ name: z.string(), remedy: z.string() })),
      })
      .nullable(),
    problems: z.array(z.string()),
    etcdFault: z.string().nullable(),
    /** A witness has no daemon whose answers would show its time. `date` is as in HTTP. */
    witnessClock: z.object({ name: z.string(), date: z.string() }).optional(),
    hasOtherSite: z.boolean().optional(),
    /** Only on the machine that asks that site. */
    otherSite: otherSiteSchema().optional(),
  });

export type Overview = Parsed<typeof overviewSchema>;
