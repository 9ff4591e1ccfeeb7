/**
 * Serves one request per event loop iteration. Node.js would otherwise answer all pending requests first, and a few
 * hundred callers of `/metrics` could delay a lease renewal, which needs several iterations.
 */
import type { Socket } from 'node:net';
import { networkOf } from './limits.ts';

/** The connection limit bounds the queue, because each connection has one request at a time (`isCutOff`). */
export class RequestQueue {
  /** One queue per {@link networkOf}, served in turn, so that a flood from one client does not delay the members. */
  readonly #waiting = new Map<string, Set<() => void>>();
  #taken = false;

  /** Calls `serve` now if this iteration is free, and otherwise later, unless `socket` closes first. */
  take(socket: Socket, serve: () => void): void {
    if (!this.#taken) this.#give(serve);
    else if (!socket.destroyed) this.#wait(socket, serve);
  }

  /** For a request that has awaited a shared result: all such requests resume in the same iteration. */
  turn(socket: Socket): Promise<void> {
    return new Promise((resolve) => this.take(socket, resolve));
  }

  #wait(socket: Socket, serve: () => void): void {
    const network = networkOf(socket.remoteAddress ?? '');
    const queue = this.#waiting.get(network) ?? new Set();
    const leave = (): void => {
      socket.off('close', leave);
      queue.delete(begin);
      if (queue.size === 0) this.#waiting.delete(network);
    };
    const begin = (): void => {
      leave();
      serve();
    };
    socket.on('close', leave);
    this.#waiting.set(network, queue.add(begin));
  }

  #give(serve: () => void): void {
    this.#taken = true;
    setImmediate(() => this.#next());
    serve();
  }

  #next(): void {
    this.#taken = false;
    const [first] = this.#waiting;
    if (first === undefined) return;
    const [network, queue] = first;
    // Moves this network to the end of the order.
    this.#waiting.delete(network);
    this.#waiting.set(network, queue);
    const [begin] = queue;
    if (begin !== undefined) this.#give(begin);
  }
}
