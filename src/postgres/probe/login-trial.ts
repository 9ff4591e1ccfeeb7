/** One new login to the local server, and what its failure means for other clients. */
import type { BrokenPart } from '../../core/model/broken-logins.ts';
import type { Parts } from '../parts.ts';
import { LoginPending } from '../postgres.ts';
import { ownSession, presentTarget } from '../sql/local-session.ts';
import { brokenPart, failedLogin, isShortage } from '../sql/server-errors.ts';
import type { Session } from '../sql/session.ts';
import type { LoginTrial } from './login-watch.ts';
import { ping } from './ping.ts';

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

export class LocalLoginTrial implements LoginTrial {
  readonly #parts: Parts;
  #session: Session | null = null;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  async run(): ReturnType<LoginTrial['run']> {
    const error = await this.#logIn();
    if (error === null) return 'worked';
    const failed = failedLogin(this.#parts.options.superuser.username, error);
    if (failed === null) return null;
    if (error instanceof LoginPending) return { ...failed, error: `no answer in ${ANSWER_MS} ms` };
    if (isShortage(error)) return { ...failed, shortage: true };
    if (failed.sqlState === null && (await this.#cannotFork()))
      return { ...failed, error: 'PostgreSQL cannot fork a new process', shortage: true };
    const broken = await this.#brokenForEveryone(error);
    return { ...failed, ...(broken && { broken }) };
  }

  cancel(): void {
    this.#session?.close();
    this.#session = null;
  }

  /** The postmaster reports this in a form that the driver cannot read. */
  async #cannotFork(): Promise<boolean> {
    const target = await presentTarget(this.#parts).catch(() => null);
    return target !== null && (await ping(target, this.#parts.clock, QUERY_MS)) === 'cannot-fork';
  }

  /** Applications are not affected by a setting of the daemon's role, or by damage to the daemon's database alone. */
  async #brokenForEveryone(error: unknown): Promise<BrokenPart | null> {
    const part = brokenPart(error);
    if (part !== 'files') return part;
    const { session } = this.#parts;
    const [scope] = session.connected
      ? await session.query(SCOPE_SQL, QUERY_MS).catch(() => [])
      : [];
    const isCancelled = this.#session === null;
    if (scope?.own === 't' || isCancelled) return null;
    return brokenPart(await this.#logIn(scope?.other ?? 'template1'));
  }

  /** Returns the error, or null. */
  async #logIn(database?: string): Promise<unknown> {
    const session = ownSession(this.#parts, SETTINGS, database);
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
