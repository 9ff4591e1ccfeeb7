/** Turns the options of createCluster() into complete settings. */
import { Socket } from 'node:net';
import { type ConnectionOptions, createSecureContext } from 'node:tls';
import pg, { type ClientConfig, type PoolConfig } from 'pg';
import { clusterUrl, type Member, parseConnectionString, parseHost } from './addresses.ts';
import { describe } from './errors.ts';
import type { ClusterOptions, ServerInfo } from './types.ts';
import {
  BOOLEAN,
  FUNCTION,
  integer,
  isObject,
  LIMIT,
  OBJECT,
  orDigits,
  PORT,
  type Rule,
  type Rules,
  STRING,
  validate,
} from './validation.ts';

export interface Settings {
  readonly hosts: readonly Member[];
  readonly endpoints: readonly URL[];
  readonly endpointTls: ConnectionOptions;
  readonly endpointToken: string | undefined;
  readonly pool: PoolConfig;
  readonly failoverTimeoutMillis: number;
  readonly maxWaiting: number;
  readonly checkIntervalMillis: number;
  readonly checkTimeoutMillis: number;
  readonly maxLagBytes: number;
  readonly maxLagMillis: number;
  readonly readYourWrites: boolean;
}

const COUNT = orDigits(integer(0));
const TIMEOUT: Rule = [COUNT[0], (value) => value === false || COUNT[1](value)];
const LIST: Rule = [
  'a non-empty array or a comma-separated string',
  (value) => (typeof value === 'string' || Array.isArray(value)) && value.length > 0,
];
const TOKEN: Rule = [
  'a token as tenurectl token create prints it',
  (value) => typeof value === 'string' && /^[\x21-\x7e]*$/.test(value.trim()),
];
const UNSUPPORTED: Rule = ['left out: this option of pg is not supported', (value) => !value];

export const CALL_RULES: Rules = { failoverTimeoutMillis: integer(0) };
export const WRITE_RULES: Rules = { ...CALL_RULES, idempotent: BOOLEAN };
export const READ_RULES: Rules = {
  ...CALL_RULES,
  maxLagBytes: LIMIT,
  maxLagMillis: LIMIT,
  readYourWrites: BOOLEAN,
};

const POOL_RULES: Rules = {
  user: STRING,
  password: ['a string or a function', (value) => ['string', 'function'].includes(typeof value)],
  database: STRING,
  port: PORT,
  ssl: [
    'true, false or an object',
    (value) =>
      typeof value === 'boolean' || isObject(value) || value === 'true' || value === 'no-verify',
  ],
  sslnegotiation: STRING,
  enableChannelBinding: BOOLEAN,
  scramMaxIterations: COUNT,
  options: STRING,
  application_name: STRING,
  fallback_application_name: STRING,
  client_encoding: STRING,
  statement_timeout: TIMEOUT,
  query_timeout: TIMEOUT,
  lock_timeout: TIMEOUT,
  idle_in_transaction_session_timeout: TIMEOUT,
  connectionTimeoutMillis: TIMEOUT,
  idleTimeoutMillis: TIMEOUT,
  keepAlive: BOOLEAN,
  keepAliveInitialDelayMillis: COUNT,
  max: orDigits(integer(1)),
  min: COUNT,
  maxUses: orDigits(LIMIT),
  maxLifetimeSeconds: orDigits(LIMIT),
  allowExitOnIdle: BOOLEAN,
  binary: BOOLEAN,
  types: OBJECT,
  stream: FUNCTION,
  log: FUNCTION,
  onConnect: FUNCTION,
  verify: FUNCTION,
};

const CLUSTER_RULES: Rules = {
  ...POOL_RULES,
  ...READ_RULES,
  endpoints: LIST,
  endpointTls: OBJECT,
  endpointToken: TOKEN,
  hosts: LIST,
  connectionString: STRING,
  maxWaiting: integer(1),
  checkIntervalMillis: integer(1),
  checkTimeoutMillis: integer(1),
  Client: UNSUPPORTED,
  Promise: UNSUPPORTED,
  pipeline: UNSUPPORTED,
};

