/**
 * An application with a server at each site. Each server writes to its own site whenever a PostgreSQL there accepts
 * writes, so the acknowledged rows show both what was lost and when two sites were writable.
 */
import type pg from 'pg';
import { expect } from 'vitest';
import { connect, guarantee, Writer } from '../../../support/lab/index.ts';
import { disconnect } from '../../../support/lab/postgres.ts';
import { psql } from '../cluster-checks.ts';
import type { Machine } from '../machines.ts';

export type SiteName = 'shop' | 'west';

export interface Order {
  readonly site: SiteName;
  readonly id: number;
  /** When it was acknowledged, in milliseconds of performance.now(). */
  readonly at: number;
}

export const PASSWORD = 'for-the-shop';
const SCHEMA = `CREATE ROLE shop LOGIN PASSWORD '${PASSWORD}';
  CREATE DATABASE shop OWNER shop;
  \\connect shop
  CREATE TABLE orders (site text, id int, PRIMARY KEY (site, id));
  ALTER TABLE orders OWNER TO shop;`;
const REPLAY = { timeout: 120_000, interval: 500 };

const keyOf = ({ site, id }: Order): string => `${site}|${id}`;

/**
 * Tries one machine after the other, as libpq does with `target_session_attrs=read-write`.
 * @param isTester it opts in to writing in a drill
 */
async function connectToPrimary(
  machines: readonly Machine[],
  ca: string,
  isTester: boolean,
): Promise<pg.Client> {
  const login = { port: 5432, user: 'shop', database: 'shop', password: PASSWORD };
  const ssl = { ca, checkServerIdentity: () => undefined };
  const refusals: string[] = [];
  for (const { name, address } of machines) {
    const client = await connect({ ...login, ssl, host: address, connectMs: 2000 }).catch(String);
    if (typeof client === 'string') {
      refusals.push(`${name}: ${client}`);
      continue;
    }
    if (isTester) await client.query('SET default_transaction_read_only = off').catch(() => null);
    const answer = await client.query('SHOW transaction_read_only').catch(() => null);
    if (answer?.rows[0].transaction_read_only === 'off') return client;
    disconnect(client);
    refusals.push(`${name} accepts no writes`);
  }
  throw new Error(refusals.join('; '));
}

export class Orders {
  /** From its next connection on, the server at west writes in a drill too. */
  isRehearsing = false;
  readonly #writers = new Map<SiteName, Writer<pg.Client, { readonly site: SiteName }>>();
  readonly #givenUp = new Set<string>();

  static async createTable(primary: Machine): Promise<void> {
    await psql(primary, SCHEMA);
  }

  /** Starts writing. @param ca the certificates of both sites' CAs */
  constructor(sites: Readonly<Record<SiteName, readonly Machine[]>>, ca: string) {
    for (const site of ['shop', 'west'] as const) {
      const writer = new Writer<pg.Client, { readonly site: SiteName }>({
        everyMs: 100,
        retryMs: 500,
        open: () => connectToPrimary(sites[site], ca, site === 'west' && this.isRehearsing),
        close: disconnect,
        insert: async (client, id) => {
          await client.query('INSERT INTO orders VALUES ($1, $2)', [site, id]);
          return { site };
        },
      });
      this.#writers.set(site, writer);
    }
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#writers.values()].map((writer) => writer.stop()));
  }

  /** Waits until the site has acknowledged some more rows. */
  async areWrittenAt(site: SiteName, deadlineMs?: number): Promise<void> {
    await this.#writers.get(site)?.acknowledges(10, deadlineMs);
  }

  /** The acknowledged rows that have not been given up, oldest first. */
  since(time = 0): Order[] {
    return [...this.#writers.values()]
      .flatMap((writer) => writer.within(time))
      .filter((order) => !this.#givenUp.has(keyOf(order)))
      .sort((a, b) => a.at - b.at);
  }

  writtenAt(site: SiteName, time: number): Order[] {
    return this.since(time).filter((order) => order.site === site);
  }

  /** The sites must have acknowledged rows in this order since then, and never both at once. */
  async expectTurns(time: number, ...sites: SiteName[]): Promise<void> {
    const all = this.since(time).map(({ site }) => site);
    const turns = all.filter((site, index) => site !== all[index - 1]);
    await guarantee('two writers', () => expect(turns).toEqual(sites));
  }

  /** Those of `orders` that a table on this machine lacks. */
  async lackedBy(
    machine: Machine,
    orders: readonly Order[] = this.since(),
    table = 'orders',
  ): Promise<Order[]> {
    const rows = await psql(machine, `\\connect shop\nSELECT site, id FROM ${table}`);
    const present = new Set(rows.split('\n'));
    return orders.filter((order) => !present.has(keyOf(order)));
  }

  /** Every row so far must reach these machines. */
  async expectAllOn(machines: readonly Machine[]): Promise<void> {
    const orders = this.since();
    for (const machine of machines)
      await guarantee('lost commit', () =>
        expect.poll(() => this.lackedBy(machine, orders), REPLAY).toEqual([]),
      );
  }

  /**
   * A promoted site must have every row that was acknowledged until the time that `promote-cluster` has printed.
   * @returns the later rows that it lacks
   */
  async expectAnnouncedLoss(printed: string, promoted: Machine): Promise<Order[]> {
    const until = Date.parse(/acknowledged until (\S+),/.exec(printed)?.[1] ?? '');
    expect(until, printed).not.toBeNaN();
    const lost = await this.lackedBy(promoted);
    await guarantee('lost commit', () =>
      expect(lost.filter(({ at }) => performance.timeOrigin + at < until)).toEqual([]),
    );
    return lost;
  }

  /** The operator has accepted the loss of these rows, so they must be gone from the machines. */
  async giveUp(orders: readonly Order[], machines: readonly Machine[]): Promise<void> {
    expect(orders).not.toEqual([]);
    for (const order of orders) this.#givenUp.add(keyOf(order));
    for (const machine of machines) expect(await this.lackedBy(machine, orders)).toEqual(orders);
  }
}
