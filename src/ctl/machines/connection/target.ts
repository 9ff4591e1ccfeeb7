/** Chooses the hosts and the port that an application connects to. Pure. */

import type { X509Certificate } from 'node:crypto';
import { invalid } from '../../../base/errors.ts';
import { isObject, valueAt } from '../../../base/objects.ts';
import { accessListOf } from '../../../config/access.ts';
import { isPoolName } from '../../../config/schema/pools.ts';
import { isDrained } from '../../../core/model/drain.ts';
import type { Snapshot } from '../../../machines/cluster.ts';
import type { Entry } from '../../../machines/registry.ts';
import type { Machine } from '../../../machines/settings.ts';
import { namesIn } from '../../../machines/tls/company-certificate.ts';
import { isValidFor } from '../../../machines/tls/served-certificate.ts';
import { READ_SUFFIX } from '../../../protocol/poolers.ts';
import type { ConnectionOptions } from '../arguments.ts';
import { listFrom } from '../setup/access-options.ts';

export interface Target {
  readonly hosts: readonly string[];
  /** The machines' addresses, if `hosts` are the cluster's DNS names. */
  readonly fallback: readonly string[];
  /** For a driver that takes one host. */
  readonly single: string;
  readonly port: number;
  /** The driver must find the server of the right role itself. */
  readonly direct: boolean;
  /** The route is direct because `hosts` are at two sites. */
  readonly bothSites?: boolean;
  readonly replicas: boolean;
  /** `port` is PgBouncer's. Drivers must then name no prepared statement, because a machine's PgBouncer may be older than 1.21. */
  readonly pooled?: boolean;
  /** No limit may end a healthy statement, even if a lost machine is then noticed late. */
  readonly longStatements?: boolean;
  /** PostgreSQL on each machine, for a driver that needs no proxy. */
  readonly servers: { readonly hosts: readonly string[]; readonly port: number };
  readonly user: string;
  readonly database: string;
  /** The name of the database at `port`, if that is another. */
  readonly route?: string;
  readonly caFile: string;
}

function textFrom(option: string, text: string): string {
  if (/^\P{Cc}+$/u.test(text)) return text;
  throw invalid(option, text, 'text without control characters');
}

const isWildcard = (name: string): boolean => name.startsWith('*');

/** PgBouncer's name for a database on the replicas. */
function readRoute({ config }: Snapshot['view'], database: string): string {
  const pools = config.kind === 'valid' ? valueAt(config.values, ['tenure', 'pools']) : undefined;
  if (!isObject(pools) || Object.keys(pools).length === 0)
    throw new Error(
      'PgBouncer has no route for reads; run tenurectl edit-config -s tenure.pools.mode=transaction',
    );
  const route = database + READ_SUFFIX;
  if (isPoolName(database) && isPoolName(route)) return route;
  throw invalid(
    '--dbname',
    database,
    'with --pgbouncer --replicas, a short name of letters, digits and _ . -',
  );
}

/** A standby for reports may be hours behind. A drain sets the same tags, but ends. */
function isForReports(view: Snapshot['view'], { name, readOnly = false }: Entry): boolean {
  const tags = view.members.find((one) => one.name === name)?.tags;
  if (tags === undefined || isDrained(view, name)) return readOnly;
  return tags.nofailover && tags.noloadbalance;
}

/** The machine's address or, if only that is in the company's certificate, its host name. */
function hostIn(
  company: X509Certificate | null,
  { name, address }: Pick<Entry, 'name' | 'address'>,
): string {
  if (company === null || isValidFor(company, address)) return address;
  return namesIn(company).find((one) => `${one}.`.startsWith(`${name}.`)) ?? address;
}

/** The names that lead to any machine. A company's certificate that names no machine supplies them itself. */
function clusterNames(
  view: Snapshot['view'],
  company: X509Certificate | null,
  machines: readonly string[],
): string[] {
  const listed = (accessListOf(view, 'dns_names') ?? []).filter((one) => !isWildcard(one));
  if (company === null) return listed;
  const valid = listed.filter((one) => isValidFor(company, one));
  if (valid.length > 0 || machines.some((one) => isValidFor(company, one))) return valid;
  return namesIn(company).filter((one) => !isWildcard(one));
}

/** @param certificate the company's, if server.pem holds one */
export function targetOf(
  { name, address, cluster, layout, ports }: Machine,
  { registry, view }: Pick<Snapshot, 'registry' | 'view'>,
  options: ConnectionOptions,
  certificate: X509Certificate | null,
): Target {
  const { replicas = false, pgbouncer = false } = options;
  const own = pgbouncer ? undefined : cluster.former?.own_certificate;
  const company = own ? null : certificate;
  const hostOf = (one: Pick<Entry, 'name' | 'address'>): string => hostIn(company, one);
  // A proxy knows only the primary of its own site.
  const other = pgbouncer || options.host !== undefined ? undefined : registry.site?.other;
  // Only a proxy keeps reads from a standby that is far behind.
  const direct = options.direct === true || (other !== undefined && !replicas);
  const machines = registry.machines.filter(({ witness }) => !witness);
  const here = machines.flatMap((one) => (isForReports(view, one) ? [] : hostOf(one)));
  const there = (other?.machines ?? []).flatMap((one) => (one.readOnly ? [] : hostOf(one)));
  // A driver takes the first server that accepts writes, and the standby site does so in a drill.
  const servers = registry.site?.leads === false ? [...there, ...here] : [...here, ...there];
  const addresses = direct ? servers : machines.map(hostOf);
  const database = textFrom('--dbname', options.dbname ?? 'postgres');
  const given = listFrom('--host', 'dns_names', options.host);
  if (given?.some(isWildcard)) throw invalid('--host', given.join(), 'names without *');
  // A name may lead to one machine only, which on the direct route need not have the wanted role.
  const names = direct || given ? [] : clusterNames(view, company, addresses);
  const hosts = given ?? (names.length > 0 ? names : addresses);
  const [first] = hosts;
  if (first === undefined)
    throw new Error('no database machine is registered; see tenurectl member list');
  const issued = registry.site ? layout.sitesCert : layout.caCert;
  const usual = company ? layout.serverCa : issued;
  const self = hostOf({ name, address });
  const caFile = own ? (own.sslrootcert ?? 'your-ca.crt') : usual;
  const proxyPort = pgbouncer ? ports.pgbouncer : replicas ? ports.replicas : ports.primary;
  return {
    hosts,
    fallback: addresses.filter((one) => names.length > 0 && (!company || isValidFor(company, one))),
    single: hosts === addresses && hosts.includes(self) ? self : first,
    port: direct ? ports.postgres : proxyPort,
    direct,
    bothSites: other !== undefined,
    replicas,
    pooled: pgbouncer,
    longStatements: options.longStatements === true,
    servers: { hosts: direct ? hosts : servers, port: ports.postgres },
    user: textFrom('--user', options.user ?? cluster.roles.superuser),
    database,
    ...(pgbouncer && replicas && { route: readRoute(view, database) }),
    caFile: textFrom('--ca-file', options.caFile ?? caFile),
  };
}
