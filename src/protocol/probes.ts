/** What the daemons add to a health check, so that the standbys can judge a leader that answers but is sick. */
import type { LeaderReport } from '../core/model/takeover.ts';

/** The answer is large, and has no meaning. */
export const PADDING_PATH = '/health?padding';

/** For the leader's answer to a standby's probe. */
export function reportHeaders({ commitsHeld, cpuWaitRatio }: LeaderReport): Record<string, string> {
  return {
    ...(commitsHeld && { 'tenure-commits-held': 'true' }),
    ...(cpuWaitRatio !== undefined && { 'tenure-cpu-wait-ratio': cpuWaitRatio.toFixed(1) }),
  };
}

/** @param answer the beginning of an HTTP response */
export function parseReport(answer: string): LeaderReport {
  const starved = /^tenure-cpu-wait-ratio: ([\d.]+)/im.exec(answer)?.[1];
  return {
    commitsHeld: /^tenure-commits-held:/im.test(answer),
    ...(starved !== undefined && { cpuWaitRatio: Number(starved) }),
  };
}
