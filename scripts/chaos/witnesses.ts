/** Connections that are opened before a fault, and tell afterwards what it did. */
import type pg from 'pg';
import { messageOf } from '../../src/base/errors.ts';
import { type Cluster, connect, type Node, waitFor } from '../../test/support/lab/index.ts';
import { disconnect } from '../../test/support/lab/postgres.ts';
import type { History } from './history.ts';
import { keyOf, TABLE } from './rows.ts';
import type { Scene } from './scene.ts';
import type { Expectation, Received } from './verdict.ts';

export class Witnesses {
  readonly #standbys = new Map<string, pg.Client>();
  readonly #sessions = new Map<string, pg.Client>();

  /** Opens only those that the expectations need. */
  static async open(
    cluster: Cluster,
    primary: Node,
    expects: readonly Expectation[],
  ): Promise<Witnesses> {
    const witnesses = new Witnesses();
    if (expects.includes('no loss of received rows'))
      for (const node of cluster.others(primary.name))
        witnesses.#standbys.set(node.name, await node.connect());
    if (expects.includes('same sessions')) {
      const { ports } = cluster.haproxy;
      witnesses.#sessions.set(`on ${primary.name}`, await primary.connect());
      witnesses.#sessions.set('through HAProxy', await connect({ port: ports.primary }));
    }
    for (const client of witnesses.#sessions.values()) await client.query('SELECT');
    return witnesses;
  }

  /** Each standby is read after it has replayed what it has received, so that rows it never showed count too. */
  async received(): Promise<Received> {
    const rows: string[][] = [];
    const unknown: string[] = [];
    await Promise.all(
      [...this.#standbys].map(([name, client]) =>
        replayedRows(client).then(
          (found) => rows.push(found),
          (error: unknown) => unknown.push(`${name}: ${messageOf(error)}`),
        ),
      ),
    );
    return { rows: new Set(rows.flat()), unknown };
  }

  /** @returns the sessions with the primary that had ended before */
  async close(): Promise<readonly string[]> {
    const ended: string[] = [];
    for (const [name, client] of this.#sessions)
      await client.query('SELECT').catch((error) => ended.push(`${name} (${messageOf(error)})`));
    for (const client of [...this.#standbys.values(), ...this.#sessions.values()])
      disconnect(client);
    return ended;
  }
}

async function replayedRows(client: pg.Client): Promise<string[]> {
  const received = await client.query<{ lsn: string | null }>(
    'SELECT pg_last_wal_receive_lsn()::text AS lsn',
  );
  const lsn = received.rows[0]?.lsn;
  if (!lsn) throw new Error('has no receive position');
  await waitFor(`replay of ${lsn}`, 5000, async () => {
    const replayed = await client.query('SELECT WHERE pg_last_wal_replay_lsn() >= $1', [lsn]);
    return replayed.rowCount === 1;
  });
  return (await client.query(`SELECT writer, id FROM ${TABLE}`)).rows.map(keyOf);
}

/** Waits until all nodes hold the same rows, up to each writer's last one in the history. @returns a violation if they never do */
export function differingContents(
  { cluster, deadlineMs }: Scene,
  { acknowledged }: History,
): Promise<string[]> {
  const last = JSON.stringify(Object.fromEntries(acknowledged.map((one) => [one.writer, one.id])));
  const sql = `SELECT count(*) || ' rows, digest ' || md5(string_agg(t::text, ',' ORDER BY writer, id)) AS content
    FROM ${TABLE} t WHERE id <= ($1::jsonb ->> writer)::bigint`;
  return waitFor<string[]>('equal contents on all nodes', deadlineMs, async (seen) => {
    const contents = await Promise.all(
      cluster.nodes.map(async (node) => (await node.query(sql, [last]))[0]?.content),
    );
    seen(cluster.nodes.map(({ name }, index) => `${name}: ${contents[index]}`).join('; '));
    return new Set(contents).size === 1 && [];
  }).catch((error: unknown) => [messageOf(error)]);
}
