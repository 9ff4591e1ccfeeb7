/** Derives the options for etcd, PostgreSQL, the REST API and the watchdog from the configuration. */

import type { Credentials } from '../base/net/http.ts';
import type { TlsNames } from '../base/net/tls.ts';
import { isObject, type Tree } from '../base/objects.ts';
import { PATRONI_PROTOCOL_VERSION } from '../base/version.ts';
import { bracketed } from '../core/model/address.ts';
import type { WatchdogPolicy } from '../core/model/watchdog.ts';
import type { BootstrapMethod, Credentials as RoleCredentials } from '../postgres/options.ts';
import type { Config } from './config.ts';
import { methodOf } from './custom-methods.ts';
import { defaultRestLogin, type Roles, withDerivedKey } from './defaults.ts';
import { type Address, addressText, type ListenAddress, parseAddress } from './schema/address.ts';
import { ROLE_KEYS } from './schema/postgresql.ts';
import { parseBoolean, settingText, toolOptionList } from './schema/values.ts';

/** The options of the etcd client. */
export interface StoreOptions {
  /** `http://host:port`; all http or all https. */
  readonly urls: readonly string[];
  /** Takes precedence over `urls`. */
  readonly srv?: { readonly domain: string; readonly suffix?: string; readonly httpsOnly: boolean };
  readonly username?: string;
  readonly password?: string;
  /** PEM. */
  readonly tls: {
    readonly ca?: Buffer;
    readonly cert?: Buffer;
    readonly key?: Buffer;
    readonly names: TlsNames;
  };
}

/** Everything but the certificates. */
export function storeAddress({ etcd3 }: Pick<Config, 'etcd3'>): Omit<StoreOptions, 'tls'> {
  // The URL class would drop the ports 80 and 443.
  const [, scheme, named] = /^(https?:)\/\/([^/]+)/.exec(etcd3.url ?? '') ?? [];
  // `url` takes precedence, as in Patroni, so that all members of a mixed cluster use the same etcd.
  const hosts = named === undefined ? (etcd3.hosts ?? etcd3.host ?? []) : [named];
  const protocol = scheme ?? `${etcd3.protocol ?? 'http'}:`;
  const urls = hosts.flatMap((host) => {
    const address = parseAddress(host, etcd3.port);
    return address ? [`${protocol}//${addressText(address)}`] : [];
  });
  const { srv: domain, srv_suffix: suffix } = etcd3;
  const httpsOnly = protocol === 'https:' || (etcd3.cacert ?? etcd3.cert) !== undefined;
  const srv = domain === undefined ? undefined : { domain, ...given('suffix', suffix), httpsOnly };
  return {
    urls,
    ...given('srv', srv),
    ...given('username', etcd3.username),
    ...given('password', etcd3.password),
  };
}

/** The options that the local PostgreSQL gets at startup. The others are in ServerSettings. */
export function postgresOptions(config: Config) {
  const { postgresql, bootstrap } = config;
  const { superuser, replication, rewind } = postgresql.authentication;
  const script = bootstrap?.post_bootstrap ?? bootstrap?.post_init;
  return {
    name: config.name,
    scope: config.scope,
    dataDir: postgresql.data_dir,
    configDir: postgresql.config_dir,
    configBaseName: postgresql.config_base_name,
    ...given('customConf', postgresql.custom_conf),
    ...given('binDir', postgresql.bin_dir),
    binNames: named(postgresql.bin_name),
    listen: listenText(postgresql.listen),
    connectAddress: addressText(postgresql.connect_address),
    stateDir: config.tenure.state_dir,
    pgpassPath: postgresql.pgpass,
    superuser: credentials(superuser),
    replication: credentials(replication),
    ...(rewind ? { rewind: credentials(rewind) } : {}),
    database: postgresql.database,
    initdb: toolOptionList(bootstrap?.initdb ?? []),
    ...given('bootstrapPgHba', bootstrap?.pg_hba),
    ...given('postBootstrap', script),
    ...given('bootstrapMethod', bootstrapMethod(config)),
    useUnixSocket: postgresql.use_unix_socket,
    ctlTimeoutMs: postgresql.pg_ctl_timeout,
  };
}

/** Undefined: initdb. */
function bootstrapMethod({ bootstrap }: Config): BootstrapMethod | undefined {
  if (bootstrap === undefined || bootstrap.method === 'initdb') return undefined;
  const section = bootstrap[bootstrap.method];
  const words: Tree = isObject(section) ? section : {};
  const recovery = isObject(words.recovery_conf) ? words.recovery_conf : null;
  return {
    program: methodOf(bootstrap.method, section),
    recoveryConf:
      recovery === null
        ? null
        : Object.fromEntries(
            Object.entries(recovery).map(([name, value]) => [
              name.toLowerCase(),
              settingText(value as string),
            ]),
          ),
    keepRecoveryConf: parseBoolean(words.keep_existing_recovery_conf) ?? false,
  };
}

/** Where the REST API listens: one host, '' for every interface. */
export function restOptions({ restapi }: Config): { readonly listen: Address } {
  const [host = '*'] = restapi.listen.hosts;
  return { listen: { host: host === '*' ? '' : host, port: restapi.listen.port } };
}

