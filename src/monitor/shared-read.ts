/** Single flight with a short cache: the rate of reads does not depend on the number of callers. */
import type { Clock } from '../base/clock.ts';

interface Flight<T> {
  readonly key: string;
  readonly startedAt: number;
  readonly result: Promise<T>;
}

export class SharedRead<T> {
  readonly #clock: Clock;
  readonly #maxAgeMs: number;
  readonly #read: () => Promise<T>;
  readonly #key: () => string;
  #last: Flight<T> | null = null;
  #running = false;

  /** @param key a change of its value discards the cached result */
  constructor(clock: Clock, maxAgeMs: number, read: () => Promise<T>, key: () => string) {
    this.#clock = clock;
    this.#maxAgeMs = maxAgeMs;
    this.#read = read;
    this.#key = key;
  }

  get(): Promise<T> {
    const last = this.#last;
    if (last === null) return this.#start();
    const valid = this.#leftMs(last) > 0 && last.key === this.#key();
    return this.#running || valid ? last.result : this.#start();
  }

  /** A read that starts after this call. It waits for the cache to expire, so it adds no load. */
  async next(): Promise<T> {
    const last = this.#last;
    if (last === null) return this.#start();
    await Promise.allSettled([last.result, this.#clock.wait(Math.max(0, this.#leftMs(last)))]);
    return this.#last === last ? this.#start() : this.get();
  }

  #leftMs({ startedAt }: Flight<T>): number {
    return startedAt + this.#maxAgeMs - this.#clock.now();
  }

  #start(): Promise<T> {
    const [key, startedAt] = [this.#key(), this.#clock.now()];
    this.#running = true;
    const result = this.#read().finally(() => {
      this.#running = false;
    });
    this.#last = { key, startedAt, result };
    return result;
  }
}
