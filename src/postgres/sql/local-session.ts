/** Connections to the local server: the kept one, and others for work that would block or change it. */

import type { LocalPostgresOptions } from '../options.ts';
import { databaseOf, type Parts, timeoutsOf } from '../parts.ts';
import { isFrozen } from '../probe/liveness.ts';
import {
  ANY_SESSION,
  clientConfig,
  type LocalTarget,
  localTarget,
  welcomeLocal,
} from './connect.ts';
import { isTurnedAway, Session } from './session.ts';

/** The HA loop uses the kept session, so its queries wait only this long for a login, ms. */
const KEPT_PATIENCE_MS = 1000;

type Needed = Pick<Parts, 'options' | 'places' | 'listen' | 'clock' | 'configuration'> & {
  readonly postmaster: Pick<Parts['postmaster'], 'port'> &
    Partial<Pick<Parts['postmaster'], 'current'>>;
};

/** Where our server can be reached now. */
export async function presentTarget(parts: Omit<Needed, 'clock'>): Promise<LocalTarget> {
  const { options, places, listen, configuration, postmaster } = parts;
  const configured = configuration.settings.parameters.unix_socket_directories;
  const present = { ...listen, port: postmaster.port ?? listen.port };
  return await localTarget(places, present, options.useUnixSocket ?? false, configured);
}

export type Changeable = { -readonly [K in keyof LocalPostgresOptions]: LocalPostgresOptions[K] };

/**
 * A password is changed in two places, the file and the server. Whichever comes first, the daemon has both, and the
 * other one has its turn. False: there is no other one.
 */
function takeTurns(options: Changeable): boolean {
  const { superuser, otherSuperuser } = options;
  if (otherSuperuser === undefined) return false;
  options.superuser = otherSuperuser;
  options.otherSuperuser = superuser;
  return true;
}

/**
 * Not yet connected.
 * @param settings libpq `options`; the kept session's when absent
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
    patienceMs: settings === undefined ? KEPT_PATIENCE_MS : undefined,
    frozen: () => isFrozen(parts.postmaster.current?.() ?? null),
    target: async () => {
      const target = await presentTarget(parts);
      tried = options.superuser;
      const config = clientConfig(target, tried, database ?? databaseOf(options), options);
      return settings === undefined ? config : { ...config, options: `${ANY_SESSION} ${settings}` };
    },
    welcome: async (client) => await welcomeLocal(client, places),
    onEnd,
    // Another session may have been turned away at the same time: that was the other one's turn already.
    otherwise: (error) =>
      isTurnedAway(error) && (tried !== options.superuser || takeTurns(options)),
  });
}

/** For replication commands. Not yet connected. */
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
