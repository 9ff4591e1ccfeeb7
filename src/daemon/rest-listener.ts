/** The REST API's socket, which a reload can move to another address or switch between HTTP and HTTPS. */
import { type ApiOptions, type ApiServer, startApi } from '../api/http/server.ts';
import type { ApiTls } from '../api/http/tls.ts';

type Binding = Required<Pick<ApiOptions, 'host' | 'port' | 'tls'>>;
export type ListenerOptions = ApiOptions & Binding;

export class RestListener {
  #options: ListenerOptions;
  /** Null during a move, and after one that could open neither address. */
  #server: ApiServer | null = null;
  #closed = false;

  constructor(options: ListenerOptions) {
    this.#options = options;
  }

  /** @throws ApiListenError */
  async open(options = this.#options): Promise<void> {
    this.#server = await startApi(options);
    this.#options = options;
    if (this.#closed) await this.#server.close();
  }

  /**
   * @returns whether the socket was replaced
   * @throws ApiListenError the new address cannot be opened; the previous one is opened again
   */
  async move(to: Binding): Promise<boolean> {
    const { host, port, tls } = this.#options;
    const server = this.#server;
    const sameProtocols =
      (to.tls === null) === (tls === null) && to.tls?.plainChecks === tls?.plainChecks;
    const same = to.host === host && to.port === port && sameProtocols;
    if (this.#closed || (same && server !== null)) return false;
    this.#server = null;
    // Close the old socket first, because the two addresses may overlap.
    await server?.close();
    try {
      await this.open({ ...this.#options, ...to });
      return true;
    } catch (error) {
      await this.open();
      throw error;
    }
  }

  /** Replaces the certificates of an HTTPS socket. */
  renew(tls: ApiTls): void {
    this.#server?.renew(tls);
    this.#options = { ...this.#options, tls };
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#server?.close();
  }
}
