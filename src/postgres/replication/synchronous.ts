/** Sets synchronous_standby_names on the local server and waits until it is in force (rule S2). */
import { escapeLiteral } from 'pg';
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { type ProcessIdentity, signalProcess } from '../../base/proc.ts';
import { parseLsn } from '../../core/model/lsn.ts';
import { CHANGE_MS } from '../conf/queue.ts';
import type { Parts } from '../parts.ts';
import { type Postgres, PostgresError } from '../postgres.ts';
import { TIME } from '../probe/facts.ts';
import { ownSession } from '../sql/local-session.ts';
import { ACTIVITY, SENDERS } from '../sql/lock-free-views.ts';
import type { Row } from '../sql/session.ts';
import type { FirstNames } from './standby-names.ts';

const POLL_MS = 10;
const QUERY_MS = 2000;
/** How long to wait for a login, during which commits and the HA loop wait too. */
const LOGIN_MS = 250;
/**
 * Longer than any two checkpoints, as a running one finishes first. A retry after a timeout would wait for yet
 * another checkpoint, and on a slow disk might never succeed.
 */
const CHECKPOINT_MS = 24 * 3_600_000;

const NAMES_SQL = `SELECT current_setting('synchronous_standby_names') AS names,
  CASE WHEN pg_is_in_recovery() THEN NULL ELSE pg_current_wal_flush_lsn()::text END AS flushed`;

const LOADED_AT = 'SELECT extract(epoch FROM pg_conf_load_time()) AS at';

type InForce = Awaited<ReturnType<Postgres['setSynchronousNames']>>;

/** @throws PostgresError */
export async function setSynchronousNames(
  parts: Parts,
  names: string | null,
  timeoutMs: number,
): Promise<InForce> {
  const { configuration, postmaster, clock } = parts;
  const deadline = clock.now() + timeoutMs;
  try {
    const running = postmaster.current();
    if (running === null) throw new PostgresError('PostgreSQL is not running');
    const wanted = names ?? configuration.settings.parameters.synchronous_standby_names ?? '';
    // Read in parallel with the write, as commits wait for both. The server reads the file only on a reload.
    const reader = new NamesReader(parts, running, deadline);
    const reading = reader.read();
    reading.catch(() => undefined);
    const changed = await configuration.queue.take(
      'writing postgresql.conf',
      Math.max(CHANGE_MS, timeoutMs),
      async () => {
        configuration.standbyNames.set(names);
        if (names && (await configuration.replacePlaceholder(names))) return true;
        // Skip validation and fsync here: commits wait only for the value to be in force.
        const as = await configuration.current();
        return await configuration.writeNow(as, { validateNow: false, durable: false });
      },
    );
    const before = await reading;
    if (changed || before.names !== wanted) signalProcess(running, 'SIGHUP');
    const onDisk = 'syncing postgresql.conf to disk';
    const settled = configuration.queue.take(onDisk, Math.max(CHANGE_MS, timeoutMs), () =>
      configuration.syncConf(),
    );
    settled.catch(() => undefined); // The file already has the user's value. Any other value in force is the user's own override.
    if (names === null && !changed) {
      await settled;
      return before;
    }
    if (wanted === '') configuration.standbyNames.first = null;
    else if (before.names === '') configuration.standbyNames.first = { checkpoint: null };
    const inForce = await untilInForce(
      parts,
      reader,
      wanted,
      names === null ? before : null,
      deadline,
    );
    if (inForce.flushedLsn !== null) await wakeWaitingCommits(parts, reader);
    // Sync before `/sync` relies on the names: after a power failure the server starts from the file.
    const left = (): number => Math.max(1, deadline - clock.now());
    await within(clock, left(), onDisk, settled);
    const first = configuration.standbyNames.first;
    if (first === null) return inForce;
    first.checkpoint ??= requestCheckpoint(parts, first);
    await within(
      clock,
      // A primary serves meanwhile, so its HA loop must not stand still for a long checkpoint.
      inForce.flushedLsn === null ? left() : Math.min(QUERY_MS, left()),
      'the checkpoint that activates synchronous replication',
      first.checkpoint,
    );
    return await reader.read();
  } catch (error) {
    throw new PostgresError(`synchronous_standby_names: ${messageOf(error)}`, { cause: error });
  }
}

/**
 * Waits until every process has been told to reload. From then on, WAL that a walsender sends is confirmed under
 * the new value, and commits confirmed under the old value lie below the returned flush LSN.
 * @param otherwise if not null, another value is accepted at the deadline, because the user may have overridden it
 */
