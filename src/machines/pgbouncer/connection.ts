/** Logs in with PgBouncer's own role. */

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { clock } from '../../base/clock.ts';
import type { Address } from '../../config/schema/address.ts';
import { clientConfig } from '../../postgres/sql/connect.ts';
import { PoolerConnection } from '../../postgres/sql/pooler-connection.ts';
import { CONSOLE, PoolerConsole } from '../../postgres/sql/pooler-console.ts';
import { LOOKUP_DATABASE } from '../../protocol/poolers.ts';
import { type Layout, localAddress } from '../layout.ts';
import { type Machine, readPasswords, serverTrust } from '../settings.ts';
import { readSite } from '../sites/trust.ts';
import { PGBOUNCER_ROLE } from './config.ts';
import { parseUsers } from './users.ts';

export const QUERY_MS = 5000;

/** After a change of the password, auth_file is current even if passwords.yml is not. */
export async function pgbouncerPassword(layout: Layout): Promise<string> {
  const users = parseUsers(await readFile(layout.pgbouncerUsers, 'utf8'));
  return users.get(PGBOUNCER_ROLE) ?? (await readPasswords(layout)).pgbouncer;
}

export function pgbouncerConnection(
  machine: Machine,
  server: Address | (() => Promise<Address>),
  database: string,
): PoolerConnection {
  return new PoolerConnection(clock, async () => {
    const target = typeof server === 'function' ? await server() : server;
    const user = {
      username: PGBOUNCER_ROLE,
      password: await pgbouncerPassword(machine.layout),
      ...serverTrust(machine, target.port),
    };
    return clientConfig(target, user, database);
  });
}

/** @param host of another machine, for its PgBouncer */
export function pgbouncerConsole(
  machine: Machine,
  host = machine.address,
  timeoutMs = QUERY_MS,
): PoolerConsole {
  const server = { host, port: machine.ports.pgbouncer };
  return new PoolerConsole(pgbouncerConnection(machine, server, CONSOLE), timeoutMs);
}

/** To the primary, through this machine's HAProxy. A standby site has none, and its own server has the same catalogs. */
export function lookupConnection(machine: Machine): PoolerConnection {
  const { address, layout, ports } = machine;
  const server = async (): Promise<Address> =>
    (await readSite(layout))?.leads === false
      ? { host: address, port: ports.postgres }
      : { host: localAddress(address), port: ports.primary };
  return pgbouncerConnection(machine, server, LOOKUP_DATABASE);
}

/** Whether PgBouncer should be running. */
export const isPgBouncerOn = ({ pgbouncer, pgbouncerOff, portsClosed }: Layout): boolean =>
  existsSync(pgbouncer) && !existsSync(pgbouncerOff) && !existsSync(portsClosed);
