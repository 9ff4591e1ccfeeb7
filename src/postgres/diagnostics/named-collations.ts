/**
 * The named collations whose recorded version is not the primary's. Each database has its own, and needs a login.
 * A server keeps its libraries until it restarts, so every database is read once, and a few again in each round.
 */
import { isDeepStrictEqual } from 'node:util';
import { type Clock, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { NamedCollationFacts } from '../../protocol/diagnostics.ts';
import type { Parts } from '../parts.ts';
import { collationsQuery, type UsedCollation } from '../sql/collations.ts';
import { diagnosticsSession, type Select } from './query.ts';

/** The databases that a round reads again, and how many of them are chosen for having a mismatch. */
const PER_ROUND = 20;
const MISMATCHED_PER_ROUND = 15;
/** How long a round waits for the reads. They go on, and serve the next round. */
const WAIT_MS = 3500;

const CATALOG = `SELECT current_setting('server_version_num')::int / 10000 AS version, pg_postmaster_start_time() AS started,
  ARRAY(SELECT json_build_object('oid', oid::text, 'name', datname) FROM pg_database
    WHERE datallowconn AND datconnlimit <> -2 AND NOT pg_is_in_recovery() ORDER BY datname) AS databases`;

interface Catalog {
  readonly version: number;
  readonly started: string;
  readonly databases: readonly { readonly oid: string; readonly name: string }[];
}

interface Database {
  readonly name: string;
  /** Null: it has yet to be read. */
  found: NamedCollationFacts | null;
  /** The number of its latest read, among those of all databases. */
  turn: number;
}

type ReadDatabase = (database: string, version: number) => Promise<NamedCollationFacts>;

export class NamedCollations {
  readonly #clock: Clock;
  readonly #readDatabase: ReadDatabase;
  #databases = new Map<string, Database>();
  #scan: Promise<void> | null = null;
  #turns = 0;
  #failure: Error | null = null;

  constructor(clock: Clock, readDatabase: ReadDatabase) {
    this.#clock = clock;
    this.#readDatabase = readDatabase;
  }

  /** Empty on a standby. @throws Error a database has not been read yet */
  async read(select: Select): Promise<NamedCollationFacts> {
    const end = this.#clock.now() + WAIT_MS;
    const { version, started, databases } = await select<Catalog>(CATALOG);
    this.#databases = new Map(
      databases.map(({ oid, name }) => {
        const key = JSON.stringify([started, oid, name]);
        return [key, this.#databases.get(key) ?? { name, found: null, turn: 0 }];
      }),
    );
    this.#scan ??= this.#readDue(version, end).finally(() => {
      this.#scan = null;
    });
    const leftMs = Math.max(0, end - this.#clock.now());
    await within(this.#clock, leftMs, 'the databases', this.#scan).catch(() => undefined);
    const all = [...this.#databases.values()];
    const unread = all.filter(({ found }) => found === null).length;
    if (unread === 0) return all.flatMap(({ found }) => found ?? []);
    throw new Error(
      `the collations of ${unread} of ${all.length} databases have not been read yet${this.#failure ? ` (${this.#failure.message})` : ''}`,
      { cause: this.#failure },
    );
  }

  /** Never rejects. A failure ends it, and that database comes last the next time. */
  async #readDue(version: number, hurryUntil: number): Promise<void> {
    const clock = this.#clock;
    const [again, earlier] = [this.#toReadAgain(), this.#turns];
    this.#failure = null;
    for (;;) {
      const next = again.shift() ?? this.#byTurn().find(({ found }) => found === null);
      if (next === undefined) return;
      const [before, from] = [next.found, clock.now()];
      next.turn = ++this.#turns;
      try {
        next.found = await this.#readDatabase(next.name, version);
      } catch (error) {
        next.found = null;
        this.#failure = new Error(`${next.name}: ${messageOf(error)}`, { cause: error });
        return;
      }
      // A repair of one database is likely to be part of a repair of all.
      if (before?.length && !isDeepStrictEqual(before, next.found)) this.#forgetMismatches(earlier);
      if (from > hurryUntil) await clock.wait(clock.now() - from);
    }
  }

  #toReadAgain(): Database[] {
    const read = this.#byTurn().filter(({ found }) => found !== null);
    const mismatched = read.filter(({ found }) => found?.length).slice(0, MISMATCHED_PER_ROUND);
    return [...new Set([...mismatched, ...read])].slice(0, PER_ROUND);
  }

  #forgetMismatches(upToTurn: number): void {
    for (const one of this.#databases.values())
      if (one.found?.length && one.turn <= upToTurn) one.found = null;
  }

  #byTurn(): Database[] {
    return [...this.#databases.values()].sort((a, b) => a.turn - b.turn);
  }
}

export async function readMismatches(
  parts: Parts,
  database: string,
  version: number,
): Promise<NamedCollationFacts> {
  const { select, close } = diagnosticsSession(parts, database);
  const { collations } = await select<{ collations: UsedCollation[] }>(
    collationsQuery(version, 'mismatched'),
  ).finally(close);
  return collations.flatMap(({ name, recorded, actual, indexes }) =>
    name === null || actual === null
      ? []
      : { database, name, recorded, actual, indexes: indexes.map((one) => one.name) },
  );
}
