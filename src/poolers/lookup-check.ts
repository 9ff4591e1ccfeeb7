/** Checks that a pooler with `auth_user` finds its clients' passwords in every database of the cluster. */
import { TimeoutError } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { pollUntil } from '../base/wait.ts';
import { COPIED_ROLES_QUERY } from '../postgres/sql/pooler-lookup.ts';
import type { PoolerDiagnostics } from '../protocol/diagnostics.ts';
import type { Context } from './context.ts';
import type { PgBouncer } from './pgbouncer.ts';
import { noLoginInProgress } from './server-logins.ts';

/** No login begins after this time, so that the other diagnostics arrive. */
const BUDGET_MS = 1500;
const PARALLEL_LOGINS = 4;
const POLL_MS = 50;
/** PgBouncer refuses a client for an earlier failure, and only then tries another server login. */
const CACHED_FAILURE = /^server login has been failing/;
/** The lookup has worked, or the pooler does not serve this database of the cluster. */
const HARMLESS = /^no such (user|database)|^database ".*" does not exist/i;

/** @param paused a login to these would wait */
export async function checkLookup(
  { clock, logins }: Context,
  pooler: PgBouncer,
  paused: readonly string[],
): Promise<PoolerDiagnostics['lookup']> {
  const config = await pooler.config();
  if (!config.auth_user) return undefined;
  const { databases, roles } = await logins();
  if (config.auth_query === COPIED_ROLES_QUERY) {
    const users = new Set((await pooler.show('USERS')).map(({ name }) => name));
    return { failed: [], unchecked: [], missingRoles: roles.filter((role) => !users.has(role)) };
  }
  const named = pooler.endpoint.url.databases;
  const served = named.length > 0 ? named : databases;
  const queue = (config.auth_dbname ? [config.auth_dbname] : served)
    .filter((name) => !paused.includes(name))
    .values();
  const connected = new Set((await pooler.show('SERVERS')).map(({ database }) => database));
  const deadline = clock.now() + BUDGET_MS;
  const failed: { database: string; why: string }[] = [];
  const unchecked: string[] = [];
  const loginsEnd = (database: string): Promise<boolean> =>
    pollUntil(clock, { limitMs: deadline - clock.now(), everyMs: POLL_MS }, () =>
      noLoginInProgress(pooler, [database]),
    );
  const lookUp = (database: string): Promise<void> =>
    pooler.lookUpUnknownUser(database).catch(async (error: unknown) => {
      if (!CACHED_FAILURE.test(messageOf(error)) || !(await loginsEnd(database))) throw error;
      await pooler.lookUpUnknownUser(database);
    });
  const check = async (database: string): Promise<void> => {
    await lookUp(database).catch((error: unknown) => {
      const why = messageOf(error);
      const isHarmless = config.auth_dbname ? /^no such user/i.test(why) : HARMLESS.test(why);
      if (error instanceof TimeoutError) unchecked.push(database);
      else if (!isHarmless) failed.push({ database, why });
    });
    // The lookup's server connection would keep an unused database from being dropped or copied.
    // RECONNECT makes a login in progress fail, after which PgBouncer would refuse the next client.
    if (!connected.has(database) && (await loginsEnd(database)))
      await pooler.run('RECONNECT', database).catch(() => undefined);
  };
  const worker = async (): Promise<void> => {
    for (const database of queue)
      if (clock.now() < deadline) await check(database);
      else unchecked.push(database);
  };
  await Promise.all(Array.from({ length: PARALLEL_LOGINS }, worker));
  return { failed, unchecked, missingRoles: [] };
}
