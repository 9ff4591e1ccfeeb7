import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { onTestFinished } from 'vitest';
import { type Cluster, type ClusterOptions, createCluster } from '../../src/client/index.ts';
import { waitFor } from '../support/lab/index.ts';

export const at = ({ port }: { port: number }): string => `127.0.0.1:${port}`;

/** A client that is closed when the test ends. */
export function open(options: ClusterOptions): Cluster {
  const db = createCluster({
    user: 'postgres',
    database: 'postgres',
    checkIntervalMillis: 100,
    checkTimeoutMillis: 10_000,
    ...options,
  });
  onTestFinished(() => db.close({ timeoutMillis: 0 }));
  return db;
}

export function failure(work: Promise<unknown>): Promise<unknown> {
  return work.then(
    () => 'no error',
    (error: unknown) => error,
  );
}

export async function until(what: string, holds: () => unknown): Promise<void> {
  await waitFor(what, 60_000, async () => Boolean(await holds()));
}

export async function readPort(db: Cluster, options = {}): Promise<number> {
  return (await db.read('SELECT inet_server_port() AS port', options)).rows[0]?.port;
}

export async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

export interface Link {
  port: number;
  /** The port that new connections go to. */
  target: number;
  /** Drops all data without closing a socket. */
  silent: boolean;
  /** Changes the server's data. Undefined closes the connection instead. */
  rewrite(data: string): string | undefined;
}

/** A TCP proxy in front of a server. */
export async function linkTo({ port: target }: { port: number }): Promise<Link> {
  const link: Link = { port: 0, target, silent: false, rewrite: (data) => data };
  const forward = (from: Socket, to: Socket, rewrite: Link['rewrite']): void => {
    from
      .setNoDelay()
      .on('error', () => {})
      .on('close', () => to.end());
    from.on('data', (data) => {
      const text = rewrite(data.toString('latin1'));
      if (text === undefined) to.destroy();
      else if (!link.silent) to.write(text, 'latin1');
    });
  };
  link.port = await listen(
    createServer((client) => {
      const server = connect(link.target, '127.0.0.1');
      forward(client, server, (data) => data);
      forward(server, client, (data) => link.rewrite(data));
    }),
  );
  return link;
}

/** Closes the next connection on which the server sends `text`, before the client receives it. */
export function loseAnswer(link: Link, text: string): void {
  link.rewrite = (data) => {
    if (!data.includes(text)) return data;
    link.rewrite = (later) => later;
    return undefined;
  };
}
