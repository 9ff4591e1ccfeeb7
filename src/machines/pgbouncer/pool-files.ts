/**
 * Renders the two files through which `tenure.pools` reaches PgBouncer. What the operator has set in pgbouncer.ini
 * takes precedence. Pure.
 */
import { hasBehavior } from '../../base/program-versions.ts';
import {
  isOwnName,
  isPlainName,
  isPoolName,
  type OwnPoolSettings,
  type PoolSettings,
} from '../../config/schema/pools.ts';
import { READ_SUFFIX } from '../../protocol/poolers.ts';
import { QUEUED_LOGIN_SECONDS, queueHosts } from '../haproxy/login-queue.ts';
import { localAddress } from '../layout.ts';
import type { Machine } from '../settings.ts';
import { FIRST_POOL_SETTINGS } from './config.ts';
import type { Setting } from './ini.ts';
import { DEFAULT_SIZE, type Entry, type Sizes, type SizingFacts } from './pool-sizes.ts';
import { UNNAMED } from './usage.ts';

const HEADER = `; tenure-machine writes this file from tenure.pools. Change that with tenurectl edit-config.
; A setting or an entry in pgbouncer.ini overrides it on this machine.`;

/** Short enough that a database which is rarely used holds no connection most of the time. */
const IDLE_SECONDS = 30;
/**
 * Sessions on the read route are made read-only, because that route leads to the primary while no standby takes reads.
 */
const READ_ONLY = 'SET default_transaction_read_only = on';

/** A server connection serves many clients, so only its application_name can say whose statement it runs. */
const LOG_LINES = ['log_connections = 1', 'application_name_add_host = 1'];

export interface PoolFacts {
  /** Undefined: `tenure.pools` is not set. The entries stay, because PgBouncer would disconnect their clients. */
  readonly settings: PoolSettings | undefined;
  /** `tenure.log_connections`. */
  readonly logsConnections: boolean;
  readonly databases: readonly string[];
  /** The entries lead through HAProxy's login queue. */
  readonly isQueued?: boolean;
  /** The roles in the settings that PostgreSQL lacks. */
  readonly absentRoles?: readonly string[];
  /** Of the running PgBouncer. */
  readonly version: string;
  /** The lines of pgbouncer.ini, and of the operator's files that it includes. */
  readonly own: readonly Setting[];
  /** The roles that the file has now. PgBouncer keeps a role's settings if its line is merely removed. */
  readonly formerRoles: readonly string[];
  /** The roles in `auth_file`. */
  readonly listedRoles: readonly string[];
}

export interface PoolFiles {
  readonly defaults: string;
  readonly pools: string;
  /** The settings that have no effect on this machine. */
  readonly remarks: readonly string[];
}

/** What the settings and the operator's files allow. */
export type PoolRules = Pick<SizingFacts, 'size' | 'roleSizes' | 'entries'>;

type Place = Pick<Machine, 'address' | 'layout' | 'ports'>;
type Parameters = Readonly<Record<string, string | number | undefined | false>>;

function line(name: string, route: string, parameters: Parameters): string {
  const pairs = Object.entries(parameters).flatMap(([key, value]) =>
    value ? `${key}=${value}` : [],
  );
  return [name, '=', route, ...pairs].filter(Boolean).join(' ');
}

/**
 * The value that the operator's files give a name in `[pgbouncer]`, `[databases]` or `[users]`. The last one counts.
 */
const ownValue = ({ own }: PoolFacts, section: string, name: string): string | undefined =>
  own.findLast((one) => one.section === section && one.name === name)?.value;

/**
 * The connection string of the entry `*`, which every generated entry repeats. Empty: the operator has removed `*`, and
 * lists the databases by hand.
 */
const routeOf = (facts: PoolFacts): string => ownValue(facts, 'databases', '*') ?? '';

/** Null: `*` does not lead to this machine's HAProxy. */
function readRouteOf({ ports }: Place, facts: PoolFacts): string | null {
  const primary = new RegExp(`\\bport=${ports.primary}\\b`);
  if (!primary.test(routeOf(facts))) return null;
  const route = routeOf(facts).replace(primary, `port=${ports.replicas}`);
  const ownQuery = /\bconnect_query\s*=\s*'/;
  return ownQuery.test(route)
    ? route.replace(ownQuery, `$&${READ_ONLY}; `)
    : `${route} connect_query='${READ_ONLY}'`;
}

