/** Finds on disk how much WAL a restarted standby has received, since PostgreSQL reports only what it has replayed. */
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { WarnOnce } from '../../base/warn-once.ts';
import type { SqlFacts, WalPoint } from '../../core/model/model.ts';
import { type Parts, readControl, timeoutsOf, toolFor } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { findWalEnd } from '../wal/wal-end.ts';

/** How long one observation waits for the search, ms. */
const WAIT_MS = 1000;
const RETRY_MS = 5000;

export class ReceivedWal {
  readonly #parts: Parts;
  /** The search for the postmaster that started at `by`. The result holds until a walreceiver writes more WAL. */
  #found: { readonly by: string; readonly end: Promise<WalPoint | null> } | null = null;
  /** Null: the last search has not failed. */
  #retryAt: number | null = null;
  readonly #failures: WarnOnce;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#failures = new WarnOnce((text) => parts.log('warning', text));
  }

  /**
   * Returns `sql` with the end of the WAL on disk as the receive LSN.
   * @param waitsForWal replay has read all that it can. Segments beyond a gap in the WAL do not count then.
   * @throws PostgresError the search is still running; reporting a lower LSN would be wrong (S4)
   */
  async added(sql: SqlFacts, waitsForWal: boolean): Promise<SqlFacts> {
    // PostgreSQL starts a walreceiver only after it has replayed all local WAL.
    if (!sql.inRecovery || sql.follows || sql.receiveLsn !== null) return sql;
    const { postmasterStartTime: by, replayLsn } = sql;
    if (waitsForWal) {
      this.#found = { by, end: Promise.resolve(null) };
      this.#retryAt = null;
    } else if (this.#found?.by !== by) this.#found = { by, end: this.#search() };
    else if (this.#retryAt !== null && this.#parts.clock.now() >= this.#retryAt)
      void this.#searchAgain(by);
    const what = "finding the end of this standby's WAL";
    const end = await within(this.#parts.clock, WAIT_MS, what, this.#found.end).catch(
      (error: unknown) => {
        throw new PostgresError(messageOf(error), { cause: error });
      },
    );
    const timeline = sql.timeline ?? 0;
    if (end === null || end.timeline < timeline || end.lsn <= (replayLsn ?? 0)) return sql;
    return { ...sql, timeline: end.timeline, receiveLsn: end.lsn };
  }

  /** Nobody waits for it, because a search that fails slowly each time would keep this member out of every election. */
  async #searchAgain(by: string): Promise<void> {
    const end = await this.#search();
    if (this.#found?.by === by) this.#found = { by, end: Promise.resolve(end) };
  }

  /** Returns null if the search fails. The replay LSN is used then, or no member might ever be elected. */
  async #search(): Promise<WalPoint | null> {
    const { clock, places } = this.#parts;
    const { stallMs } = timeoutsOf(this.#parts);
    this.#retryAt = null;
    try {
      const control = await readControl(this.#parts, places.dataDir, stallMs);
      const waldump = await toolFor(this.#parts, 'pg_waldump');
      return await findWalEnd({ places, control, waldump, clock, timeoutMs: stallMs });
    } catch (error) {
      this.#retryAt = clock.now() + RETRY_MS;
      this.#failures.seeOnly(
        `cannot find the end of this standby's WAL; using its replay LSN instead: ${messageOf(error)}`,
      );
      return null;
    }
  }
}
