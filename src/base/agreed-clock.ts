/**
 * A clock whose wall time is that of most of the cluster's machines, so that one wrong clock starts, expires and deletes
 * nothing. The readings of the other clocks are kept relative to the monotonic clock, so a step of this machine's own
 * clock is outvoted at once. Do not compare its time with that of a local file, which has the machine's own.
 */
import type { Clock } from './clock.ts';

/** Clocks agree up to this difference. It covers the error of two readings. */
export const MAX_CLOCK_DIFFERENCE_MS = 5000;
/** A slower answer says too little about when the other clock was read. */
const SLOWEST_ANSWER_MS = 2000;
/** Monotonic clocks drift apart by about a second in this time. */
const READING_LASTS_MS = 3 * 3_600_000;

/** A machine that has not answered for this long may have left, or have been corrected. */
const REPORTED_FOR_MS = 60_000;

export interface WrongClock {
  readonly name: string;
  /** Negative: it is behind. */
  readonly aheadSeconds: number;
  /** False: no majority of the clocks agrees, so any of them may be the right one. */
  readonly outvoted: boolean;
}

interface Reading {
  /** The wall time less this machine's monotonic time. */
  readonly offsetMs: number;
  readonly at: number;
}

const agree = (one: number, other: number): boolean =>
  Math.abs(one - other) <= MAX_CLOCK_DIFFERENCE_MS;

export class AgreedClock implements Clock {
  readonly #own: Clock;
  readonly #readings = new Map<string, Reading>();
  #lastOffsetMs: number;

  constructor(own: Clock) {
    this.#own = own;
    this.#lastOffsetMs = own.wall().getTime() - own.now();
  }

  now(): number {
    return this.#own.now();
  }

  wait(ms: number, signal?: AbortSignal): Promise<void> {
    return this.#own.wait(ms, signal);
  }

  after(ms: number, call: () => void): () => void {
    return this.#own.after(ms, call);
  }

  at(instant: number, call: () => void): () => void {
    return this.#own.at(instant, call);
  }

  wall(): Date {
    const [own, now] = [this.#own.wall(), this.#own.now()];
    const ownOffsetMs = own.getTime() - now;
    const offsetMs = this.#choose([ownOffsetMs, ...this.#others().values()]);
    return offsetMs === ownOffsetMs ? own : new Date(now + offsetMs);
  }

  /**
   * Records another machine's clock from the answer that has just arrived.
   * @param date its HTTP header `Date`, which is rounded down to a second
   * @param askedAt when the request was sent, in monotonic ms
   */
  note(name: string, date: string | undefined, askedAt: number): void {
    const [theirs, at] = [Date.parse(date ?? '') + 500, this.now()];
    if (Number.isNaN(theirs) || at - askedAt > SLOWEST_ANSWER_MS) return;
    this.#readings.set(name, { offsetMs: theirs - (askedAt + at) / 2, at });
  }

  /** Forgets the machines that have left the cluster. */
  keepOnly(names: readonly string[]): void {
    for (const name of this.#readings.keys())
      if (!names.includes(name)) this.#readings.delete(name);
  }

  /** The clocks that no majority agrees with, this machine's among them. */
  wrongClocks(ownName: string): WrongClock[] {
    const all = new Map([[ownName, this.#own.wall().getTime() - this.now()], ...this.#others()]);
    const offsets = [...all.values()];
    const agreedMs = this.#choose(offsets);
    const isCurrent = (name: string): boolean =>
      this.now() - (this.#readings.get(name)?.at ?? this.now()) < REPORTED_FOR_MS;
    return [...all]
      .filter(([name, offsetMs]) => isCurrent(name) && !hasMajority(offsetMs, offsets))
      .map(([name, offsetMs]) => ({
        name,
        aheadSeconds: Math.round((offsetMs - agreedMs) / 1000),
        outvoted: hasMajority(agreedMs, offsets),
      }));
  }

  #others(): Map<string, number> {
    const now = this.now();
    const recent = [...this.#readings].filter(([, { at }]) => now - at < READING_LASTS_MS);
    return new Map(recent.map(([name, { offsetMs }]) => [name, offsetMs]));
  }

  /** Without a majority, as between two machines, the clock that has not stepped is the more likely one. */
  #choose(offsets: readonly number[]): number {
    const stepMs = (offsetMs: number): number => Math.abs(offsetMs - this.#lastOffsetMs);
    this.#lastOffsetMs =
      offsets.find((one) => hasMajority(one, offsets)) ??
      offsets.reduce((best, one) => (stepMs(one) < stepMs(best) ? one : best));
    return this.#lastOffsetMs;
  }
}

function hasMajority(offsetMs: number, all: readonly number[]): boolean {
  return 2 * all.filter((other) => agree(offsetMs, other)).length > all.length;
}
