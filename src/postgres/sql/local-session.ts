/** Connections to the local server: the persistent session, and separate ones for work that would block or alter it. */

import { type Client, escapeLiteral } from 'pg';
import type { Address } from '../../base/net/accepts.ts';
import type { LocalPostgresOptions } from '../options.ts';
import { databaseOf, type Parts, timeoutsOf } from '../parts.ts';
import { isFrozen } from '../probe/liveness.ts';
import { ANY_SESSION, clientConfig, initLocalSession, localTarget } from './connect.ts';
import { FALLBACK_DATABASE, isLoginRejected, lacksDatabase, Session, sqlState } from './session.ts';

/** The HA loop uses the persistent session, so its queries wait only this long for a login, ms. */
const LOGIN_WAIT_MS = 1000;

export type LocalSessionParts = Pick<
  Parts,
  'options' | 'places' | 'listen' | 'clock' | 'configuration'
> & {
  readonly postmaster: Pick<Parts['postmaster'], 'port'> &
    Partial<Pick<Parts['postmaster'], 'current'>>;
};

/** Returns the local server's current address. */
export async function presentTarget(parts: Omit<LocalSessionParts, 'clock'>): Promise<Address> {
  const { options, places, listen, configuration, postmaster } = parts;
  const configured = configuration.settings.parameters.unix_socket_directories;
  const present = { ...listen, port: postmaster.port ?? listen.port };
  return await localTarget(places, present, options.useUnixSocket ?? false, configured);
}

export type Changeable = { -readonly [K in keyof LocalPostgresOptions]: LocalPostgresOptions[K] };

/**
 * Switches to the fallback credentials, or returns false if there are none. A password changes both in the
 * configuration and in the server, in either order, so the daemon keeps the old and the new one.
 */
function swapSuperusers(options: Changeable): boolean {
  const { superuser, otherSuperuser } = options;
  if (otherSuperuser === undefined) return false;
  options.superuser = otherSuperuser;
  options.otherSuperuser = superuser;
  return true;
}

/** How often a session in template1 looks for its own. */
const RETURN_MS = 5000;

/** A server without `postgresql.database` still serves its clients, so the daemon must keep observing it. */
function databaseChoice(options: LocalPostgresOptions) {
  let isLacking = false;
  return {
    /** Each login tries the configured database first. */
    next(): string {
      const name = isLacking ? FALLBACK_DATABASE : databaseOf(options);
      isLacking = false;
      return name;
    },
    fallsBack(error: unknown): boolean {
      isLacking = lacksDatabase(sqlState(error));
      return isLacking;
    },
  };
}

/** A session in template1 makes CREATE DATABASE fail, so it ends once its own database is back. Never rejects. */
async function leaveFallback(
  { clock, options }: LocalSessionParts,
  session: Session,
  client: Client,
): Promise<void> {
  const ended = new AbortController();
  client.once('end', () => ended.abort());
  const isBack = `SELECT FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND datname = ${escapeLiteral(databaseOf(options))}`;
  for (;;) {
    await clock.wait(RETURN_MS, ended.signal);
    if (ended.signal.aborted) return;
    const rows = await session.query(isBack, RETURN_MS).catch(() => []);
    if (rows.length > 0) return await session.resetWhenIdle();
  }
}

/**
 * Creates a session that connects on first use.
 * @param settings libpq `options`; default: those of the persistent session
 */
export function localSession(
  parts: LocalSessionParts,
  onEnd: () => void,
  settings?: string,
  database?: string,
): Session {
  const { options, places, clock } = parts;
  const choice = databaseChoice(options);
  let tried = options.superuser;
  const session: Session = new Session({
    clock,
    loginMs: () => timeoutsOf(parts).stallMs,
    patienceMs: settings === undefined ? LOGIN_WAIT_MS : undefined,
    frozen: () => isFrozen(parts.postmaster.current?.() ?? null),
    target: async () => {
      const target = await presentTarget(parts);
      tried = options.superuser;
      const config = clientConfig(target, tried, database ?? choice.next(), options);
      return settings === undefined ? config : { ...config, options: `${ANY_SESSION} ${settings}` };
    },
    welcome: async (client) => {
      await initLocalSession(client, places);
      if (client.database !== (database ?? databaseOf(options)))
        void leaveFallback(parts, session, client);
    },
    onEnd,
    otherwise: (error) =>
      (database === undefined && choice.fallsBack(error)) ||
      // Another session may have been rejected at the same time, and have swapped the credentials already.
      (isLoginRejected(error) && (tried !== options.superuser || swapSuperusers(options))),
  });
  return session;
}

/** Creates a session for replication commands that connects on first use. */
export function localReplicationSession(parts: LocalSessionParts): Session {
  const { options, clock } = parts;
  const choice = databaseChoice(options);
  return new Session({
    clock,
    loginMs: () => timeoutsOf(parts).stallMs,
    target: async () => ({
      ...clientConfig(await presentTarget(parts), options.superuser, choice.next(), options),
      replication: 'database',
    }),
    otherwise: choice.fallsBack,
  });
}

/** A session for one piece of work. Its queries wait for a login up to `tenure.stall_timeout`. */
export function ownSession(parts: LocalSessionParts, settings: string, database?: string): Session {
  return localSession(parts, () => undefined, settings, database);
}
