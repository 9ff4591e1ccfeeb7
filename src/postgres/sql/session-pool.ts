/**
 * Sessions that stay open for a short time after use. Callers that cannot wait for a slow login fail
 * with LoginPending, and find the session ready when they ask again (rule S11).
 */
import { type Clock, TimeoutError } from '../../base/clock.ts';
import { LoginPending, PostgresError, type UpstreamQueryOptions } from '../postgres.ts';
import { type Row, type Session, sqlState } from './session.ts';

export type Query = (command: string) => Promise<Row[]>;

/** A login that took this long is not repeated for each query, ms. */
const SLOW_LOGIN_MS = 1000;
/** The minimum idle time before a session with a slow login is closed, ms. */
const IDLE_MS = 5000;
/** Such a session is reused for this long plus a few login times, ms. A standby may need its walsender. */
const REUSE_MS = 30_000;

interface Entry {
  readonly session: Session;
  readonly createdAt: number;
  users: number;
  /** A caller has stopped waiting for the login. */
  missed: boolean;
  closeAt: number;
  cancelClose: () => void;
}

export class SessionPool {
  readonly #clock: Clock;
  readonly #entries = new Map<string, Entry>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Runs `work` on the session for `key`.
   * @param timeoutMs for each query and, without `waitForLogin`, for the login
   * @throws as {@link Session.query}
   */
  async use<T>(
    key: string,
    create: () => Session,
    timeoutMs: number,
    { keepMs = 0, keepUntil, waitForLogin = false, signal }: UpstreamQueryOptions,
    work: (query: Query) => Promise<T>,
  ): Promise<T> {
    const entry = this.#acquire(key, create);
    const { session } = entry;
    const wait = waitForLogin ? { signal } : { signal, patienceMs: timeoutMs };
    const query: Query = (command) => session.query(command, timeoutMs, wait);
    const reused = session.connected;
    try {
      return await work(query).catch((error: unknown) => {
        if (!reused || !isDisconnect(error)) throw error;
        session.reset();
        return work(query);
      });
    } catch (error) {
      entry.missed ||= error instanceof LoginPending;
      throw error;
    } finally {
      if (keepMs > 0) entry.closeAt = this.#clock.now() + keepMs;
      const release = (): void => {
        entry.users -= 1;
        this.#closeWhenIdle(key, entry);
      };
      if (keepUntil?.aborted === false)
        keepUntil.addEventListener('abort', release, { once: true });
      else release();
    }
  }

  close(): void {
    for (const [key, entry] of this.#entries) this.#close(key, entry);
  }

  #acquire(key: string, create: () => Session): Entry {
    const now = this.#clock.now();
    const entry = this.#entries.get(key) ?? {
      session: create(),
      createdAt: now,
      users: 0,
      missed: false,
      closeAt: now,
      cancelClose: () => undefined,
    };
    this.#entries.set(key, entry);
    entry.cancelClose();
    entry.users += 1;
    return entry;
  }

  #closeWhenIdle(key: string, entry: Entry): void {
    if (entry.users > 0 || this.#entries.get(key) !== entry) return;
    const clock = this.#clock;
    const { loggingIn, lastLoginMs } = entry.session;
    if (loggingIn) {
      entry.cancelClose = clock.after(SLOW_LOGIN_MS, () => this.#closeWhenIdle(key, entry));
      return;
    }
    const slow = entry.missed || lastLoginMs >= SLOW_LOGIN_MS;
    const reusable = slow && clock.now() - entry.createdAt < REUSE_MS + 4 * lastLoginMs;
    const idleMs = Math.max(entry.closeAt - clock.now(), reusable ? IDLE_MS + lastLoginMs : 0);
    if (idleMs > 0) entry.cancelClose = clock.after(idleMs, () => this.#close(key, entry));
    else this.#close(key, entry);
  }

  #close(key: string, entry: Entry): void {
    this.#entries.delete(key);
    entry.cancelClose();
    entry.session.close();
  }
}

function isDisconnect(error: unknown): boolean {
  if (error instanceof TimeoutError || error instanceof PostgresError) return false;
  return sqlState(error)?.startsWith('57P') ?? true;
}
