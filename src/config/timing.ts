/** ttl, loop_wait and retry_timeout, and the constraint between them (C-6.1). */

export interface Timing {
  readonly ttlMs: number;
  readonly loopWaitMs: number;
  readonly retryTimeoutMs: number;
}

export const DEFAULT_TIMING: Timing = { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 10_000 };

/** The minimums when all members run Tenure. */
export const OUR_FLOORS: Timing = { ttlMs: 3000, loopWaitMs: 1000, retryTimeoutMs: 1000 };
/** Patroni's minimums, which apply to every member of a mixed cluster. */
export const PATRONI_FLOORS: Timing = { ttlMs: 20_000, loopWaitMs: 1000, retryTimeoutMs: 3000 };

export const TIMING_KEYS = [
  ['ttlMs', 'ttl'],
  ['loopWaitMs', 'loop_wait'],
  ['retryTimeoutMs', 'retry_timeout'],
] as const;

/** The values of `/config`, or their defaults. */
export function wantedTiming(
  values: { readonly [K in (typeof TIMING_KEYS)[number][1]]?: number | undefined },
): Timing {
  return {
    ttlMs: values.ttl ?? DEFAULT_TIMING.ttlMs,
    loopWaitMs: values.loop_wait ?? DEFAULT_TIMING.loopWaitMs,
    retryTimeoutMs: values.retry_timeout ?? DEFAULT_TIMING.retryTimeoutMs,
  };
}

/**
 * Rounds to whole seconds, and enforces the minimums and loop_wait + 2 * retry_timeout <= ttl. `/config` is not
 * changed.
 */
export function effectiveTiming(
  wanted: Timing,
  allMembersRunTenure: boolean,
): { timing: Timing; warnings: string[] } {
  const warnings: string[] = [];
  const floors = allMembersRunTenure ? OUR_FLOORS : PATRONI_FLOORS;
  const timing = { ...wanted };
  for (const [key, name] of TIMING_KEYS) {
    // Leases are granted in whole seconds.
    const seconds = Math.max(1, Math.round(wanted[key] / 1000)) * 1000;
    timing[key] = Math.max(seconds, floors[key]);
    if (timing[key] > seconds) {
      const where = allMembersRunTenure ? '' : ' while a member runs Patroni';
      warnings.push(
        `${name}: ${seconds / 1000} is below the minimum${where}; using ${timing[key] / 1000}`,
      );
    }
  }
  return { timing: fitted(timing, warnings), warnings };
}

function fitted(timing: Timing, warnings: string[]): Timing {
  const room = timing.ttlMs - 2 * timing.retryTimeoutMs;
  if (timing.loopWaitMs <= room) return timing;
  const loopWaitMs = Math.max(1000, room);
  const retryTimeoutMs =
    room >= 1000 ? timing.retryTimeoutMs : Math.floor((timing.ttlMs / 1000 - 1) / 2) * 1000;
  const used =
    room >= 1000
      ? `using loop_wait ${loopWaitMs / 1000}`
      : `using loop_wait ${loopWaitMs / 1000} and retry_timeout ${retryTimeoutMs / 1000}`;
  warnings.push(
    `loop_wait + 2 * retry_timeout must not exceed ttl (${timing.ttlMs / 1000}); ${used}`,
  );
  return { ttlMs: timing.ttlMs, loopWaitMs, retryTimeoutMs };
}
