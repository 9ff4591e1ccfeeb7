/**
 * PgBouncer logs in to PostgreSQL with the SCRAM key of the pool's last client login. Setting a password, even to the same
 * text, makes that key useless, and only a client that knows the password can bring a new one. Pure.
 */
import type { Row } from '../../postgres/sql/session.ts';
import type { PoolName } from '../../protocol/machine-services.ts';

/** Rows of SHOW CLIENTS and SHOW SERVERS. */
export interface Sockets {
  readonly clients: readonly Row[];
  readonly servers: readonly Row[];
}

interface StalePool extends PoolName {
  /** The connections that were open when the change was noticed. */
  readonly earlier: ReadonlySet<string>;
}

const LOGGED_IN = /^(active|idle|used|tested|waiting)$/;

const idOf = ({ ptr, connect_time: time, port }: Row): string => `${ptr} ${time} ${port}`;
const belongsTo = (pool: PoolName) => (row: Row) =>
  row.database === pool.database && row.user === pool.role;
const isIdle = ({ state, link }: Row): boolean => !link && state !== 'waiting';

export class StalePasswords {
  #salts: Readonly<Record<string, string>> = {};
  #stale: readonly StalePool[] = [];

  /** The pools whose next server login will fail. */
  get pools(): PoolName[] {
    return this.#stale.map(({ database, role }) => ({ database, role }));
  }

  /** @returns the roles whose password has been set since the last call */
  changedRoles(salts: Readonly<Record<string, string>>): string[] {
    const before = this.#salts;
    this.#salts = salts;
    return Object.keys(salts).filter(
      (role) => Object.hasOwn(before, role) && before[role] !== salts[role],
    );
  }

  /** A pool is stale from the change until it has a new connection of either kind, or no client. */
  follow(changed: readonly string[], { clients, servers }: Sockets): void {
    const all = [...clients, ...servers].filter(({ state }) => LOGGED_IN.test(state ?? ''));
    const kept = this.#stale.filter(
      (pool) =>
        !changed.includes(pool.role) &&
        clients.some(belongsTo(pool)) &&
        all.filter(belongsTo(pool)).every((one) => pool.earlier.has(idOf(one))),
    );
    const added = changed.flatMap((role) => {
      const databases = clients.flatMap(({ user, database }) =>
        user === role && database && database !== 'pgbouncer' ? database : [],
      );
      return [...new Set(databases)].map((database) => ({
        database,
        role,
        earlier: new Set(all.filter(belongsTo({ database, role })).map(idOf)),
      }));
    });
    this.#stale = [...kept, ...added];
  }
}

export type Disconnection = PoolName & { readonly id?: number };

/**
 * Chooses the clients to disconnect, so that the application logs in again: in each pool, the one that has been idle
 * longest. Before version 1.24, PgBouncer can only disconnect all clients of a database. That is done only if all of
 * them are idle and in stale pools.
 */
export function toDisconnect(stale: readonly PoolName[], clients: readonly Row[]): Disconnection[] {
  return stale.flatMap((pool) => {
    const [oldest] = clients
      .filter((one) => belongsTo(pool)(one) && isIdle(one))
      .toSorted((one, other) => (one.request_time ?? '').localeCompare(other.request_time ?? ''));
    if (oldest === undefined) return [];
    if (oldest.id != null) return { ...pool, id: Number(oldest.id) };
    const mayEnd = (one: Row): boolean => isIdle(one) && stale.some((any) => belongsTo(any)(one));
    return clients.filter(({ database }) => database === pool.database).every(mayEnd) ? pool : [];
  });
}
