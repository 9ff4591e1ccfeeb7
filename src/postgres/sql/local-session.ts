/** Connections to the local server: the persistent session, and separate ones for work that would block or alter it. */

import type { LocalPostgresOptions } from '../options.ts';
import { databaseOf, type Parts, timeoutsOf } from '../parts.ts';
import { isFrozen } from '../probe/liveness.ts';
import {
  ANY_SESSION,
  clientConfig,
  initLocalSession,
  type LocalTarget,
  localTarget,
} from './connect.ts';
import { isLoginRejected, Session } from './session.ts';

/** The HA loop uses the persistent session, so its queries wait only this long for a login, ms. */
const LOGIN_WAIT_MS = 1000;

type Needed = Pick<Parts, 'options' | 'places' | 'listen' | 'clock' | 'configuration'> & {
  readonly postmaster: Pick<Parts['postmaster'], 'port'> &
    Partial<Pick<Parts['postmaster'], 'current'>>;
};

/** Returns the local server's current address. */
export async function presentTarget(parts: Omit<Needed, 'clock'>): Promise<LocalTarget> {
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

/**
 * Creates a session that connects on first use.
 * @param settings libpq `options`; default: those of the persistent session
 */
export function localSession(
  parts: Needed,
  onEnd: () => void,
  settings?: string,
  database?: string,
): Session {
  const { options, places, clock } = parts;
  let tried = options.superuser;
  return new Session({
    clock,
    loginMs: () => timeoutsOf(parts).stallMs,
    patienceMs: settings === undefined ? LOGIN_WAIT_MS : undefined,
    frozen: () => isFrozen(parts.postmaster.current?.() ?? null),
    target: async () => {
      const target = await presentTarget(parts);
      tried = options.superuser;
      const config = clientConfig(target, tried, database ?? databaseOf(options), options);
      return settings === undefined ? config : { ...config, options: `${ANY_SESSION} ${settings}` };
    },
    welcome: async (client) => await initLocalSession(client, places),
    onEnd,
    // Another session may have been rejected at the same time, and have swapped the credentials already.
    otherwise: (error) =>
      isLoginRejected(error) && (tried !== options.superuser || swapSuperusers(options)),
  });
}

/** Creates a session for replication commands that connects on first use. */
export function localReplicationSession(parts: Needed): Session {
  const { options, clock } = parts;
  return new Session({
    clock,
    loginMs: () => timeoutsOf(parts).stallMs,
    target: async () => ({
      ...clientConfig(await presentTarget(parts), options.superuser, databaseOf(options), options),
      replication: 'database',
    }),
  });
}

/** A session for one piece of work. Its queries wait for a login up to `tenure.stall_timeout`. */
export async function withOwnSession<T>(
  parts: Needed,
  settings: string,
  work: (session: Session) => Promise<T>,
): Promise<T> {
  const session = localSession(parts, () => undefined, settings);
  try {
    return await work(session);
  } finally {
    session.close();
  }
}
