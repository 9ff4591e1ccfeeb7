/** `tenurectl renew-pools`. It uses PgBouncer's consoles, and asks each machine's tenure-machine which pools to spare. */
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { pollUntil } from '../../base/wait.ts';
import { isOwnName } from '../../config/schema/pools.ts';
import type { Known } from '../../core/model/known.ts';
import type { Cluster } from '../../machines/cluster.ts';
import { readCatalog } from '../../machines/pgbouncer/catalog.ts';
import { lookupConnection, pgbouncerConsole } from '../../machines/pgbouncer/connection.ts';
import { reconnect } from '../../machines/pgbouncer/reconnect.ts';
import { askStatus } from '../../machines/protocol.ts';
import type { Machine } from '../../machines/settings.ts';
import type { Row } from '../../postgres/sql/session.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import type { PoolName } from '../../protocol/machine-services.ts';
import type { RenewPoolsOptions } from './arguments.ts';

/** tenure-machine looks at the pools once a second, so it reports a stale password for a moment after a new login. */
const LOGIN_WAIT = { limitMs: 8000, everyMs: 250 };

/** How long a machine's pools may take to have a moment without a server login. */
const LOGINS_MS = 15_000;
const UNKNOWN_RISK =
  "a pool whose role's password was set could not replace its connections; see tenurectl doctor";

interface Outcome {
  readonly isComplete: boolean;
  readonly text: string;
}

export async function renewPools(
  terminal: Terminal,
  cluster: Cluster,
  options: RenewPoolsOptions,
): Promise<void> {
  const { machine } = cluster;
  if (machine.witness) throw new Error('run this on a database machine');
  if (!machine.cluster.pgbouncer) throw new Error('PgBouncer is off, so there are no pools');
  if (options.dbname !== undefined) await requireDatabase(machine, options.dbname);
  const machines = (await cluster.read()).registry.machines.filter(({ witness }) => !witness);
  const outcomes = await Promise.all(
    machines.map(async ({ name, address }) => ({
      name,
      ...(await renewOn(machine, address, options).catch(whyUnreachable)),
    })),
  );
  for (const { name, text } of outcomes) terminal.say(`${name}: ${text}`);
  const left = outcomes.flatMap(({ name, isComplete }) => (isComplete ? [] : name));
  if (left.length > 0) throw new Error(`not all connections were renewed on ${left.join(', ')}`);
}

async function requireDatabase(machine: Machine, name: string): Promise<void> {
  const primary = lookupConnection(machine);
  const question = { chosenRoles: [], roles: [], databases: [] };
  const { databases } = await readCatalog(primary, question).finally(() => primary.close());
  if (!databases.includes(name)) throw new Error(`there is no database ${JSON.stringify(name)}`);
}

function whyUnreachable(error: unknown): Outcome {
  return /ECONNREFUSED|connection refused/i.test(messageOf(error))
    ? { isComplete: true, text: 'PgBouncer does not run, so it has no connections' }
    : { isComplete: false, text: `PgBouncer cannot be asked (${messageOf(error)})` };
}

/** The list must be from after the start of this command, because a migration may just have set a password. */
function awaitStalePasswords(
  machine: Machine,
  host: string,
  isChosen: (database: string) => boolean,
): Promise<Known<PoolName[]>> {
  const began = clock.now();
  const read = async (): Promise<Known<PoolName[]>> => {
    const sinceBegin = clock.now() - began;
    const status = await askStatus(machine, host);
    if (!status.known) return { known: false, why: 'its tenure-machine does not answer' };
    const { stalePasswords, stalePasswordsAgeMs: age = 0 } = status.value;
    if (stalePasswords === undefined || age > sinceBegin)
      return { known: false, why: "its tenure-machine has not read the roles' passwords" };
    return { known: true, value: stalePasswords.filter(({ database }) => isChosen(database)) };
  };
  return pollUntil(clock, LOGIN_WAIT, read, (stale) => stale.known && stale.value.length === 0);
}

async function renewOn(
  machine: Machine,
  host: string,
  { dbname, timeout }: RenewPoolsOptions,
): Promise<Outcome> {
  using admin = pgbouncerConsole(machine, host);
  // A database has several entries if it has a read route.
  const entries = await admin.show('DATABASES');
  const isChosen = (name: string): boolean =>
    dbname === undefined
      ? !isOwnName(name)
      : (entries.find((one) => one.name === name)?.database ?? name) === dbname;
  const stale = await awaitStalePasswords(machine, host, isChosen);
  const chosen = (await admin.show('SERVERS')).filter((one) => isChosen(one.database ?? ''));
  const names = [...new Set(chosen.flatMap(({ database }) => database ?? []))];
  if (!stale.known && names.length > 0)
    return {
      isComplete: false,
      text: `nothing was renewed, because ${stale.why}; ${UNKNOWN_RISK}`,
    };
  const stalePools = stale.known ? stale.value : [];
  const leftOut = await reconnect(admin, names, stale, LOGINS_MS);
  const isRenewed = ({ database }: Row): boolean =>
    isChosen(database ?? '') && !leftOut.includes(database ?? '');
  const servers = chosen.filter(isRenewed);
  const left = await pollUntil(
    clock,
    { limitMs: 1000 * timeout },
    async () =>
      (await admin.show('SERVERS')).filter((one) => isRenewed(one) && one.close_needed === '1'),
    (rows) => rows.length === 0,
  );
  const remarks = [
    ...[...Map.groupBy(left, ({ user, database }) => `${user} in ${database}`)].map(
      ([pool, rows]) =>
        `${pool} still has ${rows.length} in a transaction or session, which PgBouncer replaces afterwards`,
    ),
    ...leftOut
      .filter((name) => !stalePools.some(({ database }) => database === name))
      .map((name) => `${name} was left out, because a login to the server does not end`),
    ...stalePools.map(
      ({ database, role }) =>
        `${database} was left out, because no client has logged in as ${role} since its password was set; see tenurectl doctor`,
    ),
  ];
  const renewed = `server connections renewed: ${Math.max(0, servers.length - left.length)}`;
  return { isComplete: remarks.length === 0, text: [renewed, ...remarks].join('; ') };
}
