/** Pauses all configured poolers around a planned stop of the primary, and reports on them. */

import { attempt } from '../base/attempt.ts';
import { within } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { staggered } from '../base/staggered.ts';
import { SharedRead } from '../monitor/shared-read.ts';
import type { PoolerDiagnostics } from '../protocol/diagnostics.ts';
import type { Pool, PoolerReport } from '../protocol/poolers.ts';
import { OWN_SERVER_FAILED } from '../protocol/problem-texts.ts';
import { readSettings } from './changed-settings.ts';
import type { Context } from './context.ts';
import { diagnose } from './diagnostics.ts';
import { type Discovery, discover } from './discovery.ts';
import { resolveEndpoints } from './endpoints.ts';
import { checkLookup } from './lookup-check.ts';
import { type Marker, type MarkerStore, Markers, type PausePlan } from './markers.ts';
import { isAbout, Pause } from './pause.ts';
import { COMMAND_MS, type Endpoint, PgBouncer } from './pgbouncer.ts';
import { ReadOnlyMode } from './read-only.ts';
import { Recovery } from './recovery.ts';
import { poll, waitForPrimary } from './route-check.ts';
import { noLoginInProgress } from './server-logins.ts';

/** The time limit for everything that precedes PAUSE on one pooler. Clients are served meanwhile. */
const PREPARE_MS = 10_000;
/** How long a new pause waits for the previous one to be resumed. */
const PREVIOUS_PAUSE_MS = 5000;
/** How long a pause waits for a growing pool to finish its server logins. */
const LOGINS_MS = 1000;
const DIAGNOSE_MS = 5000;
const CACHE_MS = 950;

/** Makes the proxies behind the poolers hold new connections. */
interface Hold {
  begin(signal: AbortSignal): Promise<void>;
  end(): void;
}

/** On a full server, only a few connections are left for the daemon, so the poolers take turns in asking it. */
function withOneSession(context: Context): Context {
  const inTurn = staggered(context.clock, COMMAND_MS / 2);
  const ask =
    <T>(read: () => Promise<T>) =>
    (): Promise<T> =>
      inTurn(read).catch((error: unknown) => {
        throw new Error(`${OWN_SERVER_FAILED}: ${messageOf(error)}`);
      });
  return { ...context, backends: ask(context.backends), logins: ask(context.logins) };
}

export class Poolers {
  readonly #context: Context;
  readonly #markers: Markers;
  readonly #recovery: Recovery;
  readonly #readOnly: ReadOnlyMode;
  readonly #pools: SharedRead<PoolerReport<Pool[]>[]>;
  readonly #closed = new AbortController();
  readonly #moves = new Set<Promise<void>>();

  /** @param prefix of the markers in etcd */
  constructor(daemon: Context, store: MarkerStore, prefix: string) {
    const context = withOneSession(daemon);
    this.#context = context;
    this.#markers = new Markers(store, prefix, context.clock);
    this.#recovery = new Recovery(context, this.#markers, this.#closed.signal);
    const discover = (pooler: PgBouncer): Promise<Discovery> => this.#discover(pooler);
    this.#readOnly = new ReadOnlyMode(context, this.#markers, discover, this.#closed.signal);
    this.#markers.onReadOnly = () => this.followReadOnly();
    this.#recovery.start();
    const read = (): Promise<PoolerReport<Pool[]>[]> =>
      this.#report(COMMAND_MS, (pooler) => pooler.pools());
    this.#pools = new SharedRead(context.clock, CACHE_MS, read, () => '');
  }

  /**
   * Returns when the poolers are paused, their time is up or `signal` aborts. Never rejects.
   * @param over resolves when the old primary has stopped or the move is given up. The poolers are resumed as soon as
   * they reach a primary after that.
   */
  pause(over: Promise<void>, signal: AbortSignal, hold?: Hold): Promise<void> {
    if (signal.aborted) return Promise.resolve();
    return new Promise((proceed) => {
      signal.addEventListener('abort', () => proceed());
      const move = this.#move(over, signal, proceed, hold).finally(() => this.#moves.delete(move));
      this.#moves.add(move);
    });
  }

  /** To be called when the read-only mode of a full disk begins. */
  followReadOnly(): void {
    this.#readOnly.wake();
  }

  pools(): Promise<PoolerReport<Pool[]>[]> {
    return this.#pools.get();
  }

