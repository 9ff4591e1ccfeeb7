import { SingleFlight } from './single-flight.ts';

/**
 * Changes of one record that is written as a whole: one write after the other, each change made to what the one before
 * has left. Changes that come while one is under way, or in one turn, share the next.
 */
export class CombinedChanges<T> {
  readonly #writes: SingleFlight<void>;
  /** Those that the next write has in it, all of them together. */
  readonly #changes: ((record: T) => T)[] = [];

  /** @param read the record as the last write that succeeded has left it */
  constructor(read: () => T, write: (record: T) => Promise<void>) {
    this.#writes = new SingleFlight(() =>
      write(this.#changes.splice(0).reduce((record, each) => each(record), read())),
    );
  }

  /** Resolves when the change is written; rejects as the write does, and later changes are tried all the same. */
  make(change: (record: T) => T): Promise<void> {
    this.#changes.push(change);
    return this.#writes.run();
  }
}
