/** One PostgreSQL server: its health check and its connection pools. */
import type { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import pg from 'pg';
import type { Member } from './addresses.ts';
import { Connection } from './connection.ts';
import { isConnectionLoss, isTransient } from './errors.ts';
import { type Health, readHealth } from './health.ts';
import { clientConfigOf, type Settings } from './options.ts';
import { Pool } from './pool.ts';
import { PreferredTls } from './tls.ts';
import type { ServerInfo } from './types.ts';

export type Access = 'write' | 'read';

export class Server {
  member: Member;
  /** Undefined unless the last check succeeded. */
  health: Health | undefined;
  /** The result of the last check that succeeded. */
  lastHealth: Health | undefined;
  error: unknown;
  readonly pools = new Map<Access, Pool>();
  readonly #settings: Settings;
  readonly #events: EventEmitter;
  readonly #tls: PreferredTls;
  #monitor: Connection | undefined;
  #checking = false;
  #closed = false;
  #unreachableSince: number | undefined;

  constructor(member: Member, settings: Settings, events: EventEmitter) {
    this.member = member;
    this.#settings = settings;
    this.#events = events;
    this.#tls = new PreferredTls(clientConfigOf(settings, member));
  }

  get info(): ServerInfo {
    const { name, host, port } = this.member;
    return { name, host, port };
  }

  /** According to `hosts`, a daemon or the server itself. */
  get noloadbalance(): boolean {
    return this.member.noloadbalance || this.health?.noloadbalance === true;
  }

  get checked(): boolean {
    return this.health !== undefined || this.error !== undefined;
  }

  pool(access: Access): Pool {
    let pool = this.pools.get(access);
    if (pool === undefined) {
      pool = new Pool(this.info, this.#settings, access === 'read', this.#events, this.#tls);
      this.pools.set(access, pool);
    }
    return pool;
  }

  /** Does nothing while another check is running. Never rejects. */
  async check(onResult: () => void): Promise<void> {
    if (this.#checking) return;
    this.#checking = true;
    try {
      this.health = await this.#readHealth();
      this.lastHealth = this.health;
      this.error = undefined;
      this.#unreachableSince = undefined;
    } catch (error) {
      this.#checkFailed(error);
    }
    this.#checking = false;
    onResult();
  }

  async #readHealth(): Promise<Health> {
    const timeout = this.#settings.checkTimeoutMillis;
    try {
      if (this.#monitor !== undefined) return await readHealth(this.#monitor, timeout);
    } catch (error) {
      // The end of one session says nothing about the server.
      if (this.#closed || !isConnectionLoss(error)) throw error;
    }
    this.#tls.reset();
    return readHealth(await this.#tls.either(() => this.#connectMonitor(timeout)), timeout);
  }

  async #connectMonitor(timeout: number): Promise<Connection> {
    this.#monitor?.destroy('the health check reconnects');
    if (this.#closed) throw new Error('the server was closed');
    const config = this.#tls.applyTo(clientConfigOf(this.#settings, this.info));
    const monitor = new Connection(
      { ...config, connectionTimeoutMillis: timeout, statement_timeout: timeout },
      true,
    );
    this.#monitor = monitor;
    if (this.#settings.pool.allowExitOnIdle)
      (monitor.connection.stream as Partial<Socket>).unref?.();
    await monitor.connect();
    return monitor;
  }

  #checkFailed(error: unknown): void {
    const why = 'the server failed its health check';
    this.health = undefined;
    this.error = error;
    this.#monitor?.destroy(why);
    this.#monitor = undefined;
    for (const pool of this.pools.values()) pool.rejectWaiting(why);
    // A server that refuses a login still serves its sessions.
    if (error instanceof pg.DatabaseError || !isTransient(error)) return;
    // A read can move elsewhere at once. A primary may only be slow, and ending a write loses its outcome.
    const patience = this.lastHealth?.standby ? 0 : this.#settings.failoverTimeoutMillis;
    this.#unreachableSince ??= performance.now();
    if (performance.now() - this.#unreachableSince >= patience) this.disconnect(why);
  }

  /** Fails all work on this server. Later work gets new pools. */
  disconnect(why: string): void {
    for (const pool of this.pools.values()) pool.destroy(why);
    this.pools.clear();
  }

  close(why: string): void {
    this.#closed = true;
    this.disconnect(why);
    if (this.health !== undefined) this.#monitor?.end(() => {});
    this.#monitor?.destroy(why);
  }
}
