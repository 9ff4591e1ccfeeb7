/**
 * Finds the databases whose server connections carry session state that harms the next client: the settings of a dump,
 * or a prepared statement that a migration has made invalid. PgBouncer does not reset them between transactions. Pure.
 */
import type { Row } from '../../postgres/sql/session.ts';
import type { Catalog, Transactions } from './catalog.ts';
import type { PoolUsage } from './usage.ts';

/** With `application_name_add_host`, the client's address follows the name. */
const DUMP_PROGRAM = /^(pg_dump|pg_dumpall|pg_restore)(?= - |$)/;
const WINDOW_MS = 10_000;
const LEAST_ROLLBACKS = 3;
/** The recent share of rollbacks is unusual if it exceeds twice the database's usual share by this much. */
const UNUSUAL_PART = 0.1;
/** A database is renewed at most this often, because its errors may have a cause that no renewal ends. */
const REPEAT_MS = 60_000;

export interface Spoilt {
  readonly database: string;
  readonly why: string;
}

interface Sample extends Transactions {
  readonly at: number;
}

export class SpoiltPools {
  /** The programs that had a server connection at the last look. */
  #dumps = new Map<string, { database: string; program: string; isRenewed: boolean }>();
  #started = '';
  #samples = new Map<string, readonly Sample[]>();
  readonly #renewedAt = new Map<string, number>();

  /**
   * Finds the databases that pg_dump, pg_dumpall or pg_restore has used. A program that loses its settings midway could
   * write a wrong dump, so the renewal waits until it has ended. pg_dump is the exception: it works in one transaction,
   * which keeps its connection, so its database is also renewed once it has been seen twice.
   * @param servers rows of SHOW SERVERS, which name the application from PgBouncer 1.18 on
   */
  afterDumps(pools: readonly PoolUsage[], servers: readonly Row[]): Spoilt[] {
    const before = this.#dumps;
    const found: Spoilt[] = [];
    this.#dumps = new Map();
    for (const { database = '', user, state, application_name: name } of servers) {
      const program = DUMP_PROGRAM.exec(name ?? '')?.[0];
      const pool = pools.find((one) => one.database === database && one.role === user);
      if (program === undefined || pool === undefined || pool.isSession) continue;
      const key = JSON.stringify([pool.database, program]);
      if (state === 'active' || !before.has(key))
        this.#dumps.set(key, { database: pool.database, program, isRenewed: false });
    }
    for (const [key, { database, program, isRenewed }] of before) {
      const running = this.#dumps.get(key);
      if (running !== undefined) running.isRenewed = program === 'pg_dump';
      if (running === undefined || (running.isRenewed && !isRenewed))
        found.push({ database, why: `${program} has changed their settings` });
    }
    return found;
  }

  /**
   * Finds the databases in which unusually many transactions fail. A short dump or a migration leaves no other trace.
   */
  afterErrors(
    { started, transactions }: Pick<Catalog, 'started' | 'transactions'>,
    now: number,
  ): Spoilt[] {
    const before = started === this.#started ? this.#samples : undefined;
    [this.#started, this.#samples] = [started, new Map()];
    for (const [database, at] of this.#renewedAt)
      if (now - at >= REPEAT_MS) this.#renewedAt.delete(database);
    return Object.entries(transactions).flatMap(([database, counts]) => {
      const samples = (before?.get(database) ?? []).filter(({ at }) => now - at < WINDOW_MS);
      this.#samples.set(database, [...samples, { ...counts, at: now }]);
      if (!isUnusual(samples[0] ?? counts, counts) || this.#renewedAt.has(database)) return [];
      this.#renewedAt.set(database, now);
      return { database, why: 'unusually many of its transactions fail' };
    });
  }
}

function isUnusual(first: Transactions, last: Transactions): boolean {
  const recent = {
    commits: last.commits - first.commits,
    rollbacks: last.rollbacks - first.rollbacks,
  };
  const part = ({ commits, rollbacks }: Transactions): number =>
    rollbacks / Math.max(1, commits + rollbacks);
  return recent.rollbacks >= LEAST_ROLLBACKS && part(recent) >= 2 * part(first) + UNUSUAL_PART;
}