  diagnostics(): Promise<PoolerReport<PoolerDiagnostics>[]> {
    const { status, settings } = this.#context;
    const primary = status.snapshot().role === 'primary';
    return this.#report(DIAGNOSE_MS, async (pooler) => {
      const found = primary ? await this.#discover(pooler) : null;
      const facts = await diagnose(pooler, settings(), this.#markersOf(pooler), found);
      return primary
        ? { ...facts, lookup: await checkLookup(this.#context, pooler, facts.paused) }
        : facts;
    });
  }

  /** Waits until the poolers that this daemon has paused are resumed. */
  async close(): Promise<void> {
    await Promise.all(this.#moves);
    this.#closed.abort();
  }

  async #move(
    over: Promise<void>,
    signal: AbortSignal,
    onDrained: () => void,
    hold?: Hold,
  ): Promise<void> {
    const { clock, settings } = this.#context;
    const endpoints = await resolveEndpoints(clock, settings().urls);
    // All are prepared first, so that an unreachable pooler does not lengthen the pause of the others.
    const pauses = (await Promise.all(endpoints.map((one) => this.#prepare(one)))).flat();
    if (hold) await this.#holdLogins(hold, pauses, signal);
    await Promise.all(pauses.map((pause) => pause.drain(signal)));
    onDrained();
    if (pauses.length === 0) return;
    const deadline = new AbortController();
    const expired = clock
      .wait(settings().pauseTimeoutMs, deadline.signal)
      .then(() => deadline.abort());
    await Promise.race([over, expired]);
    await waitForPrimary(this.#context, deadline.signal);
    await Promise.all(pauses.map((pause) => this.#recovery.finish(pause, deadline.signal)));
    deadline.abort();
  }

  /**
   * Makes the proxies hold new connections. If that has caught one of a pooler's own server logins, the hold is ended
   * again, because PAUSE would turn that login into a failure.
   */
  async #holdLogins(hold: Hold, pauses: readonly Pause[], signal: AbortSignal): Promise<void> {
    await hold.begin(signal);
    await poll(
      this.#context,
      AbortSignal.any([signal, AbortSignal.timeout(LOGINS_MS)]),
      async () => {
        const caught = (await Promise.all(pauses.map((one) => one.isLoggingIn()))).includes(true);
        if (caught) hold.end();
        return !caught;
      },
    );
  }

  /** Empty: the pooler is not to be paused. */
  async #prepare({ address, result }: PoolerReport<Endpoint>): Promise<Pause[]> {
    const { clock, log } = this.#context;
    let pooler: PgBouncer | undefined;
    try {
      if (!result.known) throw new Error(result.why);
      pooler = new PgBouncer(clock, result.value);
      const plan = await within(clock, PREPARE_MS, 'its databases', this.#plan(pooler));
      const pause = new Pause(this.#context, this.#markers, pooler, plan);
      if (plan.routes.length === 0)
        log('info', `pooler ${address} has no active database that leads to this primary`);
      else if (await pause.claim(0)) return [pause];
      else throw new Error('could not record the pause (etcd refused the marker)');
    } catch (error) {
      log('warning', `continuing without pausing pooler ${address}: ${messageOf(error)}`, {
        event: 'pooler.failed',
      });
    }
    pooler?.close();
    return [];
  }

  async #plan(pooler: PgBouncer): Promise<PausePlan> {
    const { endpoint } = pooler;
    if (!(await pooler.isAdmin()))
      throw new Error(`${endpoint.url.user.username} is not in PgBouncer's admin_users`);
    // Wait until the previous move has resumed this pooler. Its pause would otherwise be mistaken for an operator's,
    // and would then end in the middle of this move.
    await poll(
      this.#context,
      AbortSignal.timeout(PREVIOUS_PAUSE_MS),
      async () => this.#markersOf(pooler).length === 0,
    );
    const { routes, unidentified, misrouted } = await this.#discover(pooler);
    const settings = await readSettings(pooler);
    const ours = routes.flatMap(({ databases }) => databases);
    await pooler.prepareToPause(ours);
    await poll(this.#context, AbortSignal.timeout(LOGINS_MS), () =>
      noLoginInProgress(pooler, ours),
    );
    const paused = await pooler.paused(ours);
    const active = (names: readonly string[]): string[] =>
      names.filter((name) => !paused.includes(name));
    const skip = (names: readonly string[], why: string): void => {
      if (names.length > 0)
        this.#context.log(
          'info',
          `not pausing ${names.join(', ')} on pooler ${endpoint.address}: ${why}`,
        );
    };
    skip(active(unidentified), 'no server connection shows which cluster they belong to');
    skip(active(misrouted), 'a new connection along their route did not reach this primary');
    skip(
      ours.filter((name) => paused.includes(name)),
      'they are already paused, and stay so',
    );
    const toPause = routes
      .map((route) => ({ ...route, databases: active(route.databases) }))
      .filter(({ databases }) => databases.length > 0);
    return { routes: toPause, ...settings };
  }

  #markersOf({ endpoint }: PgBouncer): Marker[] {
    return this.#markers.all().flatMap(({ marker }) => (isAbout(marker, endpoint) ? [marker] : []));
  }

  #discover(pooler: PgBouncer): Promise<Discovery> {
    const { address } = pooler.endpoint;
    return discover(this.#context, pooler, (route) => this.#markers.hasNamed(address, route));
  }

  async #report<T>(
    timeoutMs: number,
    read: (pooler: PgBouncer) => Promise<T>,
  ): Promise<PoolerReport<T>[]> {
    const { clock, settings } = this.#context;
    const endpoints = await resolveEndpoints(clock, settings().urls);
    return Promise.all(
      endpoints.map(async ({ address, result: endpoint }) => {
        if (!endpoint.known) return { address, result: endpoint };
        const pooler = new PgBouncer(clock, endpoint.value);
        const result = await attempt(clock, timeoutMs, 'PgBouncer', read(pooler));
        pooler.close();
        return { address, result };
      }),
    );
  }
}
