/**
 * Waits for the archiver of a primary that is shutting down, as long as it makes progress. The daemon archives the
 * rest (keeper.ts).
 */
import { within } from '../../base/clock.ts';
import { ProgressWatch } from '../../base/progress.ts';
import { type Parts, timeoutsOf } from '../parts.ts';
import type { ArchiverFacts } from '../postgres.ts';
import { outputOf } from '../process/activity.ts';
import { Children } from '../process/children.ts';
import { marked } from './wal-files.ts';

/** Interval between listings of archive_status, and the timeout for one. */
const POLL_MS = 500;
const QUERY_MS = 2000;
const ARCHIVER = `SELECT current_setting('archive_library', true) AS library, count(*)::text AS backlog
  FROM pg_ls_dir('pg_wal/archive_status') AS name WHERE name LIKE '%.ready'`;

/** Null: the server did not answer. */
export async function archiverFacts({ session }: Parts): Promise<ArchiverFacts | null> {
  const [row] = await session.query(ARCHIVER, QUERY_MS).catch(() => []);
  return row ? { library: Boolean(row.library), backlog: Number(row.backlog) } : null;
}

export class Archiving {
  readonly #parts: Parts;
  readonly #deadline: number;
  readonly #watch: ProgressWatch;
  #left: number | null = null;
  #checkedAt = Number.NEGATIVE_INFINITY;

  /** @param deadline the operator's limit for the shutdown */
  constructor(parts: Parts, deadline: number) {
    this.#parts = parts;
    this.#deadline = deadline;
    this.#watch = new ProgressWatch(parts.clock, timeoutsOf(parts));
  }

  /** Whether the archiver still has work and makes progress. Never rejects. */
  async isProgressing(): Promise<boolean> {
    const now = this.#parts.clock.now();
    if (now - this.#checkedAt >= POLL_MS) {
      this.#checkedAt = now;
      this.#left = (await this.#waiting()) ?? this.#left;
      const children = Children.of(this.#parts, this.#parts.postmaster.current());
      this.#watch.note(
        `${this.#left} ${outputOf(children?.below(children.ofKind('archiver')) ?? [])}`,
      );
    }
    return this.#left !== 0 && this.#watch.expired() === null && now < this.#deadline;
  }

  /** Logs the remaining backlog after the server has stopped. Never rejects. */
  async logBacklog(): Promise<void> {
    const left = await this.#waiting();
    if (!left) return;
    this.#parts.log(
      'warning',
      `PostgreSQL stopped with ${left} WAL files not in the archive; the daemon archives them when this member rejoins`,
    );
  }

  /** The number of files waiting for the archiver, or null if unknown. */
  async #waiting(): Promise<number | null> {
    const { clock, places } = this.#parts;
    const names = await within(clock, POLL_MS, 'archive_status', marked(places.wal, 'ready')).catch(
      () => null,
    );
    return names?.length ?? null;
  }
}
