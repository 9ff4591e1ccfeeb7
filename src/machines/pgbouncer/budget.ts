/** How many connections the pools of all machines may have together. Pure. */

/** The daemon's sessions on its own server. */
const DAEMON_CONNECTIONS = 5;
/** The connections of one machine for its password lookups, its reading of the catalog, its checks, and the probe of its route. */
const MACHINE_CONNECTIONS = 5;
/** By default, this part of max_connections is left to the clients that connect without PgBouncer. */
const DIRECT_PART = 1 / 5;
/** This many connections stay free even when the direct clients use more than their part. */
const LAST_CONNECTIONS = 4;

export interface Server {
  readonly maxConnections: number;
  /** The connections that PostgreSQL reserves for superusers and other privileged roles. */
  readonly reserved: number;
  /** The open sessions that do not belong to the pools. */
  readonly outside: number;
}

export function budgetOf(
  { maxConnections, reserved, outside }: Server,
  machines: number,
  direct = Math.ceil(maxConnections * DIRECT_PART),
): number {
  const planned = direct + DAEMON_CONNECTIONS + machines * MACHINE_CONNECTIONS;
  return Math.max(0, maxConnections - reserved - Math.max(planned, outside + LAST_CONNECTIONS));
}

/** What the login queues admit for a moment: the budget, and half of what the direct clients do not use of their part. */
export function ceilingOf({ maxConnections, reserved, outside }: Server, budget: number): number {
  const free = maxConnections - reserved - outside - LAST_CONNECTIONS - budget;
  return budget + Math.max(0, Math.floor(free / 2));
}
