/**
 * The rows of a fault run. A writer through HAProxy measures what a client sees. One on a node writes whenever that
 * node accepts it, and so finds a second primary.
 */
import type pg from 'pg';
import { Writer } from '../../test/support/lab/index.ts';
import type { Acknowledgement } from './history.ts';
import { loopOptions, type Target, watchingWarnings } from './target.ts';

export const TABLE = 'chaos';
export const CREATE_TABLE = `CREATE TABLE IF NOT EXISTS ${TABLE} (writer text NOT NULL, id bigint NOT NULL, PRIMARY KEY (writer, id))`;

export const keyOf = ({ writer, id }: Pick<Acknowledgement, 'writer' | 'id'>): string =>
  `${writer} ${id}`;

const INSERT = `INSERT INTO ${TABLE} (writer, id) VALUES ($1, $2) RETURNING
  host(inet_server_addr()) || ':' || inet_server_port() AS server,
  substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) AS timeline,
  (pg_current_wal_insert_lsn() - '0/0')::float8 AS lsn,
  extract(epoch FROM clock_timestamp())::float8 * 1000 AS wall`;

interface Row {
  readonly server: string;
  /** Hexadecimal. */
  readonly timeline: string;
  readonly lsn: number;
  readonly wall: number;
}

export type RowWriter = Writer<pg.Client, Omit<Acknowledgement, 'id' | 'at'>>;

export function writeRows(
  target: Target,
  nodeOf: (server: string) => string,
  record: (write: Acknowledgement) => void,
  failed: (error: unknown) => void = () => {},
): RowWriter {
  return new Writer({
    ...loopOptions(target),
    record,
    insert: (client, id) =>
      watchingWarnings(client, async (wasWarned) => {
        const values = [target.name, id];
        const statement = { ...(!target.pooled && { name: 'chaos' }), text: INSERT, values };
        const [row] = (await client.query<Row>(statement)).rows;
        if (row === undefined) throw new Error('an insert without a row');
        if (wasWarned()) return null;
        return {
          writer: target.name,
          node: nodeOf(row.server),
          timeline: Number.parseInt(row.timeline, 16),
          lsn: row.lsn,
          executedAt: performance.now() - (Date.now() - row.wall),
        };
      }).catch((error: unknown) => {
        failed(error);
        throw error;
      }),
  });
}
