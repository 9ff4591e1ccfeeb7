/** Sets the size of this machine's login queue, and makes the pools take turns while it is full. */
import { clock } from '../../base/clock.ts';
import type { PoolerConsole, PoolerSettings } from '../../postgres/sql/pooler-console.ts';
import { limitLoginQueue } from '../haproxy/login-queue.ts';
import type { Layout } from '../layout.ts';
import type { QueueSize } from './queue-size.ts';

/**
 * A connection is closed as soon as it is idle, or at the end of a transaction once it is a second old. Its pool then
 * joins the end of the queue. A reload undoes these settings, and tenure-machine sends one when it starts.
 */
const TAKING_TURNS: PoolerSettings = { server_lifetime: '1', server_idle_timeout: '0.1' };
/** The turns go on for this long after the queue was last full. */
const LINGER_MS = 2000;

export class LoginQueue {
  readonly #layout: Layout;
  readonly #admin: PoolerConsole;
  /** Null: the pools do not take turns. */
  #turns: { readonly usual: PoolerSettings; readonly until: number } | null = null;

  constructor(layout: Layout, admin: PoolerConsole) {
    this.#layout = layout;
    this.#admin = admin;
  }

  /** Both parts are repeated in each step, because a restart or a reload undoes them. Null: the pools do not use the queue. */
  async apply(size: QueueSize | null): Promise<void> {
    if (size !== null) await limitLoginQueue(this.#layout, size.connections);
    if (size?.isFull) {
      const usual = this.#turns?.usual ?? (await this.#admin.config(Object.keys(TAKING_TURNS)));
      this.#turns = { usual, until: clock.now() + LINGER_MS };
      await this.#admin.set(TAKING_TURNS);
    } else if (this.#turns !== null && clock.now() >= this.#turns.until) {
      await this.#admin.set(this.#turns.usual);
      this.#turns = null;
    }
  }
}
