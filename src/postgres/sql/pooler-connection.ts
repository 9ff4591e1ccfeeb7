/** A connection to a pooler or along its route. It sends no startup options, which PgBouncer rejects. */
import pLimit from 'p-limit';
import type { Client, ClientConfig } from 'pg';
import { type Clock, within } from '../../base/clock.ts';
import { type Destination, Dial, newClient, type Row, sqlState } from './session.ts';

export class PoolerConnection {
  readonly #clock: Clock;
  readonly #destination: () => Promise<Destination>;
  #current: { readonly dial: Dial; readonly client: Promise<Client> } | null = null;
  readonly #inTurn = pLimit(1);
  #ready: Client | null = null;
  #closed = false;

  constructor(clock: Clock, destination: () => Promise<Destination>) {
    this.#clock = clock;
    this.#destination = destination;
  }

  /** Queries run one at a time. The timeout includes a login, where one is needed. */
  query(sql: string, timeoutMs: number, onSend?: () => void): Promise<Row[]> {
    return this.#inTurn(() => this.#run(sql, timeoutMs, onSend));
  }

  close(): void {
    this.#closed = true;
    this.#disconnect();
  }

  async #run(sql: string, timeoutMs: number, onSend?: () => void): Promise<Row[]> {
    if (this.#closed) throw new Error('the connection is closed');
    const answer = this.#connect().then((client) => {
      const result = client.query<Row>(sql);
      onSend?.();
      return result;
    });
    try {
      return (await within(this.#clock, timeoutMs, sql, answer)).rows;
    } catch (error) {
      if (this.#ready === null || sqlState(error) === null) this.#disconnect();
      throw error;
    }
  }

  #connect(): Promise<Client> {
    if (this.#current !== null) return this.#current.client;
    const dial = new Dial(clientWithoutOptions);
    const client = this.#destination().then(async (destination) => {
      if (this.#current?.dial !== dial) throw new Error('the connection is closed');
      this.#ready = await dial.connect(destination);
      return this.#ready;
    });
    this.#current = { dial, client };
    return client;
  }

  #disconnect(): void {
    // Sends Terminate, but does not wait for a peer that may be frozen.
    this.#ready?.end().catch(() => undefined);
    this.#current?.dial.abandon();
    this.#ready = null;
    this.#current = null;
  }
}

function clientWithoutOptions(config: ClientConfig): Client {
  const client = newClient(config, 0, () => undefined);
  // pg replaces empty options with PGOPTIONS, so they can be removed only afterwards.
  Object.assign(Reflect.get(client, 'connectionParameters') as object, { options: undefined });
  return client;
}
