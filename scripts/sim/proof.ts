/** Which ranges of a ledger count for a source: its own, and those of sources that it only repeats. */
import type { Entry } from './ledger.ts';

/** By source: the one before it. */
export type Lineage = Readonly<Record<string, string>>;

/**
 * Only for a change that leaves every schedule as it was, event for event, and makes no check stricter: what
 * ended well before ends well after it. Any change to what an agent does begins the count anew.
 */
const LINEAGE: Lineage = {
  // Writes of a simulated Patroni are not held to rule S2.
  '9959eea84ef4': 'e19776bba9d6',
  // A former leader whose `/sync` was deleted by hand promises nothing beside one whom that did not name.
  '42896bf0b668': '713b6b69baa1',
  // Two checks share their question whom an operator wants.
  f440a0a23416: '42896bf0b668',
  // `isAhead` and the check of the awaited end have moved; one reason of `campaign.vanished-lease` has other words.
  '4e6eecf23745': 'b306c1a42b5d',
  // A better candidate has run for a while when the winner sent for the key, not when its request arrived.
  cd4782470657: 'dbb18973d613',
  // `isRewound` has moved.
  '8cdf4582f9ea': 'a37af60dea92',
};

/** Its own ranges, and those of the sources before it. A violation there stands until its range was played again. */
export function rangesOf(
  entries: readonly Entry[],
  source: string,
  lineage: Lineage = LINEAGE,
): readonly Entry[] {
  const own = entries.filter((entry) => entry.source === source);
  const former = lineage[source];
  if (former === undefined) return own;
  const earlier = rangesOf(entries, former, lineage);
  if (!repeats(own.filter(endedWell), earlier.filter(endedWell))) return own;
  const again = new Set(own.map(rangeOf));
  return [...earlier.filter((entry) => !again.has(rangeOf(entry))), ...own];
}

function endedWell({ violations }: Entry): boolean {
  return violations.length === 0;
}

/** The word of the lineage is not enough: some range was played by both, and each of these came out alike. */
function repeats(later: readonly Entry[], earlier: readonly Entry[]): boolean {
  const outcomes = new Map(earlier.map((entry) => [rangeOf(entry), outcomeOf(entry)]));
  const both = later.filter((entry) => outcomes.has(rangeOf(entry)));
  return (
    both.length > 0 && both.every((entry) => outcomes.get(rangeOf(entry)) === outcomeOf(entry))
  );
}

function rangeOf({ seed, nodes, first, end }: Entry): string {
  return JSON.stringify([seed, nodes, first, end]);
}

function outcomeOf({ virtualSeconds, promotions, acknowledged }: Entry): string {
  return JSON.stringify([virtualSeconds, promotions, acknowledged]);
}

/** A schedule that was played twice counts once. */
function distinct(entries: readonly Entry[]): number {
  const countedUpTo = new Map<string, number>();
  let count = 0;
  for (const { seed, nodes, first, schedules } of entries.toSorted((a, b) => a.first - b.first)) {
    const series = JSON.stringify([seed, nodes]);
    const from = Math.max(first, countedUpTo.get(series) ?? 0);
    const to = Math.max(from, first + schedules);
    count += to - from;
    countedUpTo.set(series, to);
  }
  return count;
}

/** The last line of a summary. */
export function proofOf(
  entries: readonly Entry[],
  source: string,
  lineage: Lineage = LINEAGE,
): string {
  const ranges = rangesOf(entries, source, lineage);
  const all = distinct(ranges);
  const inherited = all - distinct(ranges.filter((entry) => entry.source === source));
  const violations = new Set(ranges.flatMap((entry) => entry.violations.map(([seed]) => seed)))
    .size;
  const line = `of this source (${source}): ${all} schedules, ${violations} violations`;
  return inherited === 0 ? line : `${line}; ${inherited} were played by a source that it repeats`;
}
