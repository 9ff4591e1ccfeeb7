/** A client that never gives up: it repeats one piece of work on one address, and reconnects after an error. */
import type pg from 'pg';
import { connect, pause } from '../../test/support/lab/index.ts';

const CONNECT_MS = 500;
const RETRY_MS = 20;
/** A standby says no at once: it is asked again, on the same connection, after this time. */
const REFUSED_MS = 50;
/** A write or a serializable transaction on a standby, a serialization failure, and a cancelled statement. */
const REFUSALS: readonly unknown[] = ['25006', '0A000', '40001', '57014'];

export interface Target {
  readonly name: string;
  readonly host: string;
  readonly port: number;
  /** Time between the starts of two transactions, ms. */
  readonly everyMs: number;
  /** A statement without an answer after this time is abandoned; what became of it is unknown. */
  readonly statementMs: number;
  /** Logs in, if the lab's account does not apply. */
  readonly open?: () => Promise<pg.Client>;
  /** The pause after any failure, ms. */
  readonly retryMs?: number;
}

/** @param wasWarned whether the server has said during this work that its commit is not on a standby */
export type Work = (client: pg.Client, wasWarned: () => boolean) => Promise<void>;

export class ClientLoop {
  readonly #target: Target;
  readonly #loop: Promise<void>;
  #running = true;
  #client: pg.Client | undefined;
  #warned = false;

  constructor(target: Target, work: Work) {
    this.#target = target;
    this.#loop = this.#repeat(work);
  }

  /** A statement under way is waited for, at most its deadline. */
  async stop(): Promise<void> {
    this.#running = false;
    await this.#loop;
  }

  async #repeat(work: Work): Promise<void> {
    while (this.#running) {
      const begun = performance.now();
      const waitMs = await this.#once(work).then(
        () => this.#target.everyMs - (performance.now() - begun),
        (error: unknown) => Math.max(this.#failed(error), this.#target.retryMs ?? 0),
      );
      if (waitMs > 0) await pause(waitMs);
    }
    this.#drop();
  }

  async #once(work: Work): Promise<void> {
    this.#client ??= await this.#connected();
    this.#warned = false;
    await work(this.#client, () => this.#warned);
  }

  #failed(error: unknown): number {
    if (REFUSALS.includes((error as { code?: unknown }).code)) return REFUSED_MS;
    this.#drop();
    return RETRY_MS;
  }

  async #connected(): Promise<pg.Client> {
    const { host, port, statementMs, open } = this.#target;
    const deadlines = { connectMs: CONNECT_MS, statementMs };
    const client = await (open?.() ??
      connect({ host, port, ...deadlines, applicationName: 'chaos' }));
    client.on('notice', ({ code }) => {
      if (code === '01000') this.#warned = true;
    });
    return client;
  }

  #drop(): void {
    void this.#client?.end().catch(() => {});
    this.#client = undefined;
  }
}
