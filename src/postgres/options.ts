/** The fixed options of a LocalPostgres, and the paths derived from them. Reloadable settings are in ServerSettings. */
import { existsSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import type { Clock } from '../base/clock.ts';
import type { Log } from '../base/log/log.ts';

/** A database user and its libpq connection parameters. */
export interface Credentials {
  readonly username: string;
  /** Absent if the server is not expected to ask for a password. */
  readonly password?: string;
  readonly sslmode?: string;
  readonly sslcert?: string;
  readonly sslkey?: string;
  readonly sslpassword?: string;
  readonly sslrootcert?: string;
  readonly sslcrl?: string;
  readonly sslcrldir?: string;
  readonly gssencmode?: string;
  readonly channel_binding?: string;
  readonly sslnegotiation?: string;
}

/** Options of initdb and pg_basebackup as written in YAML: strings, or maps with one entry. */
export type ToolOptions =
  readonly (string | Readonly<Record<string, unknown>>)[] | Readonly<Record<string, unknown>>;

/** A custom bootstrap or replica creation method. */
export interface CustomMethod {
  readonly name: string;
  /** The command line. It is split into words and run without a shell. */
  readonly command: string;
  /** Passed as `--name=value`. */
  readonly options: Readonly<Record<string, string>>;
  /** Omits the standard arguments: scope, data directory, role and connection string. */
  readonly noParameters: boolean;
  /** The data directory is not emptied before the method runs. */
  readonly keepData: boolean;
  /** Works without a server to copy from. */
  readonly noLeader?: true;
  /** The pgBackRest restore of `tenure.backup.create_replicas`. */
  readonly fromRepository?: true;
  /** That setting is absent, so the method applies only where it is as safe as pg_basebackup, and faster. */
  readonly automatic?: boolean;
}

export interface BootstrapMethod {
  readonly program: CustomMethod;
  /** Recovery settings, including targets, for the restored data. If null, the server starts directly as a primary. */
  readonly recoveryConf: Readonly<Record<string, string>> | null;
  /** Keeps the recovery.signal and recovery settings that the program wrote. */
  readonly keepRecoveryConf: boolean;
}

export interface LocalPostgresOptions {
  /** The member's name, from which application_name and the slot name are derived. */
  readonly name: string;
  /** The cluster's name, also used as cluster_name. */
  readonly scope: string;
  readonly dataDir: string;
  /** The directory of postgresql.conf; default: the data directory. */
  readonly configDir?: string;
  /** The base name of `postgresql.conf` and `postgresql.base.conf`; default `postgresql`. */
  readonly configBaseName?: string;
  /** A file that the generated configuration includes instead of `postgresql.base.conf`. */
  readonly customConf?: string;
  /** '' or absent: PATH, then Debian's /usr/lib/postgresql/<major>/bin. */
  readonly binDir?: string;
  /** Custom executable names for `postgres`, `initdb` and the other tools. */
  readonly binNames?: Readonly<Record<string, string>>;
  /** `host:port`; several hosts as `a,b:port`; `*` for all. */
  readonly listen: string;
  /** The `host:port` at which other members reach this server. Its certificate may carry this host name. */
  readonly connectAddress: string;
  /** The daemon's state directory; default `<dataDir>.tenure`. It is never inside the data directory (S7). */
  readonly stateDir?: string;
  readonly pgpassPath: string;
  readonly superuser: Credentials;
  /** Fallback credentials, tried when the server rejects `superuser`; see sql/users.ts. */
  readonly otherSuperuser?: Credentials;
  readonly replication: Credentials;
  /** The user for pg_rewind; default: the superuser. */
  readonly rewind?: Credentials;
  /** Database to connect to; default `postgres`. */
  readonly database?: string;
  readonly initdb?: ToolOptions;
  /** Lines appended to initdb's own pg_hba.conf when there is no `postgresql.pg_hba`. */
  readonly bootstrapPgHba?: readonly string[];
  /** `bootstrap.post_bootstrap` or `post_init`: a command line; the DSN is appended. */
  readonly postBootstrap?: string;
  /** `bootstrap.method` where it is not initdb. */
  readonly bootstrapMethod?: BootstrapMethod;
  readonly basebackup?: ToolOptions;
  /** Connect to the local server through its socket directory. */
  readonly useUnixSocket?: boolean;
  /** `pg_ctl_timeout`: the limit for short operations on the local server, ms; default 60,000. */
  readonly ctlTimeoutMs?: number;
  readonly clock: Clock;
  readonly log: Log;
}

/** Every path that this folder touches. */
export type Places = Readonly<ReturnType<typeof placesOf>>;

export const isDebianConfigDir = (path: string): boolean =>
  /\/etc\/postgresql\/\d+\/[^/]+\/?$/.test(path);

/**
 * The name of the generated file in Debian's directory after a major upgrade. Purging the old version's package
 * drops every cluster that has a postgresql.conf there, with its data.
 */
export const UPGRADED_CONF = 'tenure.conf';

export function placesOf(options: LocalPostgresOptions) {
  const dataDir = resolve(options.dataDir);
  const configDir = options.configDir ? resolve(options.configDir) : dataDir;
  const word = options.configBaseName ?? 'postgresql';
  const upgraded = join(configDir, UPGRADED_CONF);
  const baseConf = join(configDir, `${word}.base.conf`);
  return {
    dataDir,
    configDir,
    stateDir: options.stateDir
      ? resolve(options.stateDir)
      : join(dirname(dataDir), `${basename(dataDir)}.tenure`),
    /** The postgresql.conf that Tenure generates. */
    conf:
      isDebianConfigDir(configDir) && existsSync(upgraded)
        ? upgraded
        : join(configDir, `${word}.conf`),
    /** The original postgresql.conf, renamed. */
    baseConf,
    customConf: options.customConf,
    /** The user's file that `conf` includes: `customConf`, or else `baseConf`. */
    userConf: resolve(configDir, options.customConf ?? baseConf),
    hba: join(configDir, 'pg_hba.conf'),
    ident: join(configDir, 'pg_ident.conf'),
    standbySignal: join(dataDir, 'standby.signal'),
    recoverySignal: join(dataDir, 'recovery.signal'),
    postmasterPid: join(dataDir, 'postmaster.pid'),
    wal: join(dataDir, 'pg_wal'),
  };
}

/** `a,b:port` → addresses as PostgreSQL takes them in listen_addresses, and the port. */
export interface Listen {
  readonly addresses: readonly string[];
  readonly port: number;
}

/** @throws RangeError the port is invalid */
export function parseListen(text: string): Listen {
  const colon = text.lastIndexOf(':');
  const bare = colon < 0 || text.endsWith(']');
  const hosts = bare ? text : text.slice(0, colon);
  const port = bare ? 5432 : Number(text.slice(colon + 1));
  if (!Number.isInteger(port) || port < 1 || port > 65_535) {
    throw new RangeError(`listen ${JSON.stringify(text)}: expected host:port`);
  }
  const addresses = hosts
    .split(',')
    .map((host) => host.trim().replace(/^\[(.*)\]$/, '$1'))
    .filter((host) => host !== '');
  return { addresses, port };
}

/**
 * Returns the TCP address of the local server. Loopback is preferred, because pg_hba.conf often admits the superuser
 * only from there. Otherwise the first listen address is used.
 */
export function localAddress(listen: Listen): string | null {
  const { addresses } = listen;
  if (addresses.some((address) => ['*', '0.0.0.0', '127.0.0.1'].includes(address)))
    return '127.0.0.1';
  if (addresses.some((address) => ['::', '::1'].includes(address))) return '::1';
  return addresses.find((address) => address.toLowerCase() === 'localhost') ?? addresses[0] ?? null;
}
