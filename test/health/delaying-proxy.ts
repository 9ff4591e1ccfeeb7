/** A TCP proxy on loopback that delays the server's answers. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export interface DelayingProxy {
  /** host:port */
  readonly address: string;
  delayMs: number;
  close(): void;
}

/** @param target host:port */
export async function startDelayingProxy(target: string): Promise<DelayingProxy> {
  const { hostname, port } = new URL(`tcp://${target}`);
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const upstream = connect(Number(port), hostname);
    let previous: Promise<unknown> = Promise.resolve();
    client.pipe(upstream);
    upstream.on('data', (data) => {
      const due = new Promise((resolve) => setTimeout(resolve, proxy.delayMs));
      previous = Promise.all([previous, due]).then(() => client.write(data));
    });
    for (const socket of [client, upstream]) {
      sockets.add(socket);
      socket.on('error', () => undefined);
      socket.on('close', () => sockets.delete(socket));
    }
    client.on('close', () => upstream.destroy());
    upstream.on('close', () => void previous.then(() => client.end()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const proxy: DelayingProxy = {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    delayMs: 0,
    close: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
  return proxy;
}
