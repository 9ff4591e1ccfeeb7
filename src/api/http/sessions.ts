/**
 * The dashboard's sessions, which spare a browser from storing a password or token. A session stands for an
 * Authorization header that is checked with every request, so it ends with its password or token.
 */
import { randomBytes } from 'node:crypto';
import type { Clock } from '../../base/clock.ts';

/** Not a cookie, which a browser would also send to every other port of the host. */
export const SESSION_HEADER = 'tenure-session';

const IDLE_MS = 12 * 3_600_000;
/** The limit is per user, so that a viewer cannot evict other users' sessions. */
const MOST_SESSIONS = 100;

interface Session {
  readonly user: string;
  readonly authorization: string;
  usedAt: number;
}

export class Sessions {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #byId = new Map<string, Session>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** @returns the id, which is a secret */
  open(user: string, authorization: string): string {
    for (const [id, session] of this.#byId) if (this.#hasExpired(session)) this.close(id);
    const own = [...this.#byId]
      .filter(([, session]) => session.user === user)
      .sort(([, a], [, b]) => b.usedAt - a.usedAt);
    for (const [id] of own.slice(MOST_SESSIONS - 1)) this.close(id);
    const id = randomBytes(32).toString('base64url');
    this.#byId.set(id, { user, authorization, usedAt: this.#clock.now() });
    return id;
  }

  /** Undefined: the session is unknown or has expired. */
  authorizationOf(id: string): string | undefined {
    const session = this.#byId.get(id);
    if (session === undefined || this.#hasExpired(session)) return undefined;
    session.usedAt = this.#clock.now();
    return session.authorization;
  }

  close(id: string): void {
    this.#byId.delete(id);
  }

  #hasExpired({ usedAt }: Session): boolean {
    return this.#clock.now() - usedAt > IDLE_MS;
  }
}
