/** When the primary was first seen at which LSN. This dates the WAL that a standby has not replayed. Pure. */

/** Ascending in both; `at` is monotonic ms. */
export type WalTimes = readonly { readonly lsn: number; readonly at: number }[];

const MAX_SAMPLES = 256;

export function withSample(times: WalTimes, lsn: number | null, at: number): WalTimes {
  if (lsn === null || lsn <= (times.at(-1)?.lsn ?? 0)) return times;
  const all = [...times, { lsn, at }];
  return all.length > MAX_SAMPLES ? all.toSpliced(leastUseful(all, at), 1) : all;
}

/** The sample whose removal leaves the smallest gap relative to its age, so that long lags stay measurable. */
function leastUseful(times: WalTimes, now: number): number {
  const gaps = times
    .slice(2)
    .map((next, index) => (next.at - (times[index]?.at ?? 0)) / Math.max(1, now - next.at));
  return gaps.indexOf(Math.min(...gaps)) + 1;
}

/** For how long, at least, the primary has had WAL beyond `lsn`, ms. */
export function ageBeyond(times: WalTimes, lsn: number, now: number): number {
  return Math.max(0, now - (times.find((sample) => sample.lsn > lsn)?.at ?? now));
}