/** Null: the entries do not use the queue, or `*` does not lead to this machine's HAProxy in the way that `init` wrote. */
function queuedRoutes(machine: Place, facts: PoolFacts): Record<'writes' | 'reads', string> | null {
  const { address, ports } = machine;
  const via = (host: string, port: number): string => `host=${host} port=${port}`;
  const local = (port: number): string => via(localAddress(address), port);
  const [route, readRoute] = [routeOf(facts), readRouteOf(machine, facts)];
  if (!facts.isQueued || readRoute === null || !route.includes(local(ports.primary))) return null;
  const { writes, reads } = queueHosts(machine);
  return {
    writes: route.replace(local(ports.primary), via(writes, ports.agent)),
    reads: readRoute.replace(local(ports.replicas), via(reads, ports.agent)),
  };
}

export const usesQueue = (machine: Place, facts: PoolFacts): boolean =>
  queuedRoutes(machine, facts) !== null;

/**
 * Whether the operator has added entries to `[databases]`. PgBouncer's defaults apply to those too, so the defaults
 * cannot then be used to limit other databases.
 */
const hasOwnEntries = ({ own }: PoolFacts): boolean =>
  own.some(({ section, name }) => section === 'databases' && name !== '*' && !isOwnName(name));

export function poolRules(machine: Place, facts: PoolFacts): PoolRules {
  const { settings, databases } = facts;
  const route = routeOf(facts);
  const ownNumber = (inRoute: string, global: string): number | undefined =>
    Number(
      new RegExp(`\\b${inRoute}=(\\d+)`).exec(route)?.[1] ?? ownValue(facts, 'pgbouncer', global),
    ) || undefined;
  const most = ownNumber('max_db_connections', 'max_db_connections');
  const unnamed =
    route === '' || hasOwnEntries(facts)
      ? 0
      : databases.filter((name) => !isPlainName(name)).length;
  const entries: Entry[] = entriesOf(machine, facts);
  // An unnamed database is one whose name pgbouncer.ini cannot hold. All of them count as one entry, although PgBouncer
  // applies the limit to each, so several of them get only a small limit.
  if (unnamed > 0)
    entries.push({ name: UNNAMED, dbname: UNNAMED, ...(unnamed > 1 && { most: DEFAULT_SIZE }) });
  return {
    size: ownNumber('pool_size', 'default_pool_size') ?? settings?.size,
    roleSizes: new Map(
      Object.entries(settings?.roles ?? {}).flatMap(([role, { size }]) =>
        size === undefined || whyNoRole(facts, role) !== null ? [] : [[role, size] as const],
      ),
    ),
    entries: entries.map((entry) => ({ ...entry, ...(most && { most }) })),
  };
}

/** @param sizes undefined without `tenure.pools` */
export function poolFiles(machine: Place, facts: PoolFacts, sizes: Sizes | undefined): PoolFiles {
  const { settings, version, logsConnections } = facts;
  const entries = entriesOf(machine, facts);
  const queued = queuedRoutes(machine, facts);
  const route = queued?.writes ?? routeOf(facts);
  const readRoute = queued?.reads ?? readRouteOf(machine, facts) ?? '';
  const limitsClients = hasBehavior('limitsClientsOfPools', version);
  const databaseLines = entries.map(({ name, dbname, mode, max_clients: clients }) =>
    line(name, name === dbname ? route : readRoute, {
      dbname: name !== dbname && dbname,
      pool_mode: mode,
      pool_size: sizes?.databases.get(name)?.size,
      max_db_connections: sizes?.databases.get(name)?.limit,
      max_db_client_connections: limitsClients && clients,
    }),
  );
  // After a switchover, the daemon tests each route through an entry of its own.
  if (queued !== null)
    databaseLines.push(line('tenure_probe_queue', route, { dbname: 'postgres' }));
  const limited = [...(sizes?.roleLimits?.keys() ?? [])].filter(isPoolName);
  const ofRole = new Map(Object.entries(settings?.roles ?? {}));
  const roles = [...new Set([...facts.formerRoles, ...ofRole.keys(), ...limited])]
    .filter((role) => whyNoRole(facts, role) === null)
    .sort();
  const roleLines = roles.map((role) =>
    line(role, '', {
      pool_mode: ofRole.get(role)?.mode,
      ...roleLimitsOf(version, sizes?.roles.get(role), sizes?.roleLimits?.get(role)),
      max_user_client_connections: limitsClients && ofRole.get(role)?.max_clients,
    }),
  );
  const ofUnnamed = sizes?.databases.get(UNNAMED);
  const chosen = { ...settings, size: ofUnnamed?.size ?? settings?.size };
  const defaultLines = Object.entries({
    ...Object.fromEntries(
      FIRST_POOL_SETTINGS.map(({ key, name, first }) => [name, chosen[key] ?? first]),
    ),
    max_db_connections: ofUnnamed?.limit,
    server_idle_timeout: settings && IDLE_SECONDS,
    // A login that times out makes PgBouncer turn the pool's new clients away.
    server_connect_timeout: queued === null ? undefined : QUEUED_LOGIN_SECONDS,
  }).flatMap(([name, value]) =>
    value !== undefined && ownValue(facts, 'pgbouncer', name) === undefined
      ? `${name} = ${value}`
      : [],
  );
  return {
    defaults: [HEADER, ...defaultLines, ...(logsConnections ? LOG_LINES : []), ''].join('\n'),
    pools: [HEADER, '[databases]', ...databaseLines, '[users]', ...roleLines, ''].join('\n'),
    remarks: [...remarksOn(machine, facts, entries)],
  };
}

