import { SingleFlight } from './single-flight.ts';

/**
 * Serializes changes to a record that is written as a whole. Each change applies to the result of the
 * previous one. Changes that arrive during a write, or in the same event loop turn, share the next write.
 */
export class CombinedChanges<T> {
  readonly #writes: SingleFlight<void>;
  /** The changes that the next write will include. */
  readonly #changes: ((record: T) => T)[] = [];

  /** @param read returns the record as of the last successful write */
  constructor(read: () => T, write: (record: T) => Promise<void>) {
    this.#writes = new SingleFlight(() =>
      write(this.#changes.splice(0).reduce((record, each) => each(record), read())),
    );
  }

  /** Resolves when the change is written. A failed write rejects, but does not stop later changes. */
  make(change: (record: T) => T): Promise<void> {
    this.#changes.push(change);
    return this.#writes.run();
  }
}
