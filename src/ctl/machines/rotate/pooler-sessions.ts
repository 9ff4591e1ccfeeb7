/**
 * Ends the sessions of Tenure's roles in a PgBouncer. A client that has logged in with the old password would otherwise
 * stay connected to PgBouncer, and could work again as soon as anyone has logged in with the new one.
 */
import { localAddress } from '../../../machines/layout.ts';
import { pgbouncerConnection } from '../../../machines/pgbouncer/connection.ts';
import { rolePasswords } from '../../../machines/postgres/role-passwords.ts';
import { identifier } from '../../../machines/postgres/sql.ts';
import type { Machine } from '../../../machines/settings.ts';
import type { Row } from '../../../postgres/sql/session.ts';

const QUERY_MS = 10_000;
const CONSOLE = 'pgbouncer';

/**
 * @param machines the addresses from which Tenure's own programs connect
 * @returns the sessions that remain, each as "ROLE from ADDRESS"
 */
export async function endPoolerSessions(
  machine: Machine,
  host: string,
  machines: readonly string[],
): Promise<string[]> {
  const { ports, cluster, address } = machine;
  const roles = await rolePasswords(machine);
  // Machines on loopback addresses all connect from 127.0.0.1.
  const own = localAddress(address) === address ? [...machines, '127.0.0.1'] : machines;
  const mustEnd = ({ user, addr }: Row): boolean =>
    roles.has(user ?? '') && (user === cluster.roles.superuser || !own.includes(addr ?? ''));
  const admin = pgbouncerConnection(machine, { host, port: ports.pgbouncer }, CONSOLE);
  const ask = (command: string): Promise<Row[]> => admin.query(command, QUERY_MS);
  try {
    const clients = await ask('SHOW CLIENTS');
    const remaining: Row[] = [];
    for (const [name, ending] of Map.groupBy(clients.filter(mustEnd), (one) => one.database)) {
      const isShared = clients.some((one) => one.database === name && !mustEnd(one));
      // Before version 1.24, clients have no id, and only all clients of a database can be ended.
      if (ending.every(({ id }) => id != null))
        for (const { id } of ending)
          await ask(`KILL_CLIENT ${Number(id)}`).catch((error: unknown) => {
            if (!/client not found/.test(String(error))) throw error;
          });
      else if (isShared || name === CONSOLE) remaining.push(...ending);
      else {
        const database = identifier(name ?? '');
        try {
          await ask(`KILL ${database}`);
        } finally {
          // KILL also pauses the database.
          await ask(`RESUME ${database}`);
        }
      }
    }
    return [...new Set(remaining.map(({ user, addr }) => `${user} from ${addr}`))];
  } finally {
    admin.close();
  }
}