/** @param size of each of the role's pools @param most of all together */
function roleLimitsOf(version: string, size?: number, most?: number): Parameters {
  if (hasBehavior('sizesPoolsOfRoles', version))
    return { pool_size: size, max_user_connections: most };
  return { max_user_connections: size && most ? Math.min(size, most) : (size ?? most) };
}

function entriesOf(machine: Place, facts: PoolFacts): Entry[] {
  if (routeOf(facts) === '') return [];
  const hasReadRoute = readRouteOf(machine, facts) !== null;
  const { databases, settings } = facts;
  const named = new Map(Object.entries(settings?.databases ?? {}));
  const taken = new Set(databases);
  return databases
    .filter(isPoolName)
    .flatMap((dbname) => {
      const read = `${dbname}${READ_SUFFIX}`;
      const names = hasReadRoute && !taken.has(read) ? [dbname, read] : [dbname];
      return names.map((name) => ({ name, dbname, ...named.get(dbname), ...named.get(name) }));
    })
    .filter(({ name }) => isPoolName(name))
    .filter(({ dbname, name }) =>
      // The operator's entry may lead to another database or server, which a read route must not contradict.
      [dbname, name].every((one) => ownValue(facts, 'databases', one) === undefined),
    );
}

function whyNoRole(facts: PoolFacts, role: string): string | null {
  const { version, listedRoles } = facts;
  if (ownValue(facts, 'users', role) !== undefined) return 'pgbouncer.ini has that role';
  return hasBehavior('sizesPoolsOfRoles', version) || listedRoles.includes(role)
    ? null
    : `PgBouncer ${version} needs the role in auth_file`;
}

function* remarksOn(
  { layout }: Place,
  facts: PoolFacts,
  entries: readonly Entry[],
): Generator<string> {
  const { settings = {}, version, databases } = facts;
  const ignored = (key: string, why: string): string => `tenure.pools.${key} has no effect: ${why}`;
  for (const { key, name, first } of FIRST_POOL_SETTINGS)
    if ((settings[key] ?? first) !== first && ownValue(facts, 'pgbouncer', name) !== undefined)
      yield ignored(key, `${layout.pgbouncer} sets ${name}`);
  const unnamed = databases.filter((name) => !isPlainName(name));
  if (facts.settings !== undefined && unnamed.length > 0 && hasOwnEntries(facts))
    yield `tenure.pools does not limit ${JSON.stringify(unnamed[0])}: pgbouncer.ini cannot hold that name, and its defaults would also limit your own entries`;
  const whyNoDatabase = (name: string): string | null => {
    if (entries.some((one) => one.name === name)) return null;
    if (!databases.includes(name)) return 'there is no such database yet';
    return 'pgbouncer.ini has that database, or lacks the entry *';
  };
  const whyIgnored = (role: string): string | null =>
    facts.absentRoles?.includes(role) ? 'there is no such role yet' : whyNoRole(facts, role);
  for (const section of ['databases', 'roles'] as const)
    for (const [name, pool] of Object.entries<OwnPoolSettings>(settings[section] ?? {})) {
      const why = section === 'roles' ? whyIgnored(name) : whyNoDatabase(name);
      if (why !== null) yield ignored(`${section}.${name}`, why);
      else if (pool.max_clients !== undefined && !hasBehavior('limitsClientsOfPools', version))
        yield ignored(`${section}.${name}.max_clients`, `PgBouncer ${version} is older than 1.24`);
    }
}
