/** The commands of PgBouncer's admin console, for the daemon, tenure-machine and tenurectl. */
import { escapeIdentifier } from 'pg';
import { TimeoutError } from '../../base/clock.ts';
import { versionIn } from '../../base/program-versions.ts';
import type { PoolerConnection } from './pooler-connection.ts';
import { type Row, sqlState } from './session.ts';

/** The name of the database that leads to the console. */
export const CONSOLE = 'pgbouncer';

export type PoolerSettings = Readonly<Record<string, string | number>>;

type Listing =
  'CLIENTS' | 'CONFIG' | 'DATABASES' | 'LISTS' | 'POOLS' | 'SERVERS' | 'USERS' | 'VERSION';

export class PoolerConsole {
  readonly #connection: Pick<PoolerConnection, 'query' | 'close'>;
  readonly #timeoutMs: number;

  /** @param timeoutMs for each command, including a login */
  constructor(connection: Pick<PoolerConnection, 'query' | 'close'>, timeoutMs: number) {
    this.#connection = connection;
    this.#timeoutMs = timeoutMs;
  }

  /** @param database the command's argument; without one, it applies to all databases */
  async run(
    command: 'KILL' | 'PAUSE' | 'RECONNECT' | 'RELOAD' | 'RESUME',
    database?: string,
  ): Promise<void> {
    await this.#query(
      database === undefined ? command : `${command} ${escapeIdentifier(database)}`,
    );
  }

  async show(what: Listing): Promise<Row[]> {
    try {
      return await this.#query(`SHOW ${what}`);
    } catch (error) {
      if (error instanceof TimeoutError || sqlState(error) !== null) throw error;
      // After a restart of PgBouncer, the first attempt finds the connection closed.
      return await this.#query(`SHOW ${what}`);
    }
  }

  /** @param names default: all settings */
  async config(names?: readonly string[]): Promise<Readonly<Record<string, string>>> {
    const rows = (await this.show('CONFIG')).filter(
      ({ key }) => names?.includes(key ?? '') ?? true,
    );
    return Object.fromEntries(rows.map(({ key, value }) => [key, value]));
  }

  /** The values last until the next reload. */
  async set(settings: PoolerSettings): Promise<void> {
    for (const [name, value] of Object.entries(settings))
      await this.#query(`SET ${name} = '${value}'`);
  }

  /** Such as 1.24.1. */
  async version(): Promise<string> {
    const [row] = await this.show('VERSION');
    return versionIn(row?.version ?? '') ?? '0';
  }

  /**
   * Disconnects a client, unless it has left. PgBouncer can do that from version 1.24 on.
   * @param id of SHOW CLIENTS
   */
  async disconnect(id: number): Promise<void> {
    await this.#query(`KILL_CLIENT ${id}`).catch((error: unknown) => {
      // The console has no error codes.
      if (!/client not found/.test(String(error))) throw error;
    });
  }

  async disconnectAll(database: string): Promise<void> {
    try {
      await this.run('KILL', database);
    } finally {
      // KILL also pauses the database.
      await this.run('RESUME', database);
    }
  }

  close(): void {
    this.#connection.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #query(command: string): Promise<Row[]> {
    return this.#connection.query(command, this.#timeoutMs);
  }
}