function listOf<T>(list: string | readonly T[] | undefined): readonly (string | T)[] {
  return typeof list === 'string' ? list.split(',') : (list ?? []);
}

function endpointsOf({ endpoints, endpointTls }: ClusterOptions): URL[] {
  try {
    if (endpointTls) createSecureContext(endpointTls);
  } catch (error) {
    throw new TypeError(`createCluster: endpointTls is not usable: ${describe(error)}`);
  }
  return listOf(endpoints).map((endpoint, index) => {
    const url = clusterUrl(endpoint, endpointTls ? 'https' : 'http');
    if (url !== undefined) return url;
    throw new TypeError(`createCluster: endpoints[${index}] must be an http or https URL`);
  });
}

/**
 * PostgreSQL reports a cancelled synchronous wait only as a WARNING. A startup option overrides the
 * level set for the server, database or role, and survives RESET ALL.
 */
function withWarnings(startupOptions: string): string {
  const raised = startupOptions.replace(
    /(client.min.messages=)(?:error|fatal|panic)/gi,
    '$1warning',
  );
  return `-c client_min_messages=notice ${raised}`;
}

function poolOf(options: ClusterOptions, fromUri: PoolConfig = {}): PoolConfig {
  validate('createCluster: connectionString', fromUri, POOL_RULES);
  const given = Object.entries(options).filter(
    ([name, value]) => name in POOL_RULES && value !== undefined,
  );
  const pool: PoolConfig = {
    // Ends a query whose server was rebooted without closing the connection.
    keepAlive: true,
    keepAliveInitialDelayMillis: 10_000,
    ...Object.fromEntries(given),
    ...fromUri,
  };
  // The constructor throws on contradictory options. This client never connects.
  new pg.Client({ ...pool, stream: () => new Socket() });
  return { ...pool, options: withWarnings(pool.options ?? process.env.PGOPTIONS ?? '') };
}

/** Read for each new connection, so that a changed `pool.options.password` takes effect. */
export function clientConfigOf({ pool }: Settings, { host, port }: ServerInfo): ClientConfig {
  return { ...pool, password: pool.password, host, port };
}

export function settingsOf(options: ClusterOptions): Settings {
  validate('createCluster', options, CLUSTER_RULES);
  if (options.endpoints && options.hosts) {
    throw new TypeError('createCluster: set either endpoints or hosts, not both');
  }
  const uri = options.connectionString
    ? parseConnectionString(options.connectionString)
    : undefined;
  const hosts = options.endpoints ? [] : (options.hosts ?? uri?.hosts);
  if (hosts === undefined) {
    throw new TypeError(
      'createCluster: set endpoints (REST URLs of the daemons) or hosts (PostgreSQL addresses)',
    );
  }
  const pool = poolOf(options, uri?.config);
  const port = pool.port ?? (process.env.PGPORT || 5432);
  return {
    hosts: listOf(hosts).map((host, index) =>
      parseHost(`createCluster: hosts[${index}]`, host, port),
    ),
    endpoints: endpointsOf(options),
    endpointTls: options.endpointTls ?? {},
    endpointToken: options.endpointToken?.trim() || undefined,
    pool,
    failoverTimeoutMillis: options.failoverTimeoutMillis ?? 60_000,
    maxWaiting: options.maxWaiting ?? 10_000,
    checkIntervalMillis: options.checkIntervalMillis ?? 1000,
    checkTimeoutMillis: options.checkTimeoutMillis ?? 3000,
    maxLagBytes: options.maxLagBytes ?? 16 * 2 ** 20,
    maxLagMillis: options.maxLagMillis ?? 30_000,
    readYourWrites: options.readYourWrites ?? false,
  };
}
