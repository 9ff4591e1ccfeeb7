/** How many connections the pools of all machines may have together. Pure. */

/** The daemon's sessions on its own server. */
const DAEMON_CONNECTIONS = 4;
/** A machine's password lookups, its reading of the catalog, and its checks. */
const MACHINE_CONNECTIONS = 4;
const DIRECT_PART = 1 / 5;
/** Kept free while the direct clients have more than their part. */
const LAST_CONNECTIONS = 4;

export interface Server {
  readonly maxConnections: number;
  /** Those that PostgreSQL refuses to an ordinary role. */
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
