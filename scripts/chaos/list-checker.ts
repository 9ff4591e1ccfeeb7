/**
 * Judges transactions that read lists and append to them. Every read must be a prefix of the final list, and hold what
 * was acknowledged before it began. Pure; all times are ms of one monotonic clock.
 */
import type { Thaw } from './history.ts';

/** A transaction whose client got its success. Like a driver, the client ignores warnings. */
export interface Transaction {
  readonly client: string;
  readonly node: string;
  readonly begunAt: number;
  readonly endedAt: number;
  /** Includes the list as this transaction's own append left it. */
  readonly reads: readonly Read[];
  readonly append?: { readonly list: number; readonly element: number };
}

export interface Read {
  readonly list: number;
  readonly elements: readonly number[];
}

export interface ListHistory {
  /** In the order of `endedAt`. */
  readonly transactions: readonly Transaction[];
  /** The elements whose transaction the client has cancelled, or that came with the warning of a cancelled wait. */
  readonly cancelled: ReadonlySet<number>;
  readonly thaws: readonly Thaw[];
}

export interface ListVerdict {
  /** Reads that an old primary answered before it fell silent, and that lack an append of its successor. */
  readonly staleReads: number;
  /** Cancelled commits that an old primary acknowledged before it fell silent, and that its successor lacks. */
  readonly cancelledLost: number;
  /** At most one of each kind. */
  readonly violations: readonly string[];
}

/** An old primary may answer for this long after its successor's first commit, and after a freeze of its machine. */
const SILENT_AFTER_MS = 1000;

/** @param final the lists on the primary, read after all the transactions had ended */
export function judgeLists(
  { transactions, cancelled, thaws }: ListHistory,
  final: ReadonlyMap<number, readonly number[]>,
): ListVerdict {
  const kept = new Set([...final.values()].flat());
  const appends = transactions.filter(({ append }) => append && kept.has(append.element));
  const appendsTo = Map.groupBy(appends, ({ append }) => append?.list);
  const violations = new Map<string, string>();
  let [staleReads, cancelledLost] = [0, 0];
  for (const one of transactions) {
    const report = (kind: string, what: string): void => {
      if (!violations.has(kind))
        violations.set(kind, `${kind}: client "${one.client}" on ${one.node} ${what}`);
    };
    const isExcused = (element: number): boolean =>
      !kept.has(element) && cancelled.has(element) && mayAnswer(one, appends, thaws);
    if (one.append && !kept.has(one.append.element)) {
      if (isExcused(one.append.element)) cancelledLost += 1;
      else report('lost append', `appended ${one.append.element} to list ${one.append.list}`);
    }
    for (const { list, elements } of one.reads) {
      const read = elements.filter((element) => !isExcused(element));
      const at = read.findIndex((element, index) => final.get(list)?.[index] !== element);
      if (at >= 0)
        report(
          'no prefix',
          `read ${read[at]} in list ${list}, where the final list has ${final.get(list)?.[at] ?? 'ended'}`,
        );
      const seen = new Set(read);
      const missed = appendsTo
        .get(list)
        ?.find(
          ({ append, endedAt }) => append && endedAt < one.begunAt && !seen.has(append.element),
        );
      if (missed === undefined) continue;
      if (missed.node !== one.node && mayAnswer(one, appends, thaws)) staleReads += 1;
      else
        report(
          'stale read',
          `read list ${list} without ${missed.append?.element}, which ${missed.node} had acknowledged ${Math.round(one.begunAt - missed.endedAt)} ms before`,
        );
    }
  }
  return { staleReads, cancelledLost, violations: [...violations.values()] };
}

/** False if the transaction's server had been replaced for so long that it should have been silent. */
function mayAnswer(
  { node, endedAt }: Transaction,
  appends: readonly Transaction[],
  thaws: readonly Thaw[],
): boolean {
  const since = endedAt - SILENT_AFTER_MS;
  if (thaws.some((thaw) => thaw.node === node && thaw.from <= endedAt && thaw.until >= since))
    return true;
  return (appends.findLast((one) => one.endedAt < since)?.node ?? node) === node;
}
