/**
 * Logs in to the local server anew now and then. Neither the daemon's open sessions nor a ping, which ends before the
 * login, can show that a client would get in.
 */
import type { ProcessIdentity } from '../../base/proc.ts';
import {
  type BrokenLogins,
  type BrokenPart,
  LOGIN_PROBE_MS,
} from '../../core/model/broken-logins.ts';
import type { FailedLogin } from '../../protocol/refusals.ts';
import type { Parts } from '../parts.ts';
import { LoginPending } from '../postgres.ts';
import { localSession } from '../sql/local-session.ts';
import { brokenPart, failedLogin } from '../sql/server-errors.ts';
import type { Session } from '../sql/session.ts';

/** The first pause after a failure. It grows with the failure's age, because PostgreSQL logs each one. */
const RETRY_MS = 1000;
const ANSWER_MS = 30_000;
const QUERY_MS = 2000;
const SETTINGS = '-c statement_timeout=0 -c search_path=pg_catalog';

/** Whether the daemon's role or database loads libraries of its own, and another database, preferably one in use. */
const SCOPE_SQL = `SELECT EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) AS setting
    WHERE setting ~ '^[a-z]+_preload_libraries=' AND (setrole <> 0 OR setdatabase <> 0)
      AND setrole IN (0, (SELECT oid FROM pg_roles WHERE rolname = session_user))
      AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))) AS own,
  (SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND datname <> current_database()
    ORDER BY datistemplate, oid LIMIT 1) AS other`;

interface Failure extends FailedLogin {
  /** The first and the latest of the consecutive failures with this value of `broken`. */
  readonly since: number;
  readonly at: number;
}

export class LoginWatch {
  readonly #parts: Parts;
  readonly #wake: (why: string) => void;
  #watched: ProcessIdentity | null = null;
  #cancel: (() => void) | null = null;
  #session: Session | null = null;
  #failure: Failure | null = null;
  #acceptedAt = Number.NEGATIVE_INFINITY;
  #closed = false;

  /** @param wake asks for an HA cycle */
  constructor(parts: Parts, wake: (why: string) => void) {
    this.#parts = parts;
    this.#wake = wake;
  }

  /** When the latest successful login began. */
  get acceptedAt(): number {
    return this.#acceptedAt;
  }

  /** The latest login to the running postmaster, if it failed. */
  get failure(): FailedLogin | undefined {
    if (this.#failure === null || !this.#isWatched()) return undefined;
    const { since: _since, at: _at, ...failure } = this.#failure;
    return failure;
  }

  get broken(): BrokenLogins | undefined {
    if (this.#failure?.broken === undefined || !this.#isWatched()) return undefined;
    const { broken: part, error, since, at } = this.#failure;
    return { part, error, forMs: at - since };
  }

  /** Called with each observation. The watch ends by itself with its postmaster. */
  follow(postmaster: ProcessIdentity): void {
    if (this.#closed || isSame(postmaster, this.#watched)) return;
    this.#stop();
    this.#watched = postmaster;
    this.#schedule(postmaster, RETRY_MS);
  }

  close(): void {
    this.#closed = true;
    this.#stop();
  }

  #stop(): void {
    this.#cancel?.();
    this.#session?.close();
    this.#watched = null;
    this.#failure = null;
  }

  #isWatched(): boolean {
    return isSame(this.#parts.postmaster.current(), this.#watched);
  }

  #schedule(postmaster: ProcessIdentity, inMs: number): void {
    this.#cancel = this.#parts.clock.after(inMs, () => void this.#round(postmaster));
  }

  async #round(postmaster: ProcessIdentity): Promise<void> {
    const { clock, suspension } = this.#parts;
    if (!this.#isWatched()) return this.#stop();
    const failed = suspension.active ? null : await this.#attempt();
    if (this.#watched !== postmaster) return;
    const [before, at] = [this.#failure, clock.now()];
    const since = before !== null && before.broken === failed?.broken ? before.since : at;
    this.#failure = failed && { ...failed, since, at };
    if (failed?.broken || before?.broken)
      this.#wake(failed?.broken ? 'PostgreSQL admits no new login' : 'a new login has ended');
    const retryMs = Math.min(LOGIN_PROBE_MS, Math.max(RETRY_MS, (at - since) / 20));
    // A rejected login may count towards a limit of the operator's, and a full server has no connection to spare.
    this.#schedule(postmaster, failed?.broken ? retryMs : LOGIN_PROBE_MS);
  }

  /** Null: the login worked, or the server is starting or stopping. Never rejects. */
  async #attempt(): Promise<FailedLogin | null> {
    const { clock, options } = this.#parts;
    const began = clock.now();
    const error = await this.#logIn();
    if (error === null) this.#acceptedAt = began;
    const failed = failedLogin(options.superuser.username, error);
    if (failed === null) return null;
    if (error instanceof LoginPending) return { ...failed, error: `no answer in ${ANSWER_MS} ms` };
    const broken = await this.#brokenForEveryone(error);
    return { ...failed, ...(broken && { broken }) };
  }

  /** Applications are not affected by a setting of the daemon's role, or by damage to the daemon's database alone. */
  async #brokenForEveryone(error: unknown): Promise<BrokenPart | null> {
    const part = brokenPart(error);
    if (part !== 'files') return part;
    const { session } = this.#parts;
    const [scope] = session.connected
      ? await session.query(SCOPE_SQL, QUERY_MS).catch(() => [])
      : [];
    if (scope?.own === 't') return null;
    return brokenPart(await this.#logIn(scope?.other ?? 'template1'));
  }

  /** Returns the error, or null. */
  async #logIn(database?: string): Promise<unknown> {
    if (this.#closed) return null;
    const session = localSession(this.#parts, () => undefined, SETTINGS, database);
    this.#session = session;
    try {
      await session.connect({ patienceMs: ANSWER_MS });
      return null;
    } catch (error) {
      return error;
    } finally {
      session.close();
    }
  }
}

function isSame(one: ProcessIdentity | null, other: ProcessIdentity | null): boolean {
  return one !== null && one.pid === other?.pid && one.startTicks === other.startTicks;
}
