/** Stops what fills the disk of a running server, and removes the WAL that it no longer needs. */

import { wakeArchiver } from '../archive/archiver.ts';
import { marked } from '../archive/wal-files.ts';
import { applyTemporarySettings } from '../conf/reconfigure.ts';
import { networkRoles } from '../conf/temporary.ts';
import { type Parts, timeoutsOf } from '../parts.ts';
import { checkpointServer } from '../process/checkpoint.ts';
import { localSession } from '../sql/local-session.ts';
import { ACTIVITY, SLOTS } from '../sql/lock-free-views.ts';
import type { Session } from '../sql/session.ts';

const QUERY_MS = 5000;
const CHECKPOINT_EVERY_MS = 5000;
/** For a reload to reach every backend. */
const RELOAD_MS = 500;

const hex = (text: string): string => `'\\x${Buffer.from(text).toString('hex')}'`;

export class Relief {
  readonly #parts: Parts;
  readonly #session: Session;
  #readOnlySince: number | null = null;
  #checkpoint = { at: Number.NEGATIVE_INFINITY, oldest: '' };

  constructor(parts: Parts) {
    this.#parts = parts;
    const settings = `-c statement_timeout=${QUERY_MS} -c search_path=pg_catalog -c standard_conforming_strings=on`;
    this.#session = localSession(parts, () => undefined, settings);
  }

  /**
   * Read-only mode does not reach a statement or transaction that has begun. Later ones that override it are spared
   * while clients are admitted, as they may be the operator's. So is a commit that waits for a standby.
   */
  async stopWriters(): Promise<void> {
    const { clock, configuration, options } = this.#parts;
    // The server may belong to another cluster.
    if (!configuration.hasSettings) return;
    try {
      await applyTemporarySettings(this.#parts);
      this.#readOnlySince ??= clock.now() + RELOAD_MS;
    } finally {
      const agoMs = Math.round(clock.now() - (this.#readOnlySince ?? clock.now()));
      const roles = networkRoles(options, configuration.settings).map(hex);
      await this.#session.query(
        `SELECT pg_terminate_backend(pid) FROM ${ACTIVITY}
        WHERE backend_type = 'autovacuum worker' AND query NOT LIKE '%(to prevent wraparound)'
          OR backend_type = 'client backend' AND pid <> pg_backend_pid() AND application_name <> 'Tenure'
          AND wait_event IS DISTINCT FROM 'SyncRep' AND (
            least(xact_start, query_start) < now() - interval '${agoMs} ms' AND backend_xid IS NOT NULL
            OR pid::text IN (SELECT substring(name FROM '\\d+') FROM pg_ls_tmpdir())
            OR ${configuration.temporary.refuses === 'clients'}
              AND convert_to(pg_get_userbyid(usesysid), 'UTF8') NOT IN (${roles})
              AND NOT (client_port = -1 AND pg_get_userbyid(usesysid) = session_user))`,
        QUERY_MS,
      );
    }
  }

  /**
   * Only a checkpoint removes WAL, and a server without writes makes none. With archive_timeout each one costs a primary
   * a segment, so it runs only when the oldest needed segment has changed.
   */
  async removeOldWal(isPrimary: boolean): Promise<void> {
    const { clock } = this.#parts;
    if (clock.now() - this.#checkpoint.at < CHECKPOINT_EVERY_MS) return;
    this.#checkpoint.at = clock.now();
    wakeArchiver(this.#parts);
    // A restartpoint deletes unarchived WAL, and a daemon that has just started may not have protected it yet.
    if (!isPrimary && (await marked(this.#parts.places.wal, 'ready')).length > 0) return;
    const oldest = isPrimary ? await this.#oldestNeeded() : '';
    if (isPrimary && oldest === this.#checkpoint.oldest) return;
    await checkpointServer(this.#parts, timeoutsOf(this.#parts).stallMs);
    this.#checkpoint.oldest = oldest;
  }

  async #oldestNeeded(): Promise<string> {
    const [row] = await this.#session.query(
      `SELECT pg_walfile_name(least(min(restart_lsn), pg_current_wal_lsn())) AS name,
        current_setting('wal_keep_size') || current_setting('max_slot_wal_keep_size') AS limits FROM ${SLOTS}`,
      QUERY_MS,
    );
    const [oldest] = [row?.name, ...(await marked(this.#parts.places.wal, 'ready'))].sort();
    return `${oldest} ${row?.limits}`;
  }

  close(): void {
    this.#session.close();
  }
}
