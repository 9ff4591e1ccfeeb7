/** Schemas of the health checks' results. */
import { z } from 'zod';
import type { Parsed } from './parsed.ts';

export const step = () =>
  z.object({
    text: z.string(),
    /** A shell command. Null: the step is manual. */
    command: z.string().nullable(),
  });

export const finding = () =>
  z.object({
    id: z.string(),
    severity: z.enum(['error', 'warning']),
    /** Null: the cluster or etcd. */
    member: z.string().nullable(),
    /** Tells apart findings with the same id and member, such as a slot's name. It holds no measurement. */
    subject: z.string().optional(),
    problem: z.string(),
    impact: z.string(),
    remedy: z.array(step()),
    /** The page of the manual for this incident, such as `docs/incidents/etcd-down.md`. */
    runbook: z.string().optional(),
  });

/** A finding that the cluster follows over time. Its id, member and subject identify it. */
export const trackedFinding = () =>
  finding().extend({
    since: z.string().refine((text) => !Number.isNaN(Date.parse(text))),
    silenced: z.object({ reason: z.string(), until: z.string() }).optional(),
    /** The planned maintenance that explains it. */
    maintenance: z.string().optional(),
    /** It comes from the checks that run rarely. */
    costly: z.boolean().optional(),
    /** Its check lacks facts now, so it is shown as it was last found. */
    unverified: z.boolean().optional(),
  });

export const healthSummary = () =>
  z.object({
    /** Whether writes would continue after the loss of any one machine. Null: unknown. */
    survivesMachineLoss: z.boolean().nullable(),
    /** That answer as a sentence, with its reason. */
    resilience: z.string(),
    /** The latest time that a restore could reach. Null: unknown, or there is no backup. */
    restorableUntil: z.string().nullable(),
    /** That answer as a sentence. */
    restore: z.string(),
  });

const level = () => z.enum(['ok', 'maintenance', 'unknown', 'warning', 'error']);

/** What every view says first about the cluster. */
export const verdict = () =>
  z.object({
    /** As `health.level`, but an outage counts at once, before its finding has lasted long enough for an alert. */
    level: level(),
    /** The worst finding's problem, the maintenance, or that the cluster is healthy. */
    headline: z.string(),
    writes: z.enum(['work', 'wait', 'fail', 'unknown']),
    /** The machines that have a commit when it is acknowledged. Null: unknown. */
    copies: z.number().nullable(),
    /** `writes` and `copies` as a sentence. */
    commits: z.string(),
  });

export const clusterHealth = () =>
  z.object({
    /** The worst of the findings that are neither silenced nor explained by maintenance. */
    level: level(),
    /** Absent: unknown. */
    verdict: verdict().optional(),
    /** Present while the level is `unknown` only because checks are still to run. `first-checks`: since this daemon's start. */
    pending: z.enum(['first-checks', 'checks']).optional(),
    /** Present while a finding waits for its confirmation, or the costly checks are due after a change. */
    confirming: z.literal(true).optional(),
    checkedAt: z.string().nullable(),
    summary: healthSummary(),
    /** Errors first. */
    findings: z.array(trackedFinding()),
    /** One sentence for each piece of planned maintenance. */
    maintenance: z.array(z.string()),
    unchecked: z.array(
      z.object({
        member: z.string().nullable(),
        checks: z.array(z.string()),
        reason: z.string(),
        /** The check cannot judge this setup. Any other entry keeps the level from being `ok`. */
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
