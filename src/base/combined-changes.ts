/**
 * Changes of one record that is written as a whole: one write after the other, each change made to what the one before
 * has left. Changes that come while one is under way, or in one turn, share the next.
 */
export class CombinedChanges<T> {
  readonly #read: () => T;
  readonly #write: (record: T) => Promise<void>;
  /** Those that the next write has in it, all of them together. */
  #changes: ((record: T) => T)[] = [];
  #next: Promise<void> | null = null;
  #written: Promise<void> = Promise.resolve();

  /** @param read the record as the last write that succeeded has left it */
  constructor(read: () => T, write: (record: T) => Promise<void>) {
    this.#read = read;
    this.#write = write;
  }

  /** Resolves when the change is written; rejects as the write does, and later changes are tried all the same. */
  make(change: (record: T) => T): Promise<void> {
    this.#changes.push(change);
    if (this.#next === null) {
      this.#next = this.#written.then(() => {
        const changes = this.#changes;
        this.#changes = [];
        this.#next = null;
        return this.#write(changes.reduce((record, each) => each(record), this.#read()));
      });
      this.#written = this.#next.catch(() => undefined);
    }
    return this.#next;
  }
}
