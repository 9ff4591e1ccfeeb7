/** Schemas of the health checks' results. */
import { z } from 'zod';
import type { ClusterHealth } from './health.ts';
import type { Parsed } from './parsed.ts';

export const trackedFinding = () =>
  z.object({
    id: z.string(),
    severity: z.enum(['error', 'warning']),
    member: z.string().nullable(),
    subject: z.string().optional(),
    problem: z.string(),
    impact: z.string(),
    remedy: z.array(z.object({ text: z.string(), command: z.string().nullable() })),
    since: z.string().refine((text) => !Number.isNaN(Date.parse(text))),
    silenced: z.object({ reason: z.string(), until: z.string() }).optional(),
    maintenance: z.string().optional(),
    costly: z.boolean().optional(),
    unverified: z.boolean().optional(),
  });

export const clusterHealth = (): z.ZodType<ClusterHealth> =>
  z.object({
    level: z.enum(['ok', 'maintenance', 'unknown', 'warning', 'error']),
    checkedAt: z.string().nullable(),
    summary: z.object({
      survivesMachineLoss: z.boolean().nullable(),
      resilience: z.string(),
      restorableUntil: z.string().nullable(),
      restore: z.string(),
    }),
    findings: z.array(trackedFinding()),
    maintenance: z.array(z.string()),
    unchecked: z.array(
      z.object({
        member: z.string().nullable(),
        checks: z.array(z.string()),
        reason: z.string(),
        permanent: z.literal(true).optional(),
      }),
    ),
  });

/** The field `checks` of a member's report. Every viewer can read it. */
export const peerChecks = () =>
  z.object({
    /** The SHA-256 of the key with which this daemon asks for the others' diagnostics. */
    keyDigest: z.string(),
    /** Its latest diagnostics, and who led when they were collected. */
    collection: z
      .object({ id: z.string(), leader: z.string().nullable(), ageMs: z.number() })
      .nullable(),
    open: z.array(z.object({ key: z.string(), since: z.iso.datetime(), raised: z.boolean() })),
  });

export type PeerChecks = Parsed<typeof peerChecks>;

export const MEMBER_KEY_HEADER = 'tenure-member-key';