/** Where other members reach the REST API. */
export function apiUrl({ restapi }: Pick<Config, 'restapi'>): string {
  const scheme = restapi.certfile === undefined ? 'http' : 'https';
  return `${scheme}://${addressText(restapi.connect_address)}/patroni`;
}

export function watchdogOptions({ watchdog }: Pick<Config, 'watchdog'>): {
  readonly policy: WatchdogPolicy;
  readonly device: string;
  readonly testing: boolean;
} {
  const { mode, safety_margin: margin, device, driver } = watchdog;
  return {
    policy: { mode, safetyMarginMs: margin === -1 ? null : margin },
    device,
    testing: driver === 'testing',
  };
}

interface Logins {
  readonly ctl: Pick<Config['ctl'], 'authentication'>;
  readonly restapi: Pick<Config['restapi'], 'authentication' | 'protect_writes'>;
  /** Absent in a client's file. */
  readonly postgresql?: { readonly authentication: Roles } | undefined;
}

/** The access rules of the REST API. */
export function restAccess(config: Logins & Pick<Config, 'restapi'>): {
  readonly credentials: Credentials;
  readonly hasDefaultLogin: boolean;
  readonly secondPassword?: string;
  readonly allowlist: readonly string[] | null;
  readonly includeMembers: boolean;
  readonly protectReads: boolean;
  readonly protectNames: boolean;
} {
  const { restapi } = config;
  const { authentication, allowlist = [], allowlist_include_members: includeMembers } = restapi;
  const hasDefaultLogin = authentication === undefined && restapi.protect_writes;
  const second = hasDefaultLogin ? roleLogin(config)?.password : restapi.second_password;
  return {
    credentials: hasDefaultLogin ? peerCredentials(config) : (authentication ?? null),
    hasDefaultLogin,
    ...given('secondPassword', second),
    allowlist: allowlist.length === 0 && !includeMembers ? null : allowlist,
    includeMembers,
    ...readProtection(restapi),
  };
}

export function readProtection({
  protect_reads: chosen,
}: {
  readonly protect_reads?: boolean | undefined;
}): {
  readonly protectReads: boolean;
  readonly protectNames: boolean;
} {
  return { protectReads: chosen === true, protectNames: chosen === undefined };
}

/** The login for requests to other members (C-3.8). */
export function peerCredentials(config: Logins): Credentials {
  const { ctl, restapi } = config;
  return ctl.authentication ?? restapi.authentication ?? withDerivedKey(roleLogin(config));
}

function roleLogin({ restapi, postgresql }: Logins): Credentials {
  return restapi.protect_writes && postgresql ? defaultRestLogin(postgresql.authentication) : null;
}

/** The headers of every response. Names are in lower case, so that a later header overrides one of the same name. */
export function restHeaders(
  { restapi }: Pick<Config, 'restapi'>,
  overTls: boolean,
): Readonly<Record<string, string>> {
  const { server_tokens: tokens, http_extra_headers: plain = {} } = restapi;
  const secure = overTls ? (restapi.https_extra_headers ?? {}) : {};
  const server = {
    original: {},
    productonly: { server: 'Patroni' },
    minimal: { server: `Patroni/${PATRONI_PROTOCOL_VERSION}` },
  }[tokens];
  const lower = (map: Readonly<Record<string, string>>): Readonly<Record<string, string>> =>
    Object.fromEntries(Object.entries(map).map(([name, value]) => [name.toLowerCase(), value]));
  return { ...server, ...lower(plain), ...lower(secure) };
}

/** Formats the address as `host,host:port`. */
function listenText(listen: ListenAddress): string {
  return `${listen.hosts.map(bracketed).join(',')}:${listen.port}`;
}

function credentials(user: Tree & { readonly username: string }): RoleCredentials {
  const set = ROLE_KEYS.filter((key) => user[key] !== undefined);
  return {
    username: user.username,
    ...Object.fromEntries(set.map((key) => [key, String(user[key])])),
  };
}

function named(names: Tree): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(names).flatMap(([tool, name]) =>
      name === undefined ? [] : [[tool, String(name)]],
    ),
  );
}

/** `{ key: value }`, or `{}` for undefined, because the types distinguish an absent key from an undefined one. */
function given<K extends string, V>(key: K, value: V | undefined): { readonly [P in K]?: V } {
  return (value === undefined ? {} : { [key]: value }) as { readonly [P in K]?: V };
}

/** The configured values that the log must mask. */
export function secretsOf(config: Config): readonly string[] {
  const users = Object.values(config.postgresql.authentication) as (Tree | undefined)[];
  const { etcd3, restapi, ctl } = config;
  const found = [
    etcd3.password,
    restapi.authentication?.password,
    restapi.second_password,
    restapi.keyfile_password,
    config.tenure.read_only_api?.authentication?.password,
    config.tenure.read_only_api?.keyfile_password,
    ctl.authentication?.password,
    ctl.keyfile_password,
    ctl.token,
    config.tenure.pooler_password,
    ...(config.tenure.poolers ?? []).map(({ user }) => user.password),
    ...users.flatMap((user) => [user?.password, user?.sslpassword]),
  ];
  return found.filter((value): value is string => typeof value === 'string' && value !== '');
}
