/** Synchronous replication on the local server: what commits wait for (contract 5.15; rule S2). */
import { escapeLiteral } from 'pg';
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { type ProcessIdentity, signalProcess } from '../../base/proc.ts';
import { parseLsn } from '../../core/model/lsn.ts';
import { CHANGE_MS } from '../conf/queue.ts';
import type { Parts } from '../parts.ts';
import { type Postgres, PostgresError } from '../postgres.ts';
import { TIME } from '../probe/facts.ts';
import { withOwnSession } from '../sql/local-session.ts';
import { ACTIVITY, SENDERS } from '../sql/lock-free-views.ts';
import type { Row } from '../sql/session.ts';
import type { FirstNames } from './standby-names.ts';

/** From look to look, ms. */
const LOOK_MS = 10;
/** For one question, ms. */
const ASK_MS = 2000;
/** For a login, while commits and the HA loop wait, ms. */
const LOGIN_MS = 250;
/**
 * Longer than any two checkpoints, ms: one that has begun comes first. Whoever gives up and asks again waits for yet
 * another one, and with large buffers on a slow disk that never ends.
 */
const CHECKPOINT_MS = 24 * 3_600_000;

const LOOK = `SELECT current_setting('synchronous_standby_names') AS names,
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
    // Beside the writing: commits wait for both. The server reads the file when it is told to.
    const reader = new NamesReader(parts, running, deadline);
    const looking = reader.read();
    looking.catch(() => undefined); // awaited below
    const changed = await configuration.queue.take(
      'writing postgresql.conf',
      CHANGE_MS,
      async () => {
        configuration.synchronousNames = names;
        // What counts now is what is in force.
        const as = await configuration.current();
        return await configuration.writeNow(as, { look: false, durable: false });
      },
    );
    const before = await looking;
    if (changed || before.names !== wanted) signalProcess(running, 'SIGHUP');
    const onDisk = 'syncing postgresql.conf to disk';
    const settled = configuration.queue.take(onDisk, CHANGE_MS, () => configuration.settle());
    settled.catch(() => undefined); // awaited below
    // The file says it already: what else is in force stands above it, and is the user's too.
    if (names === null && !changed) {
      await settled;
      return before;
    }
    if (wanted === '') configuration.firstNames = null;
    else if (before.names === '') configuration.firstNames = { checkpoint: null };
    const inForce = await untilInForce(
      parts,
      reader,
      wanted,
      names === null ? before : null,
      deadline,
    );
    if (inForce.flushedLsn !== null) await nudge(parts, reader);
    // Before `/sync` relies on them: after a power cut the server starts with what the file says.
    const left = (): number => Math.max(1, deadline - clock.now());
    await within(clock, left(), onDisk, settled);
    const first = configuration.firstNames;
    if (first === null) return inForce;
    first.checkpoint ??= throughCheckpointer(parts, first);
    await within(
      clock,
      left(),
      'the checkpoint that activates synchronous replication',
      first.checkpoint,
    );
    return await reader.read();
  } catch (error) {
    throw new PostgresError(`synchronous_standby_names: ${messageOf(error)}`, { cause: error });
  }
}

/**
 * Once every process has been told to reload, what a walsender sends it hears confirmed under the
 * new value. Commits confirmed under the former one are below the flushed
 * position that is looked at here.
 * @param otherwise good enough when it is the user's own wish that something stands above
 */
async function untilInForce(
  parts: Parts,
  reader: NamesReader,
  wanted: string,
  otherwise: InForce | null,
  deadline: number,
): Promise<InForce> {
  for (;;) {
    const found = await reader.readAfterReload();
    if (found.names === wanted) return found;
    if (parts.clock.now() >= deadline) {
      if (otherwise !== null) return found;
      throw new PostgresError(
        `'${found.names}' is in force instead of '${wanted}'; is it set by ALTER SYSTEM?`,
      );
    }
    await parts.clock.wait(LOOK_MS);
  }
}

/** Asks on new connections, or on the kept session once a login has been slow or refused. */
class NamesReader {
  readonly #parts: Parts;
  readonly #postmaster: ProcessIdentity;
  readonly #deadline: number;
  #useKept = false;
  #reloaded = false;

  constructor(parts: Parts, postmaster: ProcessIdentity, deadline: number) {
    this.#parts = parts;
    this.#postmaster = postmaster;
    this.#deadline = deadline;
  }

  async query(sql: string): Promise<Row[]> {
    if (!this.#useKept) {
      try {
        return await withOwnSession(this.#parts, '-c synchronous_commit=local', (session) =>
          session.query(sql, ASK_MS, { patienceMs: LOGIN_MS }),
        );
      } catch {
        this.#useKept = true;
      }
    }
    return await this.#parts.session.query(sql, ASK_MS);
  }

  async read(): Promise<InForce> {
    const [row] = await this.query(LOOK);
    const flushed = row?.flushed ?? null;
    return { names: row?.names ?? '', flushedLsn: flushed === null ? null : parseLsn(flushed) };
  }

  /**
   * A value that every process has been told to load. A new connection proves that, because the
   * postmaster accepts none while it passes a reload on.
   */
  async readAfterReload(): Promise<InForce> {
    const found = await this.read();
    if (!this.#useKept || this.#reloaded) return found;
    // The first reload that the kept session sees may have begun before the file was written. The
    // second began after that, and the third shows that the postmaster has finished the second.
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
      await clock.wait(LOOK_MS);
    }
  }
}

/**
 * A walsender lets waiting commits go when its standby confirms something, not when its settings
 * change: without new WAL that is after wal_receiver_status_interval, 10 s. A commit of ours that waits
 * for nobody is new WAL; with the message in it, it is flushed at once. Best effort: others write too.
 */
async function nudge(parts: Parts, reader: NamesReader): Promise<void> {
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
 * Whether commits wait at all is a flag that the checkpointer sets, between two pieces of its work.
 * A checkpoint that is asked for after the reload begins after it has read its settings. It may take
 * longer than anybody can wait at one time, so it goes on by itself, and is asked for again if it fails.
 */
function throughCheckpointer(parts: Parts, first: FirstNames): Promise<void> {
  const { configuration } = parts;
  const done = withOwnSession(parts, '-c statement_timeout=0', async (session) => {
    await session.query('CHECKPOINT', CHECKPOINT_MS);
    if (configuration.firstNames === first) configuration.firstNames = null;
  });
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
      ASK_MS,
    );
  } catch (error) {
    throw new PostgresError(`could not terminate walsender ${pid}: ${messageOf(error)}`, {
      cause: error,
    });
  }
}
