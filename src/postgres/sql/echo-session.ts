/** A session that only exchanges large packets with a server, to test the network between them. It has no timeouts. */
import type { Client, Connection } from 'pg';
import { type Destination, Dial, newClient } from './session.ts';

/** Each parameter adds four bytes in each direction, so that an echo fills a packet even of a jumbo frame. */
const PARAMETER_TYPES = Array.from({ length: 2250 }, () => '25');

export class EchoSession {
  #dial: Dial | null = null;
  #client: Client | null = null;

  get isOpen(): boolean {
    return this.#client !== null;
  }

  async open(destination: () => Promise<Destination>): Promise<void> {
    const dial: Dial = new Dial((config) =>
      newClient(config, 0, () => {
        if (this.#dial === dial) this.#client = null;
      }),
    );
    this.#dial = dial;
    const target = await destination();
    if (this.#dial !== dial) throw new Error('the session is closed');
    const client = await dial.connect(target);
    if (this.#dial === dial) this.#client = client;
  }

  /**
   * Prepares an empty statement with many parameters, and asks for its description, which repeats their types. Nothing is
   * executed, so this takes no lock, and appears neither under `log_statement` nor in pg_stat_statements.
   */
  echo(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#client === null) throw new Error('the session is closed');
      const request = {
        submit(connection: Connection): void {
          connection.stream.cork();
          connection.parse({ name: '', text: '', types: PARAMETER_TYPES }, true);
          connection.describe({ type: 'S', name: '' }, true);
          connection.sync();
          connection.stream.uncork();
        },
        handleReadyForQuery: () => resolve(),
        handleError: reject,
      };
      this.#client.query(request);
    });
  }

  /** Does not wait for the server. The session can be opened again. */
  close(): void {
    this.#dial?.abandon();
    this.#dial = null;
    this.#client = null;
  }
}
