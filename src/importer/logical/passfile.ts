/**
 * Gives the import's subscription the source's password in a file on the leader. In the connection string, it would be
 * written to pg_subscription, and so to the WAL, the standbys and the backups. PostgreSQL leaves the folder of its
 * temporary files out of every backup and clone, and empties it at a restart, which ends the import anyway.
 */
import { pgpassEntry } from '../../postgres/sql/conninfo.ts';
import type { Connection, Endpoint } from '../connection.ts';

const FOLDER = 'base/pgsql_tmp';

/** Relative to the data directory, in which the apply worker runs. @param name of the import; letters, digits and `_` */
const passfileOf = (name: string): string => `${FOLDER}/pgsql_tmp.${name}.pgpass`;

/** @returns the connection parameters that replace the password */
export async function storePassword(
  leader: Connection,
  name: string,
  { port, user }: Endpoint,
): Promise<Record<string, string>> {
  if (user.password === undefined) return {};
  // COPY would escape the entry's backslashes.
  const entry = Buffer.from(pgpassEntry('*', port, user)).toString('base64');
  const passfile = passfileOf(name);
  await leader.query(
    `COPY (SELECT '${entry}') TO PROGRAM 'umask 077 && mkdir -p ${FOLDER} && base64 -d > ${passfile}'`,
  );
  return { passfile };
}

export async function removePassword(leader: Connection, name: string): Promise<void> {
  await leader.query(`COPY (SELECT WHERE false) TO PROGRAM 'rm -f ${passfileOf(name)}'`);
}
