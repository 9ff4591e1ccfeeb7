/** The rows that the cluster must have: all acknowledged ones, less those whose loss a plan announced. No I/O. */
import { twoPrimaries } from '../checker.ts';
import type { Acknowledgement } from '../history.ts';
import { keyOf } from '../rows.ts';

/** A plan may give its time in whole seconds. */
const PRECISION_MS = 1000;

const ANNOUNCEMENTS = [
  /Every transaction committed after (.*?) will be lost/,
  /Every transaction committed since the \w+ \((.*?)\) will be lost/,
  /Any commit after (.*? UTC).*\n.* is NOT known to hold/,
];

/** The time after which a plan gives up commits, in epoch ms. */
export function announcedLoss(output: string): number | undefined {
  const [text] = ANNOUNCEMENTS.flatMap((pattern) => pattern.exec(output)?.[1] ?? []);
  return text === undefined ? undefined : Date.parse(text);
}

export class Ledger {
  acknowledged = 0;
  announced = 0;
  /** The rows that the latest check found lost as announced. */
  givenUp: readonly Acknowledgement[] = [];
  #expected: Acknowledgement[] = [];
  #unchecked: Acknowledgement[] = [];
  #lossesFrom: number[] = [];

  add(write: Acknowledgement): void {
    this.acknowledged += 1;
    this.#expected.push(write);
    this.#unchecked.push(write);
  }

  /** Holds until the next check. */
  allowLossFrom(time: number): void {
    this.#lossesFrom.push(time);
  }

  /** A plan has announced a loss since the last check. */
  get expectsLoss(): boolean {
    return this.#lossesFrom.length > 0;
  }

  /** The rollback of a restore brings rows back. */
  expectAgain(writes: readonly Acknowledgement[]): void {
    this.#expected = [...this.#expected, ...writes].sort((one, other) => one.at - other.at);
  }

  /**
   * @param present the rows of a query that began at `readAt`
   * @returns the violations; each is reported once
   */
  check(present: ReadonlySet<string>, readAt: number): string[] {
    const isMissing = (write: Acknowledgement): boolean =>
      write.at < readAt && !present.has(keyOf(write));
    const missing = this.#expected.filter(isMissing);
    this.#expected = this.#expected.filter((write) => !isMissing(write));
    // An announced loss ends with the first row of the new history.
    const windows = this.#lossesFrom.splice(0).map((from) => ({
      from,
      until:
        this.#expected.find(({ executedAt }) => executedAt > from + PRECISION_MS)?.at ?? readAt,
    }));
    const isAnnounced = ({ at }: Acknowledgement): boolean =>
      windows.some(({ from, until }) => at >= from && at < until);
    this.givenUp = missing.filter(isAnnounced);
    this.announced += this.givenUp.length;
    const lost = missing.filter((write) => !isAnnounced(write));
    return [
      ...lost
        .slice(0, 1)
        .map((first) => `${lost.length} acknowledged rows are lost, from ${described(first)}`),
      ...secondWriters(this.#unchecked.splice(0)),
    ];
  }
}

const described = (write: Acknowledgement): string => `row "${keyOf(write)}" on ${write.node}`;

/** Timeline numbers repeat after a rollback, so the primaries are numbered in the order of their first rows. */
function secondWriters(writes: readonly Acknowledgement[]): string[] {
  const primaryOf = ({ node, timeline }: Acknowledgement): string => `${node} ${timeline}`;
  const order = [
    ...new Set(writes.toSorted((one, other) => one.executedAt - other.executedAt).map(primaryOf)),
  ];
  const acknowledged = writes.map((write) => ({
    ...write,
    timeline: order.indexOf(primaryOf(write)),
  }));
  return twoPrimaries({ acknowledged, holdings: [], thaws: [] })
    .slice(-1)
    .map(
      ({ write, otherAt }) =>
        `two writers: ${described(write)} began ${Math.round(write.executedAt - otherAt)} ms after the next primary's first commit`,
    );
}
