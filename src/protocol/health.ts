/**
 * The results of the health checks, as `doctor`, the status, the metric and the notifications show them.
 * health-schemas.ts defines and explains each field.
 */
import type * as schemas from './health-schemas.ts';
import type { Parsed } from './parsed.ts';

export type Step = Parsed<typeof schemas.step>;
export type Finding = Parsed<typeof schemas.finding>;
export type TrackedFinding = Parsed<typeof schemas.trackedFinding>;
export type HealthSummary = Parsed<typeof schemas.healthSummary>;
export type Verdict = Parsed<typeof schemas.verdict>;
export type ClusterHealth = Parsed<typeof schemas.clusterHealth>;

/** Findings begin together if they are first seen within this time. The costly checks need about a minute. */
const TOGETHER_MS = 120_000;

export const beganTogether = (one: string, other: string): boolean =>
  Math.abs(Date.parse(one) - Date.parse(other)) <= TOGETHER_MS;
