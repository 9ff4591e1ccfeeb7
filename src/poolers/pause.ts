/** The pause of one pooler while this daemon is responsible for it and refreshes its marker. */
import { hostname } from 'node:os';
import { attempt } from '../base/attempt.ts';
import { TimeoutError } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { restoreSettings } from './changed-settings.ts';
import type { Context } from './context.ts';
import type { Route } from './discovery.ts';
import { isLocal, parseAddress } from './endpoints.ts';
import type { Marker, Markers, PausePlan } from './markers.ts';
import { COMMAND_MS, type Endpoint, type PgBouncer } from './pgbouncer.ts';
import { leadsToPrimary, poll } from './route-check.ts';
import { noLoginInProgress, retryLogins } from './server-logins.ts';

const REFRESH_MS = 500;
/** Any member may take over a marker that has not been refreshed for this long, ms. */
export const ABANDONED_MS = 3000;

const machineOf = ({ host }: Endpoint): string | null => (isLocal(host) ? hostname() : null);

export function isAbout({ pooler, machine }: Marker, endpoint: Endpoint): boolean {
  return pooler === endpoint.address && machine === machineOf(endpoint);
}

export class Pause {
  readonly key: string;
  readonly pooler: PgBouncer;
  readonly #context: Context;
  readonly #markers: Markers;
  readonly #marker: Marker;
  readonly #ended = new AbortController();
  #since: number;
  #refreshedAt: number;
  /** The plan comes from a marker in etcd, not from this daemon's observation of the pooler. */
  #inherited = false;
  #takenOver = false;
  /** PAUSE may have reached the pooler after another member took over and resumed it. */
  #pausedLate = false;

  constructor(
    context: Context,
    markers: Markers,
    pooler: PgBouncer,
    plan: PausePlan,
    key: string = markers.newKey(),
  ) {
    const { endpoint } = pooler;
    this.key = key;
    this.pooler = pooler;
    this.#context = context;
    this.#markers = markers;
    const member = context.status.snapshot().name;
    this.#marker = { ...plan, member, pooler: endpoint.address, machine: machineOf(endpoint) };
    this.#since = context.clock.now();
    this.#refreshedAt = this.#since;
  }

  /**
   * Takes the responsibility for the pause by writing its marker.
   * @param modRevision that of the abandoned marker to take over, or 0 for a new one
   * @returns false if another member was first
   * @throws Error etcd did not confirm the write
   */
  async claim(modRevision: number): Promise<boolean> {
    this.#inherited = modRevision !== 0;
    const writing = this.#markers.write(this.key, this.#marker, modRevision);
    const written = await attempt(this.#context.clock, COMMAND_MS, 'etcd', writing);
    if (!written.known) throw new Error(`could not record the pause (${written.why})`);
    if (written.value) void this.#keepFresh();
    return written.value;
  }

  async isLoggingIn(): Promise<boolean> {
    const names = this.#marker.routes.flatMap(({ databases }) => databases);
    return !(await noLoginInProgress(this.pooler, names));
  }

  /** Sends PAUSE and waits for open transactions. Never rejects. */
  async drain(signal: AbortSignal): Promise<void> {
    const { clock, log, settings } = this.#context;
    const { pooler, routes, minPoolSize } = this.#marker;
    const names = routes.flatMap(({ databases }) => databases);
    this.#since = clock.now();
    try {
      // Without a marker, nobody would undo the changes if this daemon died.
      if (this.#isOverdue()) await this.#refresh();
      if (this.#takenOver) return;
      if (minPoolSize > 0) await this.pooler.set({ min_pool_size: 0 });
      await this.pooler.pause(names, settings().drainTimeoutMs, signal, () => {
        this.#pausedLate ||= this.#isOverdue();
      });
      log('info', `paused ${names.join(', ')} on pooler ${pooler}`, {
        event: 'pooler.paused',
        duration_ms: Math.round(clock.now() - this.#since),
      });
    } catch (error) {
      const why = signal.aborted
        ? 'the operation was cancelled'
        : error instanceof TimeoutError
          ? 'tenure.pooler_drain_timeout has passed; clients that still hold a server connection will be disconnected'
          : messageOf(error);
      log('warning', `PAUSE did not complete on pooler ${pooler}: ${why}`, {
        event: 'pooler.failed',
      });
    }
  }

  /**
   * Resumes each route when it leads to the primary, or on `deadline`, and restores the settings.
   * @returns false if another member has taken over
   * @throws Error the pooler may still be paused or changed
   */
  async resume(deadline: AbortSignal): Promise<boolean> {
    const routes = this.#marker.routes.map((route) => this.#resumeRoute(route, deadline));
    const resumed = await Promise.allSettled(routes);
    await restoreSettings(this.pooler, this.#marker).finally(() => this.#ended.abort());
    for (const result of resumed) if (result.status === 'rejected') throw result.reason;
    if (this.#takenOver)
      this.#context.log('info', `another member has taken over pooler ${this.#marker.pooler}`);
    return !this.#takenOver;
  }

  async #resumeRoute(route: Route, deadline: AbortSignal): Promise<void> {
    const { clock, log } = this.#context;
    const ready = await this.#waitForRoute(route, deadline);
    // After a freeze of this daemon, the pooler may be paused for another reason.
    if (this.#isOverdue()) await this.#refresh();
    if (this.#takenOver && !this.#pausedLate) return;
    await this.pooler.resume(route.databases);
    await retryLogins(this.pooler, route.databases);
    const text = `resumed ${route.databases.join(', ')} on pooler ${this.#marker.pooler}`;
    log(
      ready ? 'info' : 'warning',
      ready ? text : `${text}, although ${route.address} did not lead to a primary in time`,
      { event: 'pooler.resumed', duration_ms: Math.round(clock.now() - this.#since) },
    );
  }

  async #waitForRoute(
    { address, check, databases }: Route,
    deadline: AbortSignal,
  ): Promise<boolean> {
    const context = this.#context;
    if (check === 'delay') {
      await context.clock.wait(context.settings().routeDelayMs, deadline);
      return !deadline.aborted;
    }
    // The superuser's password goes only to an address that the pooler itself has named.
    let target = this.#inherited ? undefined : parseAddress(address);
    return poll(context, AbortSignal.any([deadline, this.#ended.signal]), async () => {
      // Read each time, because a script may change the route and reload PgBouncer.
      const listed = await this.pooler.databases(target === undefined ? databases : []);
      target = listed.find(({ name }) => databases.includes(name)) ?? target;
      return target !== undefined && leadsToPrimary(context, this.pooler, target, check);
    });
  }

  #isOverdue(): boolean {
    return this.#context.clock.now() - this.#refreshedAt >= ABANDONED_MS;
  }

  async #keepFresh(): Promise<void> {
    const { signal } = this.#ended;
    for (;;) {
      await this.#context.clock.wait(REFRESH_MS, signal);
      if (signal.aborted) return;
      await this.#refresh();
    }
  }

  async #refresh(): Promise<void> {
    const { clock } = this.#context;
    const sentAt = clock.now();
    const refreshing = this.#markers.refresh(this.key, this.#marker);
    const held = await attempt(clock, COMMAND_MS, 'etcd', refreshing);
    if (!held.known) return;
    // No member takes over a marker before it is overdue. One that is lost earlier was deleted by hand, so this daemon
    // still has to resume the pooler.
    if (held.value || !this.#isOverdue()) this.#refreshedAt = sentAt;
    else {
      this.#takenOver = true;
      this.#ended.abort();
    }
  }
}
