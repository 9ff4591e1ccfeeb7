/** The applications: they write to each server and through the proxies, and verify the certificates. */
import pg from 'pg';
import type { Machine } from '../../../test/e2e/containers/machines.ts';
import type { Acknowledgement } from '../history.ts';
import { Lists } from '../lists.ts';
import { type RowWriter, TABLE, writeRows } from '../rows.ts';
import { Ledger } from './ledger.ts';

export const APP = { user: 'app', password: 'chaos', database: 'shop' } as const;
export const ROWS = `SELECT writer || ' ' || id AS key FROM ${TABLE}`;
const STATEMENT_MS = 8000;

export class Clients {
  readonly ledger = new Ledger();
  /** The applications' copy of ca.crt. */
  ca = '';
  /** The machine that has acknowledged the latest row. */
  primary = 'db1';
  readonly lists = new Lists((server) => this.#nodeOf(server));
  onWrite: ((write: Acknowledgement) => void) | undefined;
  #writers: RowWriter[] = [];
  #machines: readonly Machine[] = [];

  start(machines: readonly Machine[]): void {
    this.#machines = machines;
    this.#writers = machines.flatMap(({ name, address: host }, index) =>
      [5432, index === 0 ? 5000 : 6432].map((port) => {
        const pace = {
          everyMs: port === 5432 ? 250 : 1000,
          retryMs: 400,
          statementMs: STATEMENT_MS,
        };
        const target = {
          name: `${name}:${port}`,
          host,
          port,
          ...pace,
          open: () => this.open(host, port),
        };
        if (port === 5432) this.lists.start(target, 'read');
        this.lists.start({ ...target, everyMs: 500 }, 'append with timeout');
        return writeRows(
          target,
          (server) => this.#nodeOf(server),
          (write) => {
            this.primary = write.node;
            this.ledger.add(write);
            this.onWrite?.(write);
          },
        );
      }),
    );
  }

  async stop(): Promise<void> {
    await Promise.all([this.lists, ...this.#writers].map((clients) => clients.stop()));
  }

  #nodeOf(server: string): string {
    return this.#machines.find(({ address }) => server.startsWith(`${address}:`))?.name ?? server;
  }

  async open(host: string, port: number): Promise<pg.Client> {
    const client = new pg.Client({
      ...APP,
      host,
      port,
      ssl: { ca: this.ca, host },
      connectionTimeoutMillis: 6000,
      query_timeout: STATEMENT_MS,
    });
    client.on('error', () => {});
    await client.connect().catch((error: Error) => {
      void client.end().catch(() => {});
      throw new Error(`${host}:${port}: ${error.message}`);
    });
    return client;
  }

  /** The first column, on a new connection. */
  async query(machine: Machine, port: number, text: string): Promise<string[]> {
    return (await this.rows(machine, port, text)).map((row) => String(Object.values(row)[0]));
  }

  async rows<Row extends pg.QueryResultRow>(
    { address }: Machine,
    port: number,
    text: string,
  ): Promise<Row[]> {
    const client = await this.open(address, port);
    try {
      return (await client.query<Row>(text)).rows;
    } finally {
      await client.end();
    }
  }

  /** @throws Error a port of this machine does not lead where it should */
  async checkRoutes(machine: Machine): Promise<void> {
    for (const [port, wanted] of [
      [5000, 'off'],
      [6432, 'off'],
      [5001, 'on'],
    ] as const) {
      const [found] = await this.query(machine, port, 'SHOW transaction_read_only');
      if (found !== wanted)
        throw new Error(`${machine.name}:${port}: transaction_read_only is ${found}`);
    }
  }
}
