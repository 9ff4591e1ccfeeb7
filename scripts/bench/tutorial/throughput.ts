/** Throughput, from the ascending times of transactions in ms. */

const BASELINE_MS = 10_000;

/** Transactions a second in the ten seconds before `end`. */
export function rateBefore(times: readonly number[], end: number): number {
  return (times.filter((at) => at >= end - BASELINE_MS && at < end).length * 1000) / BASELINE_MS;
}

/** The start of the first second from `from` on that has 80% of `rate`. */
export function regainedAt(
  times: readonly number[],
  from: number,
  rate: number,
): number | undefined {
  const wanted = Math.ceil(0.8 * rate);
  return times.find(
    (at, index) => at >= from && (times[index + wanted - 1] ?? Infinity) < at + 1000,
  );
}
