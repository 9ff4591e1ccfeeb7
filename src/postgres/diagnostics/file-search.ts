/**
 * Paces the search for inaccessible files, which can outlast a round if there are thousands of tables. After a slow search,
 * a round checks only what that has found, and the entries outside the databases' directories.
 */
import type { Clock } from '../../base/clock.ts';
import type { InaccessibleFile } from '../../protocol/diagnostics.ts';

/** A search that took longer than this is not waited for the next time. */
const QUICK_MS = 1000;
/** The pause after a slow search, as a multiple of its duration. */
const PAUSE_FACTOR = 50;

/** @param deeper what an earlier search has found, in place of a search of the databases' directories */
type Search = (deeper?: readonly InaccessibleFile[]) => Promise<InaccessibleFile[]>;

export class FileSearch {
  readonly #clock: Clock;
  readonly #search: Search;
  /** Null: the latest search was quick or has failed, or there was none. */
  #slow: { readonly files: readonly InaccessibleFile[]; readonly dueAt: number } | null = null;
  #running: Promise<InaccessibleFile[]> | null = null;

  constructor(clock: Clock, search: Search) {
    this.#clock = clock;
    this.#search = search;
  }

  /** @throws as the search does */
  read(): Promise<InaccessibleFile[]> {
    const slow = this.#slow;
    if (slow === null) return this.#searchAll();
    // After a failure, the next round waits for a search, and reports its error.
    if (this.#clock.now() >= slow.dueAt) this.#searchAll().catch(() => undefined);
    return this.#search(slow.files);
  }

  #searchAll(): Promise<InaccessibleFile[]> {
    this.#running ??= this.#timeSearch().finally(() => {
      this.#running = null;
    });
    return this.#running;
  }

  async #timeSearch(): Promise<InaccessibleFile[]> {
    const began = this.#clock.now();
    const files = await this.#search().catch((error: unknown) => {
      this.#slow = null;
      throw error;
    });
    const tookMs = this.#clock.now() - began;
    const dueAt = this.#clock.now() + PAUSE_FACTOR * tookMs;
    this.#slow = tookMs > QUICK_MS ? { files, dueAt } : null;
    return files;
  }
}
