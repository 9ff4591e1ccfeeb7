/**
 * Makes the proxies hold new connections before a planned stop of the primary, by failing their checks while
 * PostgreSQL still runs. Only primary checks with the parameter `hold` take part.
 */
import type { Clock } from '../../base/clock.ts';
import { unmapped } from '../../base/net/networks.ts';

/** A proxy that has not checked again after this long is not waited for, ms. */
const RETURN_MS = 1300;
/** For the logins in progress, and for HAProxy to act on its checks, which takes up to 150 ms with earlier rules. */
const LOGINS_MS = 250;
const POLL_MS = 5;
const MOST_PROXIES = 100;

type LoginWatch = () => (() => boolean) | null;

interface AbsentProxy {
  readonly until: number;
  readonly waits: boolean;
}

export class LoginHold {
  readonly #clock: Clock;
  readonly #watchLogins: LoginWatch | undefined;
  /** The proxies that route to this node and are between two checks. They are counted, as they have no identity. */
  #absent: AbsentProxy[] = [];
  readonly #listeners = new Set<() => void>();
  #active = false;
  readonly #addresses = new Set<string>();

  /** @param watchLogins returns a test for whether one of the present logins is still in progress */
  constructor(clock: Clock, watchLogins?: LoginWatch) {
    this.#watchLogins = watchLogins;
    this.#clock = clock;
  }

  get active(): boolean {
    return this.#active;
  }

  /** Whether a proxy with these checks has routed to this node from there. Its rules choose one primary at a time. */
  hasProxyAt(address: string): boolean {
    return this.#addresses.has(address);
  }

  /** A check has come from a proxy that routes to this node. */
  arrived(): void {
    this.#expected().shift();
  }

  /**
   * A proxy has its answer, and routes to this node until its next check.
   * @param waits that check can be delayed
   */
  answered(waits: boolean, address: string): void {
    if (this.#addresses.size < MOST_PROXIES) this.#addresses.add(unmapped(address));
    if (this.#expected().length < MOST_PROXIES)
      this.#absent.push({ until: this.#clock.now() + RETURN_MS, waits });
  }

  /** Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Returns when no login is on its way through a proxy, within about four seconds, or on `signal`. */
  async begin(signal: AbortSignal): Promise<void> {
    if (this.#active) return;
    // Otherwise the first proxy would hold its clients until the last one checks.
    await this.#waitWhile(() => this.#expected().some(({ waits }) => waits), signal);
    if (signal.aborted) return;
    this.#set(true);
    if (this.#expected().length === 0) return;
    await this.#waitWhile(() => this.#expected().length > 0, signal);
    await this.#clock.wait(LOGINS_MS, signal);
    const inProgress = this.#watchLogins?.();
    if (inProgress) await this.#waitWhile(inProgress, signal);
  }

  end(): void {
    this.#set(false);
  }

  #set(active: boolean): void {
    this.#active = active;
    for (const listener of [...this.#listeners]) listener();
  }

  #expected(): AbsentProxy[] {
    const now = this.#clock.now();
    this.#absent = this.#absent.filter(({ until }) => until > now);
    return this.#absent;
  }

  async #waitWhile(condition: () => boolean, signal: AbortSignal): Promise<void> {
    const end = this.#clock.now() + RETURN_MS;
    while (condition() && !signal.aborted && this.#clock.now() < end)
      await this.#clock.wait(POLL_MS, signal);
  }
}
