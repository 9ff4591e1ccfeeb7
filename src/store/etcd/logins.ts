/**
 * What is known of logins, so that etcd is not asked again for what it has just refused. Each login costs it a
 * tenth of a second of processor time (bcrypt). After a password was changed every daemon that has the old one
 * begins at once, several times a second, and an etcd that is busy with that renews nobody's lease.
 */
import type { Clock } from '../../base/clock.ts';
import { StoreRefused } from '../keyvalue.ts';
import { type Backoff, doubling } from '../retry.ts';
import type { Failure } from './failures.ts';

/** Until a name and password that were turned away are tried again, ms: each time twice as long. */
const BACKOFF = doubling(500, 8000);
/** For so long after a new login was denied it as well, a permission is not a matter of logins, ms. */
const DENIED_MS = 60_000;

export class Logins {
  readonly #clock: Clock;
  #turnedAway: { readonly why: string; readonly until: number; readonly backoff: Backoff } | null =
    null;
  #deniedAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** What etcd would say now; null: it has to be asked. */
  refusal(what: string): StoreRefused | null {
    const last = this.#turnedAway;
    if (last === null || this.#clock.now() >= last.until) return null;
    return new StoreRefused('UNAUTHENTICATED', `${what}: ${last.why}`);
  }

  /** Somebody was let in. */
  worked(): void {
    this.#turnedAway = null;
  }

  /** Another name or password. */
  forget(): void {
    this.#turnedAway = null;
    this.#deniedAt = Number.NEGATIVE_INFINITY;
  }

  /** Whether a new login may help. `logins`: how many were made for this very call. */
  mayHelp(failure: Failure, logins: number): boolean {
    if (failure.kind === 'noLogin') return logins === 0;
    if (failure.kind !== 'login') return false;
    if (failure.code !== 'PERMISSION_DENIED') return logins === 0;
    const now = this.#clock.now();
    if (logins > 0) this.#deniedAt = now;
    return now - this.#deniedAt >= DENIED_MS;
  }

  /** A call came to nothing for this reason. */
  failed(failure: Failure): void {
    if (!('code' in failure) || failure.code !== 'UNAUTHENTICATED') return;
    const backoff = (this.#turnedAway?.backoff ?? BACKOFF).next();
    const until = this.#clock.now() + backoff.duration;
    this.#turnedAway = { why: failure.message, until, backoff };
  }
}
