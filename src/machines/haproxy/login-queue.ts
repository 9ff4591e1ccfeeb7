/**
 * The frontends in which PgBouncer's server logins wait while the primary has no room for them. PgBouncer has no limit for
 * all its connections together, and fails a pool's clients if PostgreSQL refuses its first login. It takes a connection that
 * HAProxy holds for a slow login, and lets the clients wait.
 *
 * deploy/haproxy/login-queue.lua does the holding. A frontend's own `maxconn` would do the same, but raising it while connections wait
 * deadlocks HAProxy 2.6.12. A server's `maxconn` would need a second pass through HAProxy for all data.
 */
import { type Layout, localAddress, type Ports } from '../layout.ts';
import { ifLua } from './primary-rules.ts';
import { askHaproxy } from './socket.ts';

export const QUEUE_FRONTENDS = { writes: 'pool-writes', reads: 'pool-reads' } as const;
/** As long as PgBouncer lets a client wait by default. */
export const QUEUED_LOGIN_SECONDS = 120;

interface Place {
  readonly address: string;
  readonly ports: Ports;
}

/**
 * The queue has the port of the frontend `retry`, on two other loopback addresses. It therefore needs no port that another
 * program may have taken on an existing machine.
 */
export function queueHosts({ address }: Place): Record<'writes' | 'reads', string> {
  const shifted = (by: number): string =>
    localAddress(address).replace(/(?<=^127\.)\d+/, (octet) => String((Number(octet) + by) % 256));
  return { writes: shifted(1), reads: shifted(2) };
}

const QUEUE_RULES = `\
    tcp-request inspect-delay ${QUEUED_LOGIN_SECONDS + 5}s
    tcp-request content lua.queue_login`;

/** The backend `replicas` has the other rules for reads, but only a frontend can choose another backend. */
const FALLBACK_RULES = `\
    tcp-request content lua.route_read
    use_backend primary if { var(txn.on_primary) -m found }`;

export function loginQueueSections(machine: Place): string {
  const { writes, reads } = queueHosts(machine);
  return `\
# In a cluster with many databases, PgBouncer connects to these two frontends. Logins wait there while the server is full.
frontend ${QUEUE_FRONTENDS.writes}
    bind ${writes}:${machine.ports.agent}
${ifLua(QUEUE_RULES, '')}
    default_backend primary

frontend ${QUEUE_FRONTENDS.reads}
    bind ${reads}:${machine.ports.agent}
${ifLua(`${QUEUE_RULES}\n${FALLBACK_RULES}`, '')}
    default_backend replicas

`;
}

/** Whether the running HAProxy has the queue, which needs Lua and this release's rules. */
export async function hasLoginQueue(layout: Layout): Promise<boolean> {
  const lines = await askHaproxy(layout, [
    `show stat ${QUEUE_FRONTENDS.writes} 1 -1`,
    'login-queue',
  ]);
  if (lines.length === 0) throw new Error('HAProxy does not answer');
  const has = (start: string): boolean => lines.some((line) => line.startsWith(start));
  return has(`${QUEUE_FRONTENDS.writes},`) && has('login-queue admits');
}

export async function limitLoginQueue(layout: Layout, connections: number): Promise<void> {
  await askHaproxy(layout, [`login-queue ${connections}`], /^login-queue admits/);
}
