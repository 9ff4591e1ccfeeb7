/** Resumes the poolers whose marker nobody refreshes: the daemon died or froze, or its RESUME failed. */
import { attempt } from '../base/attempt.ts';
import { messageOf } from '../base/errors.ts';
import type { Context } from './context.ts';
import { resolveEndpoints } from './endpoints.ts';
import type { Markers, StoredMarker } from './markers.ts';
import { ABANDONED_MS, isAbout, Pause } from './pause.ts';
import { COMMAND_MS, type Endpoint, PgBouncer } from './pgbouncer.ts';
import { waitForPrimary } from './route-check.ts';

const RETRY_MS = { first: 500, longest: 5000 };
/**
 * How long an abandoned pause waits for a primary. That is enough for a move that is nearly complete. Waiting for a
 * failover would hold the clients for a whole ttl.
 */
const ROUTE_MS = 2000;
/**
 * A pooler that no member has reached for this long is taken to be gone. The time is long enough for a machine's
 * repair.
 */
const EXPIRY_MS = 7 * 24 * 3_600_000;

export class Recovery {
  readonly #context: Context;
  readonly #markers: Markers;
  readonly #closed: AbortSignal;
  readonly #followed = new Set<string>();
  /**
   * The poolers that this daemon has failed to resume, by their marker's key. One may have left the configuration or
   * DNS since it was paused.
   */
  readonly #unresumed = new Map<string, Endpoint>();
  /** The keys of the markers whose pooler is resumed, and that only remain to be deleted. */
  readonly #resumed = new Set<string>();

  constructor(context: Context, markers: Markers, closed: AbortSignal) {
    this.#context = context;
    this.#markers = markers;
    this.#closed = closed;
  }

  start(): void {
    this.#markers.watch(() => {
      for (const { key } of this.#markers.all())
        if (!this.#followed.has(key)) void this.#follow(key);
    }, this.#closed);
  }

  /** Resumes the pooler and deletes its marker. Never rejects: what fails is retried later. */
  async finish(pause: Pause, deadline: AbortSignal): Promise<void> {
    const { key, pooler } = pause;
    try {
      if (await pause.resume(deadline)) await this.#remove(key);
    } catch (error) {
      if (this.#followed.has(key)) this.#unresumed.set(key, pooler.endpoint);
      const text = `could not resume pooler ${pooler.endpoint.address}: ${messageOf(error)}; retrying`;
      this.#context.log('error', text, { event: 'pooler.failed' });
    } finally {
      pooler.close();
    }
  }

  async #follow(key: string): Promise<void> {
    const { clock, log } = this.#context;
    this.#followed.add(key);
    let ageMs = 0;
    for (;;) {
      await clock.wait(Math.min(RETRY_MS.first + ageMs / 100, RETRY_MS.longest), this.#closed);
      const stored = this.#markers.all().find((one) => one.key === key);
      if (stored === undefined || this.#closed.aborted) break;
      ageMs = clock.now() - stored.seenAt;
      if (ageMs < ABANDONED_MS && !this.#isInherited(stored)) continue;
      if (!this.#resumed.has(key))
        await this.#recover(stored).catch((error: unknown) =>
          log('debug', `could not resume pooler ${stored.marker.pooler}: ${messageOf(error)}`),
        );
      if (!this.#resumed.has(key) && ageMs > EXPIRY_MS)
        log(
          'warning',
          `giving up resuming pooler ${stored.marker.pooler}: no member has reached it for a week`,
          { event: 'pooler.failed' },
        );
      if (this.#resumed.has(key) || ageMs > EXPIRY_MS) await this.#remove(key);
    }
    for (const keys of [this.#followed, this.#unresumed, this.#resumed]) keys.delete(key);
  }

  /**
   * Whether an upgrade or a restore has just switched, and the new primary is still starting. The daemon that paused
   * the poolers restarts at that point.
   */
  #followsSwitch(): boolean {
    const { upgrade, restore } = this.#context.status.snapshot().cluster ?? {};
    if (restore?.last?.served === false) return true;
    return upgrade?.phase === 'switched' && !upgrade.rollback && upgrade.ready.length <= 1;
  }

  /**
   * Whether this member's previous process left the marker on purpose, when it restarted for an upgrade or a restore.
   */
  #isInherited({ key, marker }: StoredMarker): boolean {
    const { name, cluster } = this.#context.status.snapshot();
    const hasRestarted = this.#followsSwitch() || cluster?.restore?.last?.finished === false;
    return marker.member === name && !this.#markers.hasWritten(key) && hasRestarted;
  }

  async #remove(key: string): Promise<void> {
    if (this.#followed.has(key)) this.#resumed.add(key);
    await attempt(this.#context.clock, COMMAND_MS, 'etcd', this.#markers.remove(key));
  }

  async #recover(stored: StoredMarker): Promise<void> {
    const { key, marker, modRevision } = stored;
    const context = this.#context;
    const endpoint = await this.#endpointOf(stored);
    if (endpoint === undefined) return;
    const expected = this.#isInherited(stored);
    using pooler = new PgBouncer(context.clock, endpoint);
    // A member that cannot reach the pooler leaves the marker to the others.
    await pooler.databases();
    const pause = new Pause(context, this.#markers, pooler, marker, key);
    // Without etcd several members may send RESUME, which is better than none.
    if (!(await pause.claim(modRevision).catch(() => true))) {
      await this.#markers.read();
      return;
    }
    context.log(
      expected ? 'info' : 'warning',
      `resuming pooler ${marker.pooler}, which ${marker.member} left paused`,
    );
    const deadline = new AbortController();
    const routeMs = this.#followsSwitch() ? context.settings().pauseTimeoutMs : ROUTE_MS;
    const cancel = context.clock.after(routeMs, () => deadline.abort());
    await waitForPrimary(context, deadline.signal);
    await this.finish(pause, deadline.signal);
    cancel();
  }

  /** Only a configured pooler gets the password, whatever address a marker names. */
  async #endpointOf({ key, marker }: StoredMarker): Promise<Endpoint | undefined> {
    const { clock, settings } = this.#context;
    const configured = (await resolveEndpoints(clock, settings().urls))
      .flatMap(({ result }) => (result.known ? [result.value] : []))
      .find((endpoint) => isAbout(marker, endpoint));
    return configured ?? this.#unresumed.get(key);
  }
}
