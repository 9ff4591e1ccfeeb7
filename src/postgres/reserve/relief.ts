/** Stops what fills the disk of a running server, and removes the WAL that it no longer needs. */

import { wakeArchiver } from '../archive/archiver.ts';
import { marked } from '../archive/wal-files.ts';
import { applyTemporarySettings } from '../conf/reconfigure.ts';
import { type Parts, timeoutsOf } from '../parts.ts';
import { checkpointServer } from '../process/checkpoint.ts';
import { isClientSession } from '../sql/client-sessions.ts';
import { ownSession } from '../sql/local-session.ts';
import { ACTIVITY, SLOTS } from '../sql/lock-free-views.ts';
import type { Session } from '../sql/session.ts';
import { largestUsers, type SpaceUser } from './session-choice.ts';
import { temporaryFiles, temporaryTables } from './temporary-space.ts';

const QUERY_MS = 5000;
const CHECKPOINT_EVERY_MS = 5000;
/** For a reload to reach every backend. */
const RELOAD_MS = 500;

/** A commit that waits for a standby has nothing left to roll back. */
const MAY_BE_ENDED = `pid <> pg_backend_pid() AND application_name <> 'Tenure' AND wait_event IS DISTINCT FROM 'SyncRep'`;
/** Includes parallel workers and the jobs of extensions. A replication process would only start again. */
const IS_USER = `datid IS NOT NULL AND backend_type !~ '^(walsender|autovacuum|logical replication|slotsync)' AND ${MAY_BE_ENDED}`;
/** Whoever creates a relation's file holds an AccessExclusiveLock on the relation until the transaction ends. */
const SESSIONS = `SELECT pid, coalesce(leader_pid, pid) AS leader, pg_get_userbyid(usesysid) AS role,
    backend_xid IS NOT NULL AND pid IN (SELECT pid FROM pg_lock_status()
      WHERE locktype = 'relation' AND mode = 'AccessExclusiveLock' AND granted) AS builds
  FROM ${ACTIVITY} WHERE ${IS_USER}`;

export interface Shortage {
  /** Of the file systems that lack room. */
  readonly devices: readonly number[];
  readonly neededBytes: number;
  /** The tables are on one of them. */
  readonly hasData: boolean;
}

export interface EndedSession extends SpaceUser {
  readonly role: string;
}

export class Relief {
  readonly #parts: Parts;
  readonly #session: Session;
  #readOnlySince: number | null = null;
  #checkpoint = { at: Number.NEGATIVE_INFINITY, oldest: '' };

  constructor(parts: Parts) {
    this.#parts = parts;
    const settings = `-c statement_timeout=${QUERY_MS} -c search_path=pg_catalog -c standard_conforming_strings=on`;
    this.#session = ownSession(parts, settings);
  }

  /** Ends the sessions whose end may give the missing space back. */
  async endSpaceUsers({ devices, neededBytes, hasData }: Shortage): Promise<EndedSession[]> {
    const { configuration, places } = this.#parts;
    // The server may belong to another cluster.
    if (!configuration.hasSettings) return [];
    const rows = await this.#session.query(SESSIONS, QUERY_MS);
    const files = await temporaryFiles(places.dataDir, devices);
    const users = [...Map.groupBy(rows, ({ leader }) => Number(leader))].map(([pid, group]) => ({
      pid,
      role: String(group[0]?.role),
      bytes: group.reduce((sum, one) => sum + (files.get(Number(one.pid)) ?? 0), 0),
      builds: hasData && group.some(({ builds }) => builds === 't'),
    }));
    // The search for tables takes longer, and the disk fills meanwhile.
    if (largestUsers(users, neededBytes).length === 0)
      for (const user of users) user.bytes += await temporaryTables(user.pid, devices);
    const largest = largestUsers(users, neededBytes);
    const chosen = largest.length > 0 ? largest : users.filter(({ builds }) => builds);
    await this.#end(chosen.map(({ pid }) => pid));
    return chosen;
  }

  /** Neither read-only mode nor recovery keeps a query from writing temporary files. */
  async stopSorts(devices: readonly number[]): Promise<void> {
    const { configuration, places } = this.#parts;
    if (!configuration.hasSettings) return;
    const files = await temporaryFiles(places.dataDir, devices);
    await this.#end([...files].flatMap(([pid, bytes]) => (bytes > 0 ? pid : [])));
  }

  async #end(pids: readonly number[]): Promise<void> {
    if (pids.length === 0) return;
    await this.#session.query(
      `SELECT pg_terminate_backend(pid) FROM ${ACTIVITY} WHERE pid IN (${pids}) AND ${IS_USER}`,
      QUERY_MS,
    );
  }

  /**
   * Read-only mode does not reach a statement or transaction that has begun. Later ones that override it are spared
   * while clients are admitted, as they may be the operator's.
   */
  async stopWriters(): Promise<void> {
    const { clock, configuration } = this.#parts;
    // The server may belong to another cluster.
    if (!configuration.hasSettings) return;
    try {
      await applyTemporarySettings(this.#parts);
      this.#readOnlySince ??= clock.now() + RELOAD_MS;
    } finally {
      const agoMs = Math.round(clock.now() - (this.#readOnlySince ?? clock.now()));
      await this.#session.query(
        `SELECT pg_terminate_backend(pid) FROM ${ACTIVITY}
        WHERE backend_type = 'autovacuum worker' AND query NOT LIKE '%(to prevent wraparound)'
          OR backend_type = 'client backend' AND ${MAY_BE_ENDED} AND (
            least(xact_start, query_start) < now() - interval '${agoMs} ms' AND backend_xid IS NOT NULL
            OR ${configuration.temporary.refuses === 'clients'} AND ${isClientSession(this.#parts)})`,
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
