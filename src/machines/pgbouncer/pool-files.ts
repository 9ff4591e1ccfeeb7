/** The two files in which `tenure.pools` reaches PgBouncer. What the operator has set in pgbouncer.ini takes precedence. Pure. */
import { hasBehavior } from '../../base/program-versions.ts';
import {
  isPlainName,
  isPoolName,
  type OwnPoolSettings,
  type PoolSettings,
} from '../../config/schema/pools.ts';
import type { PoolShortage } from '../../protocol/machine-services.ts';
import { READ_SUFFIX } from '../../protocol/poolers.ts';
import type { Machine } from '../settings.ts';
import { FIRST_POOL_SETTINGS } from './config.ts';
import type { Setting } from './ini.ts';
import { type BusyPool, type Entry, poolSizes, type Sizes } from './pool-sizes.ts';

const HEADER = `; tenure-machine writes this file from tenure.pools. Change that with tenurectl edit-config.
; A setting or an entry in pgbouncer.ini overrides it on this machine.`;

export interface PoolFacts {
  /** Undefined: `tenure.pools` has been removed. The entries stay, because PgBouncer would disconnect their clients. */
  readonly settings: PoolSettings | undefined;
  readonly share: number;
  readonly databases: readonly string[];
  /** The roles in the settings that PostgreSQL lacks. */
  readonly absentRoles?: readonly string[];
  readonly busy: readonly BusyPool[];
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
  /** Empty without `tenure.pools`. */
  readonly sizes: Sizes['databases'];
  readonly shortage: PoolShortage | undefined;
  /** The settings that have no effect on this machine. */
  readonly remarks: readonly string[];
}

type Place = Pick<Machine, 'layout' | 'ports'>;
type Parameters = Readonly<Record<string, string | number | undefined | false>>;

function line(name: string, route: string, parameters: Parameters): string {
  const pairs = Object.entries(parameters).flatMap(([key, value]) =>
    value ? `${key}=${value}` : [],
  );
  return [name, '=', route, ...pairs].filter(Boolean).join(' ');
}

/** One lookup for the three sections of the operator's files. */
const ownValue = ({ own }: PoolFacts, section: string, name: string): string | undefined =>
  own.findLast((one) => one.section === section && one.name === name)?.value;

export function poolFiles(machine: Place, facts: PoolFacts): PoolFiles {
  const { settings, share, version } = facts;
  // The entries repeat that of `*`, with the operator's changes. Without it, the operator lists the databases.
  const route = ownValue(facts, 'databases', '*') ?? '';
  const ownNumber = (inRoute: string, global: string): number | undefined =>
    Number(
      new RegExp(`\\b${inRoute}=(\\d+)`).exec(route)?.[1] ?? ownValue(facts, 'pgbouncer', global),
    ) || undefined;
  const size = ownNumber('pool_size', 'default_pool_size') ?? settings?.size;
  const ownLimit =
    ownNumber('max_db_connections', 'max_db_connections') ?? Number.POSITIVE_INFINITY;
  const readRoute = route.replace(
    new RegExp(`\\bport=${machine.ports.primary}\\b`),
    `port=${machine.ports.replicas}`,
  );
  const entries = route === '' ? [] : entriesOf(facts, readRoute !== route);
  const unnamed = route === '' ? [] : facts.databases.filter((name) => !isPlainName(name));
  const sizes =
    settings &&
    poolSizes(
      { size, roles: settings.roles },
      [...entries, ...unnamed.map((name) => ({ name, dbname: name }))],
      alike(facts.busy, unnamed),
      share,
    );
  const limitsClients = hasBehavior('limitsClientsOfPools', version);
  const databaseLines = entries.map(({ name, dbname, mode, max_clients: clients }) => {
    const allotted = sizes?.databases.get(name);
    return line(name, name === dbname ? route : readRoute, {
      dbname: name !== dbname && dbname,
      pool_mode: mode,
      pool_size: allotted?.size,
      max_db_connections: allotted && Math.min(allotted.limit, ownLimit),
      max_db_client_connections: limitsClients && clients,
    });
  });
  const ofRole = new Map(Object.entries(settings?.roles ?? {}));
  const roles = [...new Set([...facts.formerRoles, ...ofRole.keys()])]
    .filter((role) => whyNoRole(facts, role) === null)
    .sort();
  const sizeKey = hasBehavior('sizesPoolsOfRoles', version) ? 'pool_size' : 'max_user_connections';
  const roleLines = roles.map((role) =>
    line(role, '', {
      pool_mode: ofRole.get(role)?.mode,
      [sizeKey]: sizes?.roles.get(role),
      max_user_client_connections: limitsClients && ofRole.get(role)?.max_clients,
    }),
  );
  const ofUnnamed = sizes?.databases.get(unnamed[0] ?? '');
  const chosen = { ...settings, size: ofUnnamed?.size ?? settings?.size };
  const defaultLines = [
    ...FIRST_POOL_SETTINGS.map(({ key, name, first }) => [name, chosen[key] ?? first] as const),
    ['max_db_connections', ofUnnamed?.limit] as const,
  ].flatMap(([name, value]) =>
    value && ownValue(facts, 'pgbouncer', name) === undefined ? `${name} = ${value}` : [],
  );
  return {
    defaults: [HEADER, ...defaultLines, ''].join('\n'),
    pools: [HEADER, '[databases]', ...databaseLines, '[users]', ...roleLines, ''].join('\n'),
    sizes: sizes?.databases ?? new Map(),
    shortage: sizes && sizes.needed > share ? { needed: sizes.needed, share } : undefined,
    remarks: [...remarksOn(machine, facts, entries)],
  };
}

/** The databases that can have no entry all get PgBouncer's defaults, so each counts as busy with the roles of all. */
function alike(busy: readonly BusyPool[], unnamed: readonly string[]): BusyPool[] {
  const isUnnamed = ({ database }: BusyPool): boolean => unnamed.includes(database);
  const roles = [...new Set(busy.filter(isUnnamed).map(({ role }) => role))];
  return [
    ...busy.filter((pool) => !isUnnamed(pool)),
    ...unnamed.flatMap((database) => roles.map((role) => ({ database, role, held: 0 }))),
  ];
}

function entriesOf(facts: PoolFacts, hasReadRoute: boolean): Entry[] {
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
