/** Finds on disk how much WAL a restarted standby has received, since PostgreSQL reports only what it has replayed. */
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { SqlFacts, WalPoint } from '../../core/model/model.ts';
import { type Parts, readControl, timeoutsOf, toolFor } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { findWalEnd } from '../wal/wal-end.ts';

/** How long one look waits for the search, ms. */
const LOOK_MS = 1000;

export class ReceivedWal {
  readonly #parts: Parts;
  /** Of the server that was started then: until a walreceiver brings more, nothing is written there. */
  #found: { readonly by: string; readonly end: Promise<WalPoint | null> } | null = null;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /**
   * The same, with what the standby holds as received.
   * @throws PostgresError it is still looked for: that is not known, and less would be wrong (S4)
   */
  async added(sql: SqlFacts): Promise<SqlFacts> {
    // A walreceiver is begun when all that is here has been replayed.
    if (!sql.inRecovery || sql.follows || sql.receiveLsn !== null) return sql;
    const { postmasterStartTime: by, replayLsn } = sql;
    if (this.#found?.by !== by) this.#found = { by, end: this.#search() };
    const what = "finding the end of this standby's WAL";
    const end = await within(this.#parts.clock, LOOK_MS, what, this.#found.end).catch(
      (error: unknown) => {
        throw new PostgresError(messageOf(error), { cause: error });
      },
    );
    const timeline = sql.timeline ?? 0;
    if (end === null || end.timeline < timeline || end.lsn <= (replayLsn ?? 0)) return sql;
    return { ...sql, timeline: end.timeline, receiveLsn: end.lsn };
  }

  /** Null: it cannot be found. What is replayed has to do then, or nobody might ever lead. */
  async #search(): Promise<WalPoint | null> {
    const { clock, places, log } = this.#parts;
    const { stallMs } = timeoutsOf(this.#parts);
    try {
      const control = await readControl(this.#parts, places.dataDir, stallMs);
      const waldump = await toolFor(this.#parts, 'pg_waldump');
      return await findWalEnd({ places, control, waldump, clock, timeoutMs: stallMs });
    } catch (error) {
      log(
        'warning',
        `cannot find the end of this standby's WAL; using its replay LSN instead: ${messageOf(error)}`,
      );
      return null;
    }
  }
}
