/** The settings of the drivers that take a URL. Pure. */
import { isIPv6 } from 'node:net';
import { ipv6Groups } from '../../../base/net/networks.ts';
import {
  ANSWER_SECONDS,
  CONNECT_SECONDS,
  databaseOf,
  escaped,
  hostList,
  libpqParameters,
  namesAndAddresses,
  type Parameters,
  queryOf,
  readOnly,
  tls,
  wantedRole,
} from './parameters.ts';
import type { Target } from './target.ts';

export function urlOf(target: Target, hosts: readonly string[], parameters: Parameters): string {
  const { user, port } = target;
  return `postgresql://${escaped(user)}@${hostList(hosts, port)}/${escaped(databaseOf(target))}?${queryOf(parameters)}`;
}

export const libpq = (target: Target): string =>
  urlOf(target, target.hosts, libpqParameters(target));

/** lib/pq takes one host, and asyncpg would send any other parameter to the server, even connect_timeout. */
export const plainUrl = (target: Target): string =>
  urlOf(target, [target.single], { ...tls(target), ...readOnly(target) });

/** SQLAlchemy takes several hosts only as parameters, with a port for each. Before version 2.1 it does not decode the path. */
export function sqlalchemy(target: Target): string {
  const { user, hosts, port } = target;
  const database = databaseOf(target);
  const path = escaped(database) === database ? `${database}?` : `?dbname=${escaped(database)}&`;
  const servers = `host=${hosts.join(',')}&port=${hosts.map(() => port).join(',')}`;
  return `postgresql+psycopg2://${escaped(user)}@/${path}${servers}&${queryOf(libpqParameters(target))}`;
}

/**
 * pgx would send libpq's keepalives to the server. The hosts are a parameter, because Go cannot parse a URL with several
 * IPv6 addresses.
 */
export function pgx(target: Target): string {
  const parameters = {
    port: String(target.port),
    ...tls(target),
    connect_timeout: String(CONNECT_SECONDS),
    ...wantedRole(target),
    ...readOnly(target),
    ...(target.pooled && { default_query_exec_mode: 'cache_describe' }),
  };
  return urlOf(target, [], parameters).replace('?', `?host=${target.hosts.join(',')}&`);
}

/**
 * The driver tries only the first address of a name, and compares an IPv6 address with the certificate's as text.
 * Its connectTimeout ends with the TCP connection, so only loginTimeout limits the whole login.
 */
export function jdbc(target: Target): string {
  const { user, port, direct, replicas, longStatements } = target;
  const hosts = namesAndAddresses(target).map((host) =>
    isIPv6(host) ? ipv6Groups(host).join(':') : host,
  );
  const parameters = {
    ...tls(target),
    connectTimeout: '1',
    loginTimeout: String(ANSWER_SECONDS),
    ...(!longStatements && { socketTimeout: String(ANSWER_SECONDS) }),
    tcpKeepAlive: 'true',
    ...(direct && { targetServerType: replicas ? 'preferSecondary' : 'primary' }),
    ...readOnly(target),
    ...(target.pooled && { prepareThreshold: '0' }),
  };
  return `jdbc:postgresql://${hostList(hosts, port)}/${escaped(databaseOf(target))}?user=${escaped(user)}&${queryOf(parameters)}`;
}
