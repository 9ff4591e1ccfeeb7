/**
 * HAProxy chooses a read's server when the session opens. This loop moves the sessions that stay open: PgBouncer's when
 * the standbys that take reads have changed, and those that fell back to the primary once a standby takes reads again.
 */
import { clock } from '../../base/clock.ts';
import { loginOf } from '../daemon/config.ts';
import { localAddress } from '../layout.ts';
import { isPgBouncerOn, pgbouncerConsole } from '../pgbouncer/connection.ts';
import type { Service } from '../pgbouncer/logins.ts';
import type { PgBouncerPools } from '../pgbouncer/pools.ts';
import { reconnect } from '../pgbouncer/reconnect.ts';
import { superuserSql } from '../postgres/sql.ts';
import type { RouteWatch } from '../routes/watch.ts';
import { type Machine, readPasswords } from '../settings.ts';
import { processesOf } from '../system/processes.ts';
import { nextTick } from '../system/tick.ts';
import { queueHosts } from './login-queue.ts';
import { hasChanged, type ReadServers, readServersOf } from './read-servers.ts';
import { askHaproxy } from './socket.ts';

/** Without PgBouncer, nothing is urgent. */
const TICKS = 10;
/** PgBouncer's connections have moved by then, and a standby that only flickers ends no session. */
const RETURN_MS = 10_000;
const MOST_SESSIONS = 100;

export class ReadRoutes {
  readonly #machine: Machine;
  readonly #service: Service;
  readonly #routes: Pick<RouteWatch, 'statistics'>;
  readonly #pools: Pick<PgBouncerPools, 'stalePasswords'>;
  /** What PgBouncer's connections have followed. Null at first: the servers may have changed while this service was down. */
  #followed: ReadServers | null = null;
  /** PgBouncer's databases that could not be moved yet. */
  #left: readonly string[] = [];
  #returnAt: number | null = null;

  constructor(
    machine: Machine,
    service: Service,
    routes: Pick<RouteWatch, 'statistics'>,
    pools: Pick<PgBouncerPools, 'stalePasswords'>,
  ) {
    this.#routes = routes;
    this.#pools = pools;
    this.#machine = machine;
    this.#service = service;
  }

  async run(): Promise<void> {
    const { attempt, isFinished } = this.#service;
    const { layout } = this.#machine;
    let waited = TICKS;
    let last: unknown;
    for (; !isFinished(); waited++, await nextTick()) {
      // The health checks report an HAProxy that does not answer.
      const { statistics } = this.#routes;
      if (statistics === last) continue;
      last = statistics;
      const isPooled = isPgBouncerOn(layout);
      if (!isPooled && waited < TICKS) continue;
      waited = 0;
      const servers = statistics.known ? readServersOf(statistics.value) : null;
      await attempt("move PgBouncer's reads", async () => {
        if (servers !== null && isPooled) await this.#movePools(servers);
      });
      await attempt('return reads to the standbys', () => this.#returnReads(servers));
    }
  }

  /** Also for the operator's own entries that lead to the port. */
  async #movePools(servers: ReadServers): Promise<void> {
    const { layout, ports } = this.#machine;
    const areAllDue = this.#followed === null || hasChanged(this.#followed, servers);
    const { stalePasswords } = this.#pools;
    if (!stalePasswords.known) return;
    if ((areAllDue || this.#left.length > 0) && processesOf(layout, 'pgbouncer').length > 0) {
      using admin = pgbouncerConsole(this.#machine);
      const due = (await admin.show('DATABASES'))
        .filter(
          (one) =>
            one.port === String(ports.replicas) || one.host === queueHosts(this.#machine).reads,
        )
        .flatMap(({ name, current_connections: open }) => (name && open !== '0' ? name : []))
        .filter((name) => areAllDue || this.#left.includes(name));
      this.#left = await reconnect(admin, due, stalePasswords);
    }
    this.#followed = servers;
  }

  async #returnReads(servers: ReadServers | null): Promise<void> {
    if (servers === null || servers.onPrimary <= 0 || servers.usable.length === 0) {
      this.#returnAt = null;
      return;
    }
    this.#returnAt ??= clock.now() + RETURN_MS;
    if (clock.now() < this.#returnAt) return;
    this.#returnAt = clock.now() + RETURN_MS;
    const ended = await this.#endIdleSessions(await this.#portsOnPrimary());
    if (ended > 0)
      this.#service.log(
        `closed ${ended} idle read sessions on the primary, because a standby takes reads again`,
      );
  }

  /** HAProxy's own ports, by which PostgreSQL knows these sessions. */
  async #portsOnPrimary(): Promise<number[]> {
    const { layout } = this.#machine;
    const sessions = (await askHaproxy(layout, ['show sess']))
      .filter((line) => / fe=(replicas|pool-reads) be=primary /.test(line))
      .slice(0, MOST_SESSIONS);
    const ports: number[] = [];
    for (const line of sessions) {
      const details = await askHaproxy(layout, [`show sess ${line.split(':')[0]}`]);
      // The address of a session that has ended may belong to a new one.
      const port = /frontend=(?:replicas|pool-reads) .*\n\s*backend=primary .* addr=\S+:(\d+)/.exec(
        details.join('\n'),
      )?.[1];
      if (port !== undefined) ports.push(Number(port));
    }
    return ports;
  }

  /** Only PostgreSQL knows whether a session is between transactions. This one has the same address as they have. */
  async #endIdleSessions(clientPorts: readonly number[]): Promise<number> {
    if (clientPorts.length === 0) return 0;
    const { address, layout, ports } = this.#machine;
    const login = loginOf(this.#machine, await readPasswords(layout), 'superuser');
    // An adopted cluster's superuser may be unable to log in over the network.
    if (login.password === undefined) return 0;
    const sql = superuserSql(localAddress(address), ports.primary, login);
    const ended =
      await sql(`SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity
      WHERE state = 'idle' AND client_addr = pg_catalog.inet_client_addr() AND client_port IN (${clientPorts})`);
    return ended.length;
  }
}
