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
/** By how much the part of the transactions that are rolled back must exceed twice the database's usual part. */
const UNUSUAL_PART = 0.1;
/** The errors may have another cause, which no renewal ends. */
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
   * A program that loses its settings midway could write a wrong dump, so the renewal waits for its end. Only pg_dump
   * has all its work in one transaction, which it has begun by the second look.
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

  /** A short dump and a migration leave no other trace than the errors of the next clients. */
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
