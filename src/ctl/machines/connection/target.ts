/** Chooses the hosts and the port that an application connects to. Pure. */
import { invalid } from '../../../base/errors.ts';
import { accessListOf } from '../../../config/access.ts';
import type { Snapshot } from '../../../machines/cluster.ts';
import type { Machine } from '../../../machines/settings.ts';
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
  readonly replicas: boolean;
  /** No limit may end a healthy statement, even if a lost machine is then noticed late. */
  readonly longStatements?: boolean;
  /** PostgreSQL on each machine, for a driver that needs no proxy. */
  readonly servers: { readonly hosts: readonly string[]; readonly port: number };
  readonly user: string;
  readonly database: string;
  readonly caFile: string;
}

function textFrom(option: string, text: string): string {
  if (/^\P{Cc}+$/u.test(text)) return text;
  throw invalid(option, text, 'text without control characters');
}

const isWildcard = (name: string): boolean => name.startsWith('*');

export function targetOf(
  { address, cluster, layout, ports }: Machine,
  { registry, view }: Pick<Snapshot, 'registry' | 'view'>,
  options: ConnectionOptions,
): Target {
  const { direct = false, replicas = false, pgbouncer = false } = options;
  const addresses = registry.machines.flatMap((one) => (one.witness ? [] : one.address));
  const given = listFrom('--host', 'dns_names', options.host);
  if (given?.some(isWildcard)) throw invalid('--host', given.join(), 'names without *');
  // A name may lead to one machine only, which on the direct route need not have the wanted role.
  const names =
    direct || given
      ? []
      : (accessListOf(view, 'dns_names') ?? []).filter((one) => !isWildcard(one));
  const hosts = given ?? (names.length > 0 ? names : addresses);
  const [first] = hosts;
  if (first === undefined)
    throw new Error('no database machine is registered; see tenurectl member list');
  const own = pgbouncer ? undefined : cluster.former?.own_certificate;
  const caFile = own ? (own.sslrootcert ?? 'your-ca.crt') : layout.caCert;
  const proxyPort = pgbouncer ? ports.pgbouncer : replicas ? ports.replicas : ports.primary;
  return {
    hosts,
    fallback: names.length > 0 ? addresses : [],
    single: hosts === addresses && hosts.includes(address) ? address : first,
    port: direct ? ports.postgres : proxyPort,
    direct,
    replicas,
    longStatements: options.longStatements === true,
    servers: { hosts: direct ? hosts : addresses, port: ports.postgres },
    user: textFrom('--user', options.user ?? cluster.roles.superuser),
    database: textFrom('--dbname', options.dbname ?? 'postgres'),
    caFile: textFrom('--ca-file', options.caFile ?? caFile),
  };
}
