/**
 * Keeps what each database of the local server uses. Every database needs a login, so a refresh reads the new ones
 * and some that were read longest ago, but none that was read at the present WAL position.
 */
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Collations } from '../../core/model/collations.ts';
import type { Inventory } from '../../protocol/inventory.ts';
import type { RefusedCheck } from '../../protocol/refusals.ts';
import { refusalOfCheck } from '../sql/server-errors.ts';
import {
  collationsIn,
  openDatabases,
  type Query,
  readCollations,
  readServer,
  readUses,
  type ServerCatalog,
  type Use,
} from './read.ts';

const NAMED_UNLOGGED = 10;
/** After this, a refresh begins no further database. */
const REFRESH_MS = 2500;

const POSITION = `SELECT concat_ws(' ', pg_postmaster_start_time(),
  CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END)`;

/** Tables first. The sequence of a table's column goes without saying. */
const UNLOGGED = `SELECT format('%I.%s', current_database(), c.oid::regclass) AS name, count(*) OVER () AS count
  FROM pg_class c WHERE relpersistence = 'u' AND relkind IN ('r', 'S') AND NOT EXISTS (
    SELECT FROM pg_depend d JOIN pg_class t ON t.oid = d.refobjid AND t.relpersistence = 'u' AND t.relkind = 'r'
    WHERE c.relkind = 'S' AND d.classid = c.tableoid AND d.objid = c.oid AND d.refclassid = t.tableoid)
  ORDER BY relkind = 'S', 1 LIMIT ${NAMED_UNLOGGED}`;

/** Runs `work` with one session in the database, whose search_path is pg_catalog. */
export type Connect = <T>(
  database: string | undefined,
  work: (query: Query) => Promise<T>,
) => Promise<T>;

interface Database {
  readonly uses: readonly Use[];
  readonly unlogged: Inventory['unlogged'];
  /** The WAL position before it was read. Null: the last read failed. */
  readonly position: string | null;
  readonly failure?: string;
  readonly refusal?: RefusedCheck | null;
  readonly turn: number;
}

const UNREAD: Database = {
  uses: [],
  unlogged: { count: 0, names: [] },
  position: null,
  failure: 'not read yet',
  turn: 0,
};

export interface Contents extends Pick<Inventory, 'unlogged' | 'unknown' | 'refusals'> {
  readonly server: ServerCatalog;
  readonly uses: readonly Use[];
  readonly collations: Collations;
  /** Every database was read at the present WAL position. */
  readonly isCurrent: boolean;
}

export class Catalogs {
  readonly #clock: Clock;
  readonly #connect: Connect;
  #databases = new Map<string, Database>();
  #turns = 0;

  constructor(clock: Clock, connect: Connect) {
    this.#clock = clock;
    this.#connect = connect;
  }

  /**
   * Calls must not overlap.
   * @param again how many databases may be read a further time
   * @throws Error the server does not answer
   */
  async refresh(again: number): Promise<Contents> {
    const end = this.#clock.now() + REFRESH_MS;
    const { position, server, collations } = await this.#connect(undefined, async (query) => {
      const position = String((await query(POSITION))[0]?.[0]);
      const server = await readServer(query);
      return { position, server, collations: await readCollations(query, server) };
    });
    this.#databases = new Map(
      openDatabases(server)
        .sort()
        .map((name) => [name, this.#databases.get(name) ?? UNREAD]),
    );
    const due = [...this.#databases].filter(([, one]) => one.position !== position);
    const most = due.filter(([, one]) => one === UNREAD).length + again;
    for (const [name, before] of due.sort(([, a], [, b]) => a.turn - b.turn).slice(0, most)) {
      const turn = ++this.#turns;
      const found = await this.#read(name).then(
        (read) => ({ ...read, position }),
        (error: unknown) => ({
          ...before,
          position: null,
          failure: messageOf(error),
          refusal: refusalOfCheck(`the database ${name}`, error),
        }),
      );
      this.#databases.set(name, { ...found, turn });
      if (this.#clock.now() >= end) break;
    }
    const all = [...this.#databases.values()];
    return {
      server,
      uses: all.flatMap(({ uses }) => uses),
      collations: collationsIn(
        collations,
        all.toSorted((a, b) => a.turn - b.turn).flatMap(({ uses }) => uses),
      ),
      unlogged: {
        count: all.reduce((sum, { unlogged }) => sum + unlogged.count, 0),
        names: all.flatMap(({ unlogged }) => unlogged.names).slice(0, NAMED_UNLOGGED),
      },
      unknown: [...this.#databases].flatMap(([name, { failure }]) =>
        failure === undefined ? [] : `the database ${name} (${failure})`,
      ),
      refusals: all.flatMap(({ refusal }) => refusal ?? []),
      isCurrent: all.every((one) => one.position === position),
    };
  }

  /** Whether some database has never had its turn. */
  get hasUnread(): boolean {
    return [...this.#databases.values()].includes(UNREAD);
  }

  #read(database: string): Promise<Pick<Database, 'uses' | 'unlogged'>> {
    return this.#connect(database, async (query) => {
      const [uses, rows] = [await readUses(query, database), await query(UNLOGGED)];
      const names = rows.map(([name]) => String(name));
      return { uses, unlogged: { count: Number(rows[0]?.[1] ?? 0), names } };
    });
  }
}
