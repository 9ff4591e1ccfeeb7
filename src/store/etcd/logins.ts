/**
 * Limits logins that etcd has just refused. Each login costs etcd about 0.1 s of CPU (bcrypt). After a password change,
 * all daemons with the old password would retry several times a second and keep etcd from renewing leases.
 */
import type { Clock } from '../../base/clock.ts';
import { StoreRefused } from '../keyvalue.ts';
import { type Backoff, doubling } from '../retry.ts';
import type { Failure } from './failures.ts';

/** The delay before rejected credentials are tried again. */
const BACKOFF = doubling(500, 8000);
/** If a permission is still denied after a new login, further denials cause no login for this long. */
const DENIED_MS = 60_000;

export class Logins {
  readonly #clock: Clock;
  #rejected: { readonly why: string; readonly until: number; readonly backoff: Backoff } | null =
    null;
  #deniedAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The last authentication error, during its backoff. Null if a request may be sent. */
  refusal(what: string): StoreRefused | null {
    const last = this.#rejected;
    if (last === null || this.#clock.now() >= last.until) return null;
    return new StoreRefused('UNAUTHENTICATED', `${what}: ${last.why}`);
  }

  /** Called after a successful request. */
  worked(): void {
    this.#rejected = null;
  }

  /** Called when the credentials change. */
  forget(): void {
    this.#rejected = null;
    this.#deniedAt = Number.NEGATIVE_INFINITY;
  }

  /** Whether a new login may help. `logins` counts those already made for this call. */
  mayHelp(failure: Failure, logins: number): boolean {
    if (failure.kind === 'noLogin') return logins === 0;
    if (failure.kind !== 'login') return false;
    if (failure.code !== 'PERMISSION_DENIED') return logins === 0;
    const now = this.#clock.now();
    if (logins > 0) this.#deniedAt = now;
    return now - this.#deniedAt >= DENIED_MS;
  }

  /** Called when a call has finally failed. */
  failed(failure: Failure): void {
    if (!('code' in failure) || failure.code !== 'UNAUTHENTICATED') return;
    const backoff = (this.#rejected?.backoff ?? BACKOFF).next();
    const until = this.#clock.now() + backoff.duration;
    this.#rejected = { why: failure.message, until, backoff };
  }
}
