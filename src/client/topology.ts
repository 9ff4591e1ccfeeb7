/** Keeps track of the servers and their roles. Each is checked on its own, so a frozen one delays no other. */
import type { EventEmitter } from 'node:events';
import { Discovery } from './discovery.ts';
import { describe, isTransient } from './errors.ts';
import { followedTimeline, type Lag, LagMeter } from './lag.ts';
import type { Settings } from './options.ts';
import { choosePrimary } from './primary.ts';
import { Server } from './server.ts';
import type { ClusterStatus, FailoverEvent, ServerStatus } from './types.ts';

/** Time between checks while calls are waiting for a server. */
const URGENT_INTERVAL_MILLIS = 100;

export class Topology {
  primary: Server | undefined;
  failovers = 0;
  readonly #settings: Settings;
  readonly #events: EventEmitter;
  readonly #onPrimary: () => void;
  readonly #discovery: Discovery;
  readonly #servers = new Map<string, Server>();
  readonly #lag = new LagMeter();
  #previous: Server | undefined;
  #lostAt = 0;
  #whyNoPrimary = 'the first health checks have not finished';
  #started = false;
  #closed = false;
  #timer: NodeJS.Timeout | undefined;
  #checkedAt = 0;
  #dueAt = Infinity;
  #turn = 0;

  constructor(settings: Settings, events: EventEmitter, onPrimary: () => void) {
    this.#settings = settings;
    this.#events = events;
    this.#onPrimary = onPrimary;
    this.#discovery = new Discovery(settings);
    this.#updateMembers();
    this.#check();
  }

  get servers(): Server[] {
    return [...this.#servers.values()];
  }

  /** The next replica in turn within the limits. With `timeline`, only one that is proven to follow it. */
  replica(limit: Lag, timeline?: number): Server | undefined {
    const eligible = this.servers.filter((server) => {
      const { member, health } = server;
      const lag = this.#lagOf(server);
      if (!this.#started || !health || !lag || server.noloadbalance) return false;
      if (
        timeline !== undefined &&
        timeline !== (followedTimeline(health, member.timeline) ?? health.timeline)
      )
        return false;
      return lag.bytes <= limit.bytes && lag.millis <= limit.millis;
    });
    this.#turn += 1;
    return eligible[this.#turn % eligible.length];
  }

  checkSoon(): void {
    this.#schedule(URGENT_INTERVAL_MILLIS);
  }

  /** An error that waiting will not cure, such as a wrong password, if no server accepts the client. */
  permanentError(): unknown {
    const { servers } = this;
    if (servers.some(({ error }) => error === undefined)) return undefined;
    const refusing = servers.filter(({ error }) => !isTransient(error));
    // Once the settings have worked, a server that is down may accept them again.
    return this.#previous && refusing.length < servers.length ? undefined : refusing[0]?.error;
  }

  explain(): string {
    const { servers, endpoints } = this.status();
    return [
      ...(this.primary ? [] : [this.#whyNoPrimary]),
      ...servers.map(({ name, role, error }) => `${name}: ${error ?? role}`),
      ...endpoints.flatMap(({ url, error }) => (error ? [`${url}: ${error}`] : [])),
    ].join('; ');
  }

  status(): ClusterStatus {
    const withoutPrimary = this.#started ? 'no_primary' : 'connecting';
    return {
      state: this.primary ? 'ready' : withoutPrimary,
      primary: this.primary?.info ?? null,
      servers: this.servers.map((server) => this.#statusOf(server)),
      endpoints: this.#discovery.status(),
    };
  }

  close(): void {
    this.#closed = true;
    this.primary = undefined;
    clearTimeout(this.#timer);
    this.#discovery.close();
    for (const server of this.servers) server.close('the cluster client was closed');
    this.#servers.clear();
  }

  #lagOf({ health, member }: Server): Lag | undefined {
    return this.#lag.lagOf(health, member.timeline, performance.now());
  }

  #statusOf(server: Server): ServerStatus {
    const { health, member, error } = server;
    const lag = this.#lagOf(server);
    const known = (value = Infinity): number | null => (value === Infinity ? null : value);
    let role: ServerStatus['role'] = 'unknown';
    if (health?.standby) role = 'replica';
    else if (health && this.#started) role = server === this.primary ? 'primary' : 'rejected';
    return {
      ...server.info,
      role,
      timeline: health?.standby
        ? followedTimeline(health, member.timeline)
        : known(health?.timeline),
      lagBytes: known(lag?.bytes),
      lagMillis: known(lag?.millis),
      noloadbalance: server.noloadbalance,
      error: error === undefined ? null : describe(error).replace(/^not committed: /, ''),
    };
  }

  #schedule(intervalMillis: number): void {
    const dueAt = this.#checkedAt + intervalMillis;
    if (this.#closed || dueAt >= this.#dueAt) return;
    this.#dueAt = dueAt;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#check(), Math.max(0, dueAt - performance.now()));
    if (this.#settings.pool.allowExitOnIdle) this.#timer.unref();
  }

  #check(): void {
    this.#checkedAt = performance.now();
    this.#dueAt = Infinity;
    this.#schedule(this.#settings.checkIntervalMillis);
    this.#discovery.check(() => this.#updateMembers());
    for (const server of this.servers) void server.check(() => this.#updatePrimary());
  }

  #updateMembers(): void {
    if (this.#closed) return;
    const members = this.#discovery.members();
    for (const [address, server] of this.#servers) {
      server.member = members.get(address) ?? { ...server.member, leader: false, timeline: null };
      // PostgreSQL outlives its member key when a daemon stops in maintenance mode.
      if (members.size > 0 && !members.has(address) && server !== this.#previous) {
        server.close('the server has left the cluster');
        this.#servers.delete(address);
      }
    }
    for (const [address, member] of members) {
      if (this.#servers.has(address)) continue;
      const server = new Server(member, this.#settings, this.#events);
      this.#servers.set(address, server);
      void server.check(() => this.#updatePrimary());
    }
    this.#updatePrimary();
  }

  #updatePrimary(): void {
    const { servers } = this;
    // The first server to answer could be a former primary.
    this.#started ||= this.#discovery.checked && servers.every(({ checked }) => checked);
    if (this.#closed || !this.#started) return;
    const choice = choosePrimary(servers, this.#previous);
    if (this.primary !== undefined && this.primary !== choice) this.#lose(this.primary);
    if (typeof choice === 'string') {
      this.#whyNoPrimary = choice;
    } else if (choice.health !== undefined) {
      this.#lag.record(choice.health);
      if (this.primary === undefined) this.#adopt(choice, choice.health.timeline);
    }
  }

  // Events are deferred, so that a listener that throws or calls close() finds a consistent state.
  #lose(server: Server): void {
    this.primary = undefined;
    this.#lostAt = performance.now();
    server.pools.get('write')?.rejectWaiting('the server is no longer the primary');
    queueMicrotask(() => this.#events.emit('primaryLost', server.info));
  }

  #adopt(server: Server, timeline: number): void {
    const previous = this.#previous;
    this.primary = server;
    this.#previous = server;
    queueMicrotask(() => this.#events.emit('primary', server.info));
    if (previous !== undefined && previous !== server) {
      // A frozen or cut-off server closes no socket, so its queries would wait forever.
      previous.disconnect(`${server.member.name} is the primary now`);
      this.failovers += 1;
      const durationMillis = Math.round(performance.now() - this.#lostAt);
      const event: FailoverEvent = {
        from: previous.info,
        to: server.info,
        timeline,
        durationMillis,
      };
      queueMicrotask(() => this.#events.emit('failover', event));
    }
    this.#onPrimary();
  }
}
