/**
 * Logs in to the local server anew now and then. Neither the daemon's open sessions nor a ping, which ends before the
 * login, can show that a client would get in.
 */
import type { Clock } from '../../base/clock.ts';
import type { ProcessIdentity } from '../../base/proc.ts';
import { LOGIN_PROBE_MS } from '../../core/model/broken-logins.ts';
import type { PostgresFacts } from '../../core/model/server.ts';
import type { FailedLogin } from '../../protocol/refusals.ts';

/** The first pause after a failure. It grows with the failure's age, because PostgreSQL logs each one. */
const RETRY_MS = 1000;

/** `shortage`: the server lacks processes, files or memory. */
type FailedTrial = FailedLogin & { readonly shortage?: true };

export interface LoginTrial {
  /** Null: the server is starting or stopping. Never rejects. */
  run(): Promise<'worked' | FailedTrial | null>;
  /** Ends the login in progress, if there is one. */
  cancel(): void;
}

interface Server {
  readonly clock: Clock;
  readonly postmaster: { current(): ProcessIdentity | null };
  readonly suspension: { readonly active: boolean };
}

interface Failure extends FailedTrial {
  /** The first and the latest of the consecutive failures with these values of `broken` and `shortage`. */
  readonly since: number;
  readonly at: number;
  /** When the latest trial began. */
  readonly triedAt: number;
}

export class LoginWatch {
  readonly #server: Server;
  readonly #trial: LoginTrial;
  readonly #wake: (why: string) => void;
  #watched: ProcessIdentity | null = null;
  #cancel: (() => void) | null = null;
  #failure: Failure | null = null;
  #acceptedAt = Number.NEGATIVE_INFINITY;
  /** The latest trial was a successful login. */
  #works = false;
  #trying = false;
  #closed = false;

  /** @param wake asks for an HA cycle */
  constructor(server: Server, trial: LoginTrial, wake: (why: string) => void) {
    this.#server = server;
    this.#trial = trial;
    this.#wake = wake;
  }

  /** When the latest successful login began. */
  get acceptedAt(): number {
    return this.#acceptedAt;
  }

  /** The latest login to the running postmaster, if it failed. */
  get failure(): FailedLogin | undefined {
    if (this.#failure === null || !this.#isWatched()) return undefined;
    const {
      since: _since,
      at: _at,
      triedAt: _triedAt,
      shortage: _shortage,
      ...failure
    } = this.#failure;
    return failure;
  }

  /** What the latest login to the running postmaster has shown. */
  get facts(): Pick<PostgresFacts, 'brokenLogins' | 'loginWorkedAt' | 'shortage'> {
    if (!this.#isWatched()) return {};
    if (this.#works) return { loginWorkedAt: this.#acceptedAt };
    if (this.#failure === null) return {};
    const { broken: part, shortage, error, since, at, triedAt } = this.#failure;
    if (shortage) return { shortage: { error, since, forMs: at - since } };
    return part ? { brokenLogins: { part, error, forMs: at - since, triedAt } } : {};
  }

  /** Called with each observation. The watch ends by itself with its postmaster. */
  follow(postmaster: ProcessIdentity): void {
    if (this.#closed || isSame(postmaster, this.#watched)) return;
    this.#stop();
    this.#watched = postmaster;
    this.#schedule(postmaster, RETRY_MS);
  }

  /** Something suggests that logins have stopped working, so the next trial does not wait for its turn. */
  tryNow(): void {
    if (this.#watched === null || !this.#works || this.#trying) return;
    this.#cancel?.();
    this.#schedule(this.#watched, 0);
  }

  close(): void {
    this.#closed = true;
    this.#stop();
  }

  #stop(): void {
    this.#cancel?.();
    this.#trial.cancel();
    this.#watched = null;
    this.#failure = null;
    this.#works = false;
  }

  #isWatched(): boolean {
    return isSame(this.#server.postmaster.current(), this.#watched);
  }

  #schedule(postmaster: ProcessIdentity, inMs: number): void {
    this.#cancel = this.#server.clock.after(inMs, () => void this.#round(postmaster));
  }

  async #round(postmaster: ProcessIdentity): Promise<void> {
    const { clock, suspension } = this.#server;
    if (!this.#isWatched()) return this.#stop();
    const triedAt = clock.now();
    this.#trying = true;
    const result = suspension.active ? null : await this.#trial.run();
    this.#trying = false;
    if (this.#watched !== postmaster) return;
    this.#works = result === 'worked';
    if (this.#works) this.#acceptedAt = triedAt;
    const failed = result === 'worked' ? null : result;
    const [before, at] = [this.#failure, clock.now()];
    const since = before !== null && lockout(before) === lockout(failed) ? before.since : at;
    this.#failure = failed && { ...failed, since, at, triedAt };
    if (lockout(failed) || lockout(before))
      this.#wake(lockout(failed) ? 'PostgreSQL admits no new login' : 'a new login has ended');
    const retryMs = Math.min(LOGIN_PROBE_MS, Math.max(RETRY_MS, (at - since) / 20));
    // A rejected login may count towards a limit of the operator's, and a full server has no connection to spare.
    this.#schedule(postmaster, lockout(failed) ? retryMs : LOGIN_PROBE_MS);
  }
}

/** What keeps every client out; undefined: the failure need not affect other clients. */
function lockout(failed: FailedTrial | null): string | undefined {
  return failed?.shortage ? 'shortage' : failed?.broken;
}

function isSame(one: ProcessIdentity | null, other: ProcessIdentity | null): boolean {
  return one !== null && one.pid === other?.pid && one.startTicks === other.startTicks;
}
