/**
 * Makes the poolers follow the primary into and out of the read-only mode of a full disk. The marker of a pooler tells a
 * restarted daemon, or the next primary, that its clients may still be read-only.
 */
import { messageOf } from '../base/errors.ts';
import { WarnOnce } from '../base/warn-once.ts';
import type { Context } from './context.ts';
import type { Discovery } from './discovery.ts';
import { resolveEndpoints } from './endpoints.ts';
import type { Markers } from './markers.ts';
import { isAbout } from './pause.ts';
import { type Endpoint, PgBouncer } from './pgbouncer.ts';
import { Renewal } from './renewal.ts';

const WAIT_MS = 200;
const RETRY_MS = 1000;
/** Earlier servers do not report default_transaction_read_only, so a pooler does not know it. */
const REPORTING_VERSION = 140_000;

export class ReadOnlyMode {
  readonly #context: Context;
  readonly #markers: Markers;
  readonly #discover: (pooler: PgBouncer) => Promise<Discovery>;
  readonly #closed: AbortSignal;
  readonly #failures = new WarnOnce((text) => this.#context.log('warning', text));
  /** By the pooler's address. */
  readonly #renewals = new Map<string, Renewal>();
  #isRunning = false;

  constructor(
    context: Context,
    markers: Markers,
    discover: (pooler: PgBouncer) => Promise<Discovery>,
    closed: AbortSignal,
  ) {
    this.#context = context;
    this.#markers = markers;
    this.#discover = discover;
    this.#closed = closed;
  }

  /** To be called when the mode begins, and when a marker appears. Nothing runs otherwise. */
  wake(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    void this.#run();
  }

  async #run(): Promise<void> {
    const { clock, readOnly, status } = this.#context;
    while (!this.#closed.aborted) {
      const { isOn, isApplied } = readOnly();
      if (!isOn && this.#renewals.size + this.#markers.readOnlyPoolers().length === 0) break;
      const { role, postgres } = status.snapshot();
      const server = postgres?.sql.known ? postgres.sql.value : null;
      if (server?.inRecovery) this.#renewals.clear();
      const acts = role === 'primary' && isApplied && server?.inRecovery === false;
      if (acts && server.serverVersion >= REPORTING_VERSION) await this.#round(isOn);
      await clock.wait(acts ? RETRY_MS : WAIT_MS, this.#closed);
    }
    this.#failures.clear();
    this.#isRunning = false;
  }

  async #round(isOn: boolean): Promise<void> {
    const { clock, settings } = this.#context;
    const endpoints = await resolveEndpoints(clock, settings().urls);
    const found = endpoints.flatMap(({ result }) => (result.known ? [result.value] : []));
    const marked = new Set([...this.#markers.readOnlyPoolers(), ...this.#renewals.keys()]);
    const gone =
      found.length < endpoints.length
        ? []
        : [...marked].filter((address) => !found.some((one) => one.address === address));
    await Promise.all([
      ...gone.map((address) => this.#forget(address)),
      ...found
        .filter(({ address }) => isOn || marked.has(address))
        .map((endpoint) => this.#follow(endpoint, isOn)),
    ]);
  }

  /** Never rejects. What fails is tried again in the next round, also without etcd. */
  async #follow(endpoint: Endpoint, isOn: boolean): Promise<void> {
    const { address } = endpoint;
    const known = this.#renewals.get(address);
    const renewal = known?.isReadOnly === isOn ? known : new Renewal(this.#context, isOn);
    this.#renewals.set(address, renewal);
    const marking =
      isOn && !this.#markers.readOnlyPoolers().includes(address)
        ? this.#markers.markReadOnly(address).catch(() => undefined)
        : undefined;
    const isPaused = this.#markers.all().some(({ marker }) => isAbout(marker, endpoint));
    if (!renewal.isComplete && !isPaused) {
      const pooler = new PgBouncer(this.#context.clock, endpoint);
      await renewal
        .advance(pooler, () => this.#discover(pooler))
        .catch((error: unknown) =>
          this.#failures.warn(
            `cannot make the clients of pooler ${address} ${isOn ? 'read-only' : 'writable again'}: ${messageOf(error)}; retrying`,
          ),
        );
      pooler.close();
    }
    await marking;
    if (!isOn && renewal.isComplete) await this.#forget(address);
  }

  #forget(address: string): Promise<void> {
    return this.#markers.unmarkReadOnly(address).then(
      () => void this.#renewals.delete(address),
      () => undefined,
    );
  }
}
