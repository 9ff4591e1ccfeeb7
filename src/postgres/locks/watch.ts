/** Reports the lock queues of a primary whose root has been blocking others for some time. */
import { asKnown, attempt } from '../../base/attempt.ts';
import type { Clock } from '../../base/clock.ts';
import type { Known } from '../../core/model/known.ts';
import type { LockQueue } from '../../protocol/lock-queues.ts';
import type { Row } from '../sql/session.ts';
import { type FoundQueue, queuesIn } from './queues.ts';
import { mayHaveLockQueue, WAITS_SQL } from './waits.ts';

/** The watch starts early, because it can only tell from its own observations how long a root has been blocking. */
export const SUSPECTS_LOCK_QUEUE = mayHaveLockQueue(2000);
/** The least time between two reads of pg_locks. A root is reported from the second read that sees it. */
const INTERVAL_MS = 2000;
/** With a lock_timeout, the waiters give up and return. A root is forgotten once nobody has waited for it this long. */
const BREAK_MS = 40_000;
/** How long a report waits for a read. A slower read serves the next report. */
const WAIT_MS = 400;
const MOST_QUEUES = 5;

type Names = Pick<LockQueue, 'database' | 'table'> & { readonly role: string | null };
const NO_NAMES: Names = { database: null, table: null, role: null };

interface Blocker {
  readonly firstAt: number;
  lastAt: number;
  names?: Names;
}

export interface LockSources {
  readonly clock: Clock;
  /** Runs in the monitoring session. */
  query(sql: string): Promise<Row[]>;
  /** Runs in a session of its own. */
  queryIn(database: string, sql: string): Promise<Row[]>;
}

export class LockWatch {
  readonly #sources: LockSources;
  readonly #blockers = new Map<string, Blocker>();
  #last: Known<readonly LockQueue[]> = { known: true, value: [] };
  #reading: Promise<void> | null = null;
  #nextAt = 0;

  constructor(sources: LockSources) {
    this.#sources = sources;
  }

  /** Never rejects. @param isSuspected the value of {@link SUSPECTS_LOCK_QUEUE} */
  async read(isSuspected: boolean): Promise<Known<readonly LockQueue[]>> {
    const { clock } = this.#sources;
    if (!isSuspected) this.#last = { known: true, value: [] };
    else if (clock.now() >= this.#nextAt) {
      this.#reading ??= this.#refresh();
      await attempt(clock, WAIT_MS, 'PostgreSQL', this.#reading);
    }
    return this.#last;
  }

  async #refresh(): Promise<void> {
    const read = await asKnown(this.#longQueues());
    this.#last = read.known ? read : { known: false, why: `cannot read its locks (${read.why})` };
    this.#nextAt = this.#sources.clock.now() + INTERVAL_MS;
    this.#reading = null;
  }

  async #longQueues(): Promise<LockQueue[]> {
    const [row] = await this.#sources.query(WAITS_SQL);
    const now = this.#sources.clock.now();
    for (const [key, { lastAt }] of this.#blockers)
      if (now - lastAt > BREAK_MS) this.#blockers.delete(key);
    const seen = queuesIn(JSON.parse(row?.waits ?? '')).map((queue) => {
      const blocker = this.#blockers.getOrInsert(keyOf(queue), { firstAt: now, lastAt: now });
      blocker.lastAt = now;
      // A session that holds an advisory lock and keeps working has no old transaction.
      const blockedMs = Math.min(now - blocker.firstAt, queue.root.ageSeconds * 1000);
      return { queue, blocker, blockedMs };
    });
    const longest = seen
      .filter(({ blockedMs }) => blockedMs >= INTERVAL_MS)
      .sort((a, b) => b.blockedMs - a.blockedMs)
      .slice(0, MOST_QUEUES);
    const queues: LockQueue[] = [];
    for (const { queue, blocker, blockedMs } of longest) {
      blocker.names ??= await this.#namesOf(queue);
      queues.push(described(queue, blocker.names, blockedMs));
    }
    return queues;
  }

  /** The catalogs may be locked too, and the server may have no connection left. The queue is then reported without names. */
  async #namesOf({ root, relation }: FoundQueue): Promise<Names> {
    const roleOid = 'pid' in root ? root.roleOid : null;
    const shared = await asKnown(
      this.#sources.query(`SELECT (SELECT datname FROM pg_database WHERE oid = ${root.databaseOid ?? 0}) AS database,
        (SELECT rolname FROM pg_roles WHERE oid = ${roleOid ?? 0}) AS role`),
    );
    if (!shared.known) return NO_NAMES;
    const { database = null, role = null } = shared.value[0] ?? {};
    if (database === null || relation === null) return { database, role, table: null };
    const sql = `SELECT oid::regclass AS name FROM pg_class WHERE oid = ${relation}`;
    const tables = await asKnown(this.#sources.queryIn(database, sql));
    return { database, role, table: (tables.known && tables.value[0]?.name) || null };
  }
}

const keyOf = ({ root }: FoundQueue): string =>
  'pid' in root ? `${root.pid} ${root.transactionStart ?? root.backendStart}` : `gid ${root.gid}`;

function described(
  { root, waiters, blocksTable, head }: FoundQueue,
  { role, database, table }: Names,
  blockedMs: number,
): LockQueue {
  const blockedSeconds = Math.floor(blockedMs / 1000);
  const queue = { waiters, blockedSeconds, database, table, blocksTable, head };
  const ageSeconds = Math.floor(root.ageSeconds);
  if ('gid' in root) return { root: { kind: 'prepared', gid: root.gid, ageSeconds }, ...queue };
  const { pid, backendStart, transactionStart, backendType, state, application } = root;
  const session = { pid, backendStart, transactionStart, backendType, state, application };
  return { root: { kind: 'session', ...session, role, ageSeconds }, ...queue };
}
