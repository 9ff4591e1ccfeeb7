/** Ordinary neighbours of the applications: other databases, other roles, and a client that reads from the standbys. */
import { setTimeout as delay } from 'node:timers/promises';
import pg from 'pg';
import { query } from '../../support/lab/index.ts';
import { PASSWORD } from './applications.ts';
import type { Login } from './tutorial.ts';

const names = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, index) => `${prefix}${index + 1}`);

export const TENANTS = names('tenant', 50);
export const IDLE_ROLES = names('analyst', 4);
export const NEIGHBOURS = [
  ...[...IDLE_ROLES, 'batch'].map((role) => `CREATE ROLE ${role} LOGIN PASSWORD '${PASSWORD}';`),
  ...TENANTS.map((name) => `CREATE DATABASE ${name};`),
].join('\n');

/** Clients of one machine's PgBouncer. */
export class Neighbours {
  readonly failures: string[] = [];
  readonly #login: Login;
  readonly #clients: pg.Client[] = [];

  constructor(login: Login) {
    this.#login = { ...login, port: 6432, password: PASSWORD };
  }

  async connect(user: string, database: string): Promise<pg.Client> {
    const client = new pg.Client({ ...this.#login, user, database });
    this.#clients.push(client.on('error', () => undefined));
    await client.connect();
    return client;
  }

  /** The client runs one query, and stays connected. */
  async idle(user: string, database: string): Promise<void> {
    await (await this.connect(user, database)).query('SELECT 1');
  }

  /** Each client repeats `work` until `during` has ended. */
  async repeat(
    clients: readonly pg.Client[],
    work: (client: pg.Client) => Promise<unknown>,
    during: () => Promise<unknown>,
  ): Promise<void> {
    let isOver = false;
    const loops = clients.map(async (client) => {
      try {
        while (!isOver) await work(client);
      } catch (error) {
        this.failures.push(String(error));
      }
    });
    await during().finally(() => {
      isOver = true;
    });
    await Promise.all(loops);
  }

  end(): void {
    for (const client of this.#clients.splice(0)) client.connection.stream.destroy();
  }
}

/** How old the reads through PgBouncer are, measured by a row that the primary rewrites twice a second. */
export class ReadAges {
  oldestSeconds = 0;
  /** The servers that have answered since this was last cleared. */
  readonly servers = new Set<string>();
  readonly #primary: Login & { database: string };

  constructor(primary: Login) {
    this.#primary = { ...primary, database: 'queue' };
  }

  async prepare(): Promise<void> {
    await query(
      this.#primary,
      'CREATE TABLE beat AS SELECT now() AS at; GRANT ALL ON beat TO queue',
    );
  }

  async beat(client: pg.Client): Promise<void> {
    await client.query('UPDATE beat SET at = now()');
    await delay(500);
  }

  /** The sleep keeps several server connections in use, so that both standbys answer. */
  async read(client: pg.Client): Promise<void> {
    const { rows } = await client.query(
      'SELECT extract(epoch FROM now() - at)::float AS age, host(inet_server_addr()) AS server, pg_sleep(0.3) FROM beat',
    );
    this.oldestSeconds = Math.max(this.oldestSeconds, rows[0].age);
    this.servers.add(rows[0].server);
  }
}
