/**
 * Replaces what one PgBouncer remembers of default_transaction_read_only. A pool tells its clients the value that its
 * first server connection had, until RECONNECT. From version 1.26 on, PgBouncer also sets a client's value on every
 * server connection that the client uses, and no setting turns that off. Such a client must log in again.
 */
import { hasBehavior } from '../base/program-versions.ts';
import type { Row } from '../postgres/sql/session.ts';
import type { Context } from './context.ts';
import type { Discovery } from './discovery.ts';
import type { PgBouncer } from './pgbouncer.ts';
import { noLoginInProgress } from './server-logins.ts';

export class Renewal {
  readonly isReadOnly: boolean;
  isComplete = false;
  readonly #log: Context['log'];
  readonly #reconnected = new Set<string>();
  /** The ids of the clients that logged in before their database's RECONNECT. */
  #earlier = new Set<string>();
  #hasAllDatabases = false;

  constructor({ log }: Pick<Context, 'log'>, isReadOnly: boolean) {
    this.#log = log;
    this.isReadOnly = isReadOnly;
  }

  /** Does what is possible now. @throws Error the pooler's answer */
  async advance(pooler: PgBouncer, discover: () => Promise<Discovery>): Promise<void> {
    if (!this.#hasAllDatabases) {
      const tracks = await tracksMode(pooler);
      // If PgBouncer does not track the setting, the server's own value applies, and entering the mode needs nothing.
      // Leaving it still does: libpq would reject a pool that goes on reporting "on".
      this.#hasAllDatabases =
        (this.isReadOnly && !tracks) || (await this.#reconnect(pooler, await discover(), tracks));
    }
    if (this.#earlier.size > 0) await this.#disconnect(pooler);
    this.isComplete = this.#hasAllDatabases && this.#earlier.size === 0;
  }

  /** @returns whether no database is left */
  async #reconnect(pooler: PgBouncer, found: Discovery, tracks: boolean): Promise<boolean> {
    const ours = found.routes.flatMap(({ databases }) => databases);
    const undecided = [...found.unidentified, ...found.misrouted];
    let isLeft = false;
    for (const [name, pools] of Map.groupBy(await pooler.pools(), ({ database }) => database)) {
      if (this.#reconnected.has(name)) continue;
      // Without connections, RECONNECT does no harm to another cluster's database.
      const isUnused = pools.every(
        (one) => one.clientsActive + one.clientsWaiting + one.serversActive + one.serversIdle === 0,
      );
      if (!isUnused && !ours.includes(name)) isLeft ||= undecided.includes(name);
      else if (!(await noLoginInProgress(pooler, [name]))) isLeft = true;
      else {
        await pooler.run('RECONNECT', name);
        // In session mode, a client keeps its server connection, which follows a reload.
        const users = pools.flatMap(({ mode, user }) => (mode === 'session' ? [] : user));
        if (tracks && ours.includes(name)) await this.#noteClients(pooler, name, users);
        this.#reconnected.add(name);
      }
    }
    return !isLeft;
  }

  async #noteClients(pooler: PgBouncer, name: string, users: readonly string[]): Promise<void> {
    const clients = (await pooler.show('CLIENTS')).filter(
      ({ database, user }) => database === name && users.includes(user ?? ''),
    );
    if (clients.length === 0) return;
    const ids = clients.flatMap(({ id }) => id ?? []);
    for (const id of ids) this.#earlier.add(id);
    const what = `the clients of ${name} on pooler ${pooler.endpoint.address}`;
    const aim = this.isReadOnly ? 'stop writing' : 'can write again';
    this.#log(
      'warning',
      ids.length > 0
        ? `disconnecting ${what}, so that they ${aim}`
        : `${what} must reconnect, so that they ${aim}; PgBouncer before 1.24 cannot disconnect them`,
    );
  }

  /** Disconnects the earlier clients. One whose transaction was open at RECONNECT is left until that has ended. */
  async #disconnect(pooler: PgBouncer): Promise<void> {
    const clients = (await pooler.show('CLIENTS')).filter(({ id }) => this.#earlier.has(id ?? ''));
    const servers = (await pooler.show('SERVERS')).filter((one) => one.close_needed === '1');
    const isBusy = ({ link }: Row): boolean => servers.some(({ ptr }) => link && ptr === link);
    for (const { id } of clients.filter((one) => !isBusy(one))) await pooler.disconnect(Number(id));
    this.#earlier = new Set(clients.flatMap(({ id }) => id ?? []));
  }
}

async function tracksMode(pooler: PgBouncer): Promise<boolean> {
  const extra = (await pooler.config()).track_extra_parameters ?? '';
  return (
    /\bdefault_transaction_read_only\b/i.test(extra) ||
    hasBehavior('tracksReadOnly', await pooler.version())
  );
}
