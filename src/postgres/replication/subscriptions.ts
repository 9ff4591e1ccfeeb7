/**
 * Makes the primary's subscriptions wait for a synchronous standby.
 *
 * A subscription has its own synchronous_commit, whose default is `off`. Its worker then confirms rows that only the
 * primary has, and the publisher never sends those again, so a failover skips them without an error. The catalog does not
 * tell that default from an explicit `off`. An operator who accepts the risk therefore sets `local`, which is left alone.
 */
import { escapeIdentifier } from 'pg';
import { throttled } from '../../base/background.ts';
import { messageOf } from '../../base/errors.ts';
import { IMPORT_NAME } from '../../core/slots/consumer-slots.ts';
import { readCommitSettings } from '../diagnostics/commit-settings.ts';
import { selectOn } from '../diagnostics/query.ts';
import type { Parts } from '../parts.ts';
import { ownSession } from '../sql/local-session.ts';

/** The least time between two looks for new workers. */
const WORKERS_MS = 200;
/** Between two reads of the catalog for a running subscription, whose setting can change without a new worker. */
const CATALOG_MS = 60_000;
const RETRY_MS = 5000;
const QUERY_MS = 5000;

/** It reads shared memory only. DROP SUBSCRIPTION keeps the catalog locked while it waits for its publisher. */
const RUNNING = 'SELECT DISTINCT subid FROM pg_stat_get_subscription(NULL)';
/** A new primary repeats a change that a failover has lost, so the change itself need not wait for a standby. */
const SETTINGS = `-c statement_timeout=${QUERY_MS} -c search_path=pg_catalog -c synchronous_commit=local -c default_transaction_read_only=off`;

export class Subscriptions {
  readonly #parts: Parts;
  /** Called with each observation of a primary whose commits wait for standbys. The work runs in the background. */
  readonly follow: () => void;
  /** The OIDs of the subscriptions that were running when the catalog was last read, and when to read it again. */
  #checked = { running: new Set<unknown>(), until: Number.NEGATIVE_INFINITY };
  #problem: string | null = null;

  constructor(parts: Parts) {
    this.#parts = parts;
    // A server that does not answer is the HA loop's to report.
    this.follow = throttled(parts.clock, WORKERS_MS, () => this.#look());
  }

  async #look(): Promise<void> {
    const { clock, log, session } = this.#parts;
    const running = (await session.query(RUNNING, QUERY_MS)).map(({ subid }) => subid);
    const isRecent = clock.now() < this.#checked.until;
    if (running.every((oid) => isRecent && this.#checked.running.has(oid))) return;
    const problem = (await this.#alterAll().catch((error: unknown) => [messageOf(error)])).join(
      '; ',
    );
    const until = clock.now() + (problem === '' ? CATALOG_MS : RETRY_MS);
    this.#checked = { running: new Set(running), until };
    if (problem !== '' && problem !== this.#problem)
      log('warning', `cannot make every subscription wait for a standby: ${problem}`);
    this.#problem = problem;
  }

  async #read(): ReturnType<typeof readCommitSettings> {
    using session = ownSession(this.#parts, SETTINGS);
    return await readCommitSettings(selectOn(session));
  }

  /** Returns one message for each subscription that it could not change. */
  async #alterAll(): Promise<string[]> {
    const { subscriptions } = await this.#read();
    const problems: string[] = [];
    for (const { name, database, value } of subscriptions) {
      // An import ends at a failover, and compares the rows.
      if (value !== 'off' || IMPORT_NAME.test(name)) continue;
      const what = `subscription ${name} in database ${database}`;
      const sql = `ALTER SUBSCRIPTION ${escapeIdentifier(name)} SET (synchronous_commit = on)`;
      try {
        using session = ownSession(this.#parts, SETTINGS, database);
        await session.query(sql, QUERY_MS);
        this.#parts.log(
          'info',
          `set synchronous_commit = on for ${what}, so that a failover skips none of its rows; set it to local to accept that risk`,
        );
      } catch (error) {
        problems.push(`${what}: ${messageOf(error)}`);
      }
    }
    return problems;
  }
}
