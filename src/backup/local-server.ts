/** Logins to this member's PostgreSQL, made the way the daemon makes its own. */

import { join } from 'node:path';
import type { Address } from '../base/net/accepts.ts';
import { backupFolder } from '../config/backup.ts';
import { postgresOptions } from '../config/component-options.ts';
import type { Config } from '../config/config.ts';
import { type Places, parseListen, placesOf } from '../postgres/options.ts';
import { ANY_SESSION, clientConfig, dataVersion, localTarget } from '../postgres/sql/connect.ts';
import { parseConninfo, toolLogin } from '../postgres/sql/conninfo.ts';
import { DEFAULT_LOGIN_MS, Session } from '../postgres/sql/session.ts';
import type { Task } from './task.ts';

/** On a busy disk, a WAL switch takes longer than the statement_timeout of the daemon's own session. */
const SETTINGS = `${ANY_SESSION} -c statement_timeout=${DEFAULT_LOGIN_MS} -c search_path=pg_catalog -c synchronous_commit=local`;

export function localPlaces({ clock }: Task, config: Config): Places {
  return placesOf({ ...postgresOptions(config), clock, log: () => undefined });
}

function addressOf(task: Task, config: Config): Promise<Address> {
  const { listen, useUnixSocket } = postgresOptions(config);
  return localTarget(localPlaces(task, config), parseListen(listen), useUnixSocket, undefined);
}

export function localSession(task: Task, config: Config): Session {
  const options = postgresOptions(config);
  return new Session({
    clock: task.clock,
    loginMs: () => DEFAULT_LOGIN_MS,
    target: async () => ({
      ...clientConfig(await addressOf(task, config), options.superuser, options.database, options),
      options: SETTINGS,
    }),
  });
}

/** pgBackRest has no options for a host or a password, but libpq reads these variables. */
export async function loginVariables(task: Task, config: Config): Promise<Record<string, string>> {
  const { database, superuser } = postgresOptions(config);
  const pgpass = join(backupFolder(config), 'pgpass');
  const { dsn, env } = await toolLogin(pgpass, database, superuser, await addressOf(task, config));
  const variables = [...parseConninfo(dsn)]
    .filter(([word]) => /^(host|service|ssl.*|gssencmode|channel_binding)$/.test(word))
    .map(([word, value]) => [`PG${word.replace('_', '').toUpperCase()}`, value]);
  // The session that starts a backup is idle until its end.
  const version = await dataVersion(localPlaces(task, config));
  const idle = version >= 14 ? ' -c idle_session_timeout=0' : '';
  return { ...Object.fromEntries(variables), ...env, PGOPTIONS: `-c statement_timeout=0${idle}` };
}
