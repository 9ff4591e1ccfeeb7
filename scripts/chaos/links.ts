/**
 * Between each node and each member of etcd where there are no networks to cut: a TCP proxy that can hold
 * back what goes through it, in either direction. Silently, as a network does: connections stay as they are.
 * Unlike a cut network it accepts new connections, so it must not stand between nodes, which would take a cut for a slow machine.
 */
import {
  type AddressInfo,
  createConnection,
  createServer,
  type Server,
  type Socket,
} from 'node:net';
import type { Lab } from '../../test/support/lab/index.ts';

/** What a fault does to links; all others of {@link Network} need a kernel's help. */
export interface Cuttable {
  /** What `from` sends does not arrive at `to`. */
  cut(from: string, to: string): Promise<void>;
  separate(one: string, other: string): Promise<void>;
  mend(): Promise<void>;
}

interface Ends {
  readonly name: string;
  readonly host: string;
  readonly port: number;
}

/** One direction of one connection. */
interface Flow {
  readonly from: string;
  readonly to: string;
  readonly source: Socket;
}

export class Links implements Cuttable {
  readonly #lab: Pick<Lab, 'onClose'>;
  readonly #flows = new Set<Flow>();
  readonly #cuts = new Set<string>();

  constructor(lab: Pick<Lab, 'onClose'>) {
    this.#lab = lab;
  }

  /** A proxy to each of `targets` for the node alone; `host:port` of all of them, in one text. */
  async reach(node: string, targets: readonly Ends[]): Promise<string> {
    const ports = await Promise.all(targets.map((target) => this.#proxy(node, target)));
    return ports.map((port) => `127.0.0.1:${port}`).join(',');
  }

  async cut(from: string, to: string): Promise<void> {
    this.#cuts.add(`${from} ${to}`);
    this.#apply();
  }

  async separate(one: string, other: string): Promise<void> {
    await this.cut(one, other);
    await this.cut(other, one);
  }

  async mend(): Promise<void> {
    this.#cuts.clear();
    this.#apply();
  }

  #apply(): void {
    for (const flow of this.#flows) this.#hold(flow);
  }

  #hold({ from, to, source }: Flow): void {
    if (this.#cuts.has(`${from} ${to}`)) source.pause();
    else source.resume();
  }

  async #proxy(node: string, target: Ends): Promise<number> {
    const server = createServer((client) => this.#join(node, client, target));
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(0, '127.0.0.1', resolve);
    });
    this.#lab.onClose(() => this.#end(server));
    return (server.address() as AddressInfo).port;
  }

  #join(node: string, client: Socket, { name, host, port }: Ends): void {
    const server = createConnection({ host, port });
    this.#flow({ from: node, to: name, source: client }, server);
    this.#flow({ from: name, to: node, source: server }, client);
  }

  #flow(flow: Flow, target: Socket): void {
    const { source } = flow;
    this.#flows.add(flow);
    source.on('data', (bytes) => target.write(bytes));
    source.on('end', () => target.end());
    // The other end hears of it by its own connection.
    source.on('error', () => target.destroy());
    source.on('close', () => {
      this.#flows.delete(flow);
      target.destroy();
    });
    this.#hold(flow);
  }

  async #end(server: Server): Promise<void> {
    for (const { source } of this.#flows) source.destroy();
    await new Promise((resolve) => server.close(resolve));
  }
}
