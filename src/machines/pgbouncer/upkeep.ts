/** Finds the pools that have become unusable, and renews them without being asked. */
import { clock } from '../../base/clock.ts';
import type { Known } from '../../core/model/known.ts';
import type { PoolerConsole } from '../../postgres/sql/pooler-console.ts';
import type { PoolName } from '../../protocol/machine-services.ts';
import type { Catalog } from './catalog.ts';
import { reconnect } from './reconnect.ts';
import { SpoiltPools } from './spoilt-pools.ts';
import { type Disconnection, StalePasswords, toDisconnect } from './stale-passwords.ts';
import type { PoolUsage } from './usage.ts';

/** How long a step waits for moments without a login. */
const LOGINS_MS = 300;

export class PoolUpkeep {
  readonly #admin: PoolerConsole;
  readonly #log: (line: string) => void;
  readonly #spoilt = new SpoiltPools();
  readonly #passwords = new StalePasswords();
  /** The databases that wait for a RECONNECT, with the reason to log. */
  readonly #due = new Map<string, string | null>();

  constructor(admin: PoolerConsole, log: (line: string) => void) {
    this.#admin = admin;
    this.#log = log;
  }

  get stalePasswords(): PoolName[] {
    return this.#passwords.pools;
  }

  /** @param pools those of the applications */
  async step(pools: readonly PoolUsage[], catalog: Catalog): Promise<void> {
    const hasServers = pools.some(({ servers }) => servers > 0);
    const servers = hasServers ? await this.#admin.show('SERVERS') : [];
    const changed = this.#passwords.changedRoles(catalog.salts);
    if (changed.length + this.stalePasswords.length > 0) {
      const clients = await this.#admin.show('CLIENTS');
      this.#passwords.follow(changed, { clients, servers });
      // A client in session mode keeps its server connection, and is left alone. Any other pool gets one step in which
      // a client may log in by itself, before one is disconnected.
      const due = this.stalePasswords.filter(({ database, role }) => {
        const pool = pools.find((one) => one.database === database && one.role === role);
        return pool && !pool.isSession && !pool.isPaused && !changed.includes(role);
      });
      for (const one of toDisconnect(due, clients)) await this.#disconnect(one);
    }
    const spoilt = [
      ...this.#spoilt.afterDumps(pools, servers),
      ...this.#spoilt.afterErrors(catalog, clock.now()),
    ];
    for (const { database, why } of spoilt)
      if (pools.some((one) => one.database === database && !one.isSession))
        this.#due.set(database, why);
  }

  /** Notes databases that need a RECONNECT for another reason. */
  renewSoon(databases: readonly string[]): void {
    for (const database of databases) this.#due.set(database, this.#due.get(database) ?? null);
  }

  /** A database that cannot be renewed now stays due for as long as it has connections. */
  async renew(pools: readonly PoolUsage[], stale: Known<readonly PoolName[]>): Promise<void> {
    const isOpen = (name: string): boolean =>
      pools.some(({ database, servers }) => database === name && servers > 0);
    const due = [...this.#due].filter(([database]) => isOpen(database));
    const left = await reconnect(
      this.#admin,
      due.map(([database]) => database),
      stale,
      LOGINS_MS,
    );
    this.#due.clear();
    for (const [database, why] of due)
      if (left.includes(database)) this.#due.set(database, why);
      else if (why !== null)
        this.#log(`renewed PgBouncer's connections to ${database}, because ${why}`);
  }

  async #disconnect({ database, role, id }: Disconnection): Promise<void> {
    const whom = id === undefined ? 'the idle clients' : 'an idle client';
    this.#log(
      `disconnecting ${whom} of ${role} in ${database}: the role's password was set, and PgBouncer needs a new login`,
    );
    await (id === undefined ? this.#admin.disconnectAll(database) : this.#admin.disconnect(id));
  }
}