async function untilInForce(
  parts: Parts,
  reader: NamesReader,
  wanted: string,
  otherwise: InForce | null,
  deadline: number,
): Promise<InForce> {
  let until = deadline;
  for (;;) {
    const found = await reader.readAfterReload();
    if (found.names === wanted) return found;
    // A server that keeps answering with another value is not slow, so a longer timeout does not help.
    until = Math.min(until, parts.clock.now() + QUERY_MS);
    if (parts.clock.now() >= until) {
      if (otherwise !== null) return found;
      throw new PostgresError(
        `'${found.names}' is in force instead of '${wanted}'; is it set by ALTER SYSTEM?`,
      );
    }
    await parts.clock.wait(POLL_MS);
  }
}

/** Queries on new connections, or on the daemon's persistent session once a login has been slow or refused. */
class NamesReader {
  readonly #parts: Parts;
  readonly #postmaster: ProcessIdentity;
  readonly #deadline: number;
  #usePersistent = false;
  #reloaded = false;

  constructor(parts: Parts, postmaster: ProcessIdentity, deadline: number) {
    this.#parts = parts;
    this.#postmaster = postmaster;
    this.#deadline = deadline;
  }

  async query(sql: string): Promise<Row[]> {
    const timeoutMs = Math.max(QUERY_MS, this.#deadline - this.#parts.clock.now());
    if (!this.#usePersistent) {
      try {
        using session = ownSession(this.#parts, '-c synchronous_commit=local');
        return await session.query(sql, timeoutMs, { patienceMs: LOGIN_MS });
      } catch {
        this.#usePersistent = true;
      }
    }
    return await this.#parts.session.query(sql, timeoutMs);
  }

  async read(): Promise<InForce> {
    const [row] = await this.query(NAMES_SQL);
    const flushed = row?.flushed ?? null;
    return { names: row?.names ?? '', flushedLsn: flushed === null ? null : parseLsn(flushed) };
  }

  /**
   * A value that every process has been told to load. A new connection proves that, because the
   * postmaster accepts none while it passes a reload on.
   */
  async readAfterReload(): Promise<InForce> {
    const found = await this.read();
    if (!this.#usePersistent || this.#reloaded) return found;
    // The first reload that the persistent session sees may have begun before the file was written. The second
    // began after that, and the third shows that the postmaster has finished the second.
    for (let reloads = 0; reloads < 3; reloads += 1) await this.#reload();
    this.#reloaded = true;
    return await this.read();
  }

  async #reload(): Promise<void> {
    const { clock } = this.#parts;
    const loadedAt = async (): Promise<unknown> => (await this.query(LOADED_AT))[0]?.at;
    const before = await loadedAt();
    signalProcess(this.#postmaster, 'SIGHUP');
    while ((await loadedAt()) === before) {
      if (clock.now() >= this.#deadline)
        throw new PostgresError('PostgreSQL has not reloaded its configuration; see its log');
      await clock.wait(POLL_MS);
    }
  }
}

/**
 * A walsender releases waiting commits when its standby replies, not when settings change. Without new WAL that
 * takes wal_receiver_status_interval (10 s), so this commits a message locally, which is flushed at once. Best
 * effort: other sessions write WAL too.
 */
async function wakeWaitingCommits(parts: Parts, reader: NamesReader): Promise<void> {
  try {
    await reader.query("SELECT pg_logical_emit_message(true, 'tenure', '')");
  } catch (error) {
    parts.log(
      'info',
      `could not write a WAL record to wake waiting commits after synchronous_standby_names changed: ${messageOf(error)}`,
    );
  }
}

/**
 * Commits wait only once the checkpointer has set a shared flag, which it does between checkpoints. A checkpoint
 * requested after the reload proves that it has. This may outlast the caller's timeout, so it continues in the
 * background and is requested again if it fails.
 */
function requestCheckpoint(parts: Parts, first: FirstNames): Promise<void> {
  const { configuration } = parts;
  const checkpoint = async (): Promise<void> => {
    using session = ownSession(parts, '-c statement_timeout=0');
    await session.query('CHECKPOINT', CHECKPOINT_MS);
    if (configuration.standbyNames.first === first) configuration.standbyNames.first = null;
  };
  const done = checkpoint();
  done.catch(() => {
    first.checkpoint = null;
  });
  return done;
}

/** @throws PostgresError */
export async function endSender({ session }: Parts, pid: number, startedAt: string): Promise<void> {
  try {
    await session.query(
      `SELECT pg_terminate_backend(pid) FROM ${SENDERS} JOIN ${ACTIVITY} a USING (pid)
         WHERE pid = ${Math.trunc(pid)} AND to_char(backend_start, ${TIME}) = ${escapeLiteral(startedAt)}`,
      QUERY_MS,
    );
  } catch (error) {
    throw new PostgresError(`could not terminate walsender ${pid}: ${messageOf(error)}`, {
      cause: error,
    });
  }
}
