/**
 * Ends the sessions of Tenure's roles in a PgBouncer. A client that has logged in with the old password would otherwise
 * stay connected to PgBouncer, and could work again as soon as anyone has logged in with the new one.
 */
import { localAddress } from '../../../machines/layout.ts';
import { pgbouncerConsole } from '../../../machines/pgbouncer/connection.ts';
import { rolePasswords } from '../../../machines/postgres/role-passwords.ts';
import type { Machine } from '../../../machines/settings.ts';
import { CONSOLE } from '../../../postgres/sql/pooler-console.ts';
import type { Row } from '../../../postgres/sql/session.ts';

const QUERY_MS = 10_000;

/**
 * @param machines the addresses from which Tenure's own programs connect
 * @returns the sessions that remain, each as "ROLE from ADDRESS"
 */
export async function endPoolerSessions(
  machine: Machine,
  host: string,
  machines: readonly string[],
): Promise<string[]> {
  const { cluster, address } = machine;
  const roles = await rolePasswords(machine);
  // Machines on loopback addresses all connect from 127.0.0.1.
  const own = localAddress(address) === address ? [...machines, '127.0.0.1'] : machines;
  const mustEnd = ({ user, addr }: Row): boolean =>
    roles.has(user ?? '') && (user === cluster.roles.superuser || !own.includes(addr ?? ''));
  using admin = pgbouncerConsole(machine, host, QUERY_MS);
  const clients = await admin.show('CLIENTS');
  const remaining: Row[] = [];
  for (const [name, ending] of Map.groupBy(clients.filter(mustEnd), (one) => one.database)) {
    const isShared = clients.some((one) => one.database === name && !mustEnd(one));
    // Before version 1.24, clients have no id, and only all clients of a database can be ended.
    if (ending.every(({ id }) => id != null))
      for (const { id } of ending) await admin.disconnect(Number(id));
    else if (isShared || name === CONSOLE) remaining.push(...ending);
    else await admin.disconnectAll(name ?? '');
  }
  return [...new Set(remaining.map(({ user, addr }) => `${user} from ${addr}`))];
}
