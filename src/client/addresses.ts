/** Parses hosts, endpoints and connection strings. */
import { isIPv6 } from 'node:net';
import pg, { type PoolConfig } from 'pg';
import type { Host, ServerInfo } from './types.ts';
import { BOOLEAN, isObject, PORT, STRING, validate } from './validation.ts';

/** A PostgreSQL server, as `hosts` or a daemon describes it. */
export interface Member extends ServerInfo {
  readonly noloadbalance: boolean;
  readonly leader: boolean;
  readonly timeline: number | null;
}

export function addressOf({ host, port }: Omit<ServerInfo, 'name'>): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

function splitHost(text: string): Exclude<Host, string> {
  if (isIPv6(text)) return { host: text };
  const match = /^(?:\[(.+)\]|([^:]+))(?::([^:/]*))?$/.exec(text);
  return { host: match?.[1] ?? match?.[2] ?? '', port: match?.[3] };
}

export function parseHost(where: string, given: Host, defaultPort: number | string): Member {
  const parts = typeof given === 'string' ? splitHost(given.trim()) : given;
  const host = isObject(parts) && typeof parts.host === 'string' ? parts.host : '';
  if (!isIPv6(host) && !/^(?:[\w.-]+|\/.*)$/.test(host)) {
    throw new TypeError(`${where} must be "host:port" or { host, port }`);
  }
  const port = parts.port ?? defaultPort;
  validate(where, { ...parts, port }, { host: STRING, port: PORT, noloadbalance: BOOLEAN });
  const address = { host, port: Number(port) };
  return {
    ...address,
    name: addressOf(address),
    noloadbalance: parts.noloadbalance ?? false,
    leader: false,
    timeline: null,
  };
}

/** The URL of a daemon's `GET /cluster`, from its base URL or its `api_url`. */
export function clusterUrl(endpoint: unknown, defaultScheme = 'http'): URL | undefined {
  if (typeof endpoint !== 'string' && !(endpoint instanceof URL)) return undefined;
  const text = String(endpoint).trim();
  const absolute = text.includes('://') ? text : `${defaultScheme}://${text}`;
  if (!/^https?:/i.test(absolute) || !URL.canParse(absolute)) return undefined;
  const url = new URL(absolute);
  url.pathname = url.pathname.replace(/(?:\/patroni|\/cluster)?\/?$/, '/cluster');
  return url;
}

const URI =
  /^postgres(?:ql)?:\/\/(?:([^:/?]*)(?::([^/?]*))?@)?([^/?@]*)(?:\/([^?@]*))?(?:\?(.*))?$/;
const URI_PARAMETERS =
  /^(?:user|password|port|options|client_encoding|sslnegotiation|(?:fallback_)?application_name|(?:statement|query|lock|idle_in_transaction_session)_timeout)$/;

/** Like pg, takes a percent sign that starts no valid escape literally. */
function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** pg cannot parse a URI with several hosts, and would let its host override each server's. */
export function parseConnectionString(text: string): {
  hosts: string | undefined;
  config: PoolConfig;
} {
  const match = URI.exec(text);
  if (match === null) {
    throw new TypeError(
      'createCluster: connectionString must have the form postgres://user:password@host:port,host:port/database, with special characters percent-encoded',
    );
  }
  const [, user, password, hosts = '', database, query = ''] = match;
  const parameters = new URLSearchParams(query);
  const config: Record<string, unknown> = {};
  for (const [name, value] of Object.entries({ user, password, database })) {
    if (value) config[name] = decode(value);
  }
  for (const [name, value] of parameters) {
    if (URI_PARAMETERS.test(name)) config[name] = value;
    // pg interprets the TLS parameters. This client never connects.
    if (name.startsWith('ssl')) config.ssl ??= new pg.Client(`postgres:///?${query}`).ssl;
  }
  return { hosts: parameters.get('host') || decode(hosts) || undefined, config };
}
