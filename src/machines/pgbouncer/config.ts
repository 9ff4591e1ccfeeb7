/** pgbouncer.ini, and the edits that tenure-machine makes to it. */

import { hasBehavior } from '../../base/program-versions.ts';
import { serviceCommand } from '../../base/system-commands.ts';
import { COPIED_ROLES_QUERY } from '../../postgres/sql/pooler-lookup.ts';
import type { Row } from '../../postgres/sql/session.ts';
import { LOOKUP_DATABASE } from '../../protocol/poolers.ts';
import {
  companyCa,
  hostPort,
  type Layout,
  listenAddress,
  localAddress,
  type Ports,
} from '../layout.ts';
import { DEFAULT_SIZE } from './pool-sizes.ts';

interface Machine {
  readonly address: string;
  readonly published?: boolean | undefined;
  readonly layout: Layout;
  readonly ports: Ports;
}

export const PGBOUNCER_ROLE = 'tenure_pgbouncer';

const LOOKUP_QUERY = `SELECT * FROM ${PGBOUNCER_ROLE}.credentials($1)`;
/** PgBouncer's default from version 1.24 on. */
const PREPARED_STATEMENTS = 200;

/**
 * JDBC sends extra_float_digits at its login. An ignored parameter is the condition of CVE-2026-107349 in PgBouncer 1.20
 * to 1.26.0, which can track it instead. Ignoring `options` too would avoid that, but drop a client's search_path silently.
 */
const IGNORED = 'ignore_startup_parameters = extra_float_digits';
const IGNORED_LINE = new RegExp(`^${IGNORED}$`, 'm');
/** IntervalStyle is the default. */
const TRACKED = 'track_extra_parameters = IntervalStyle, extra_float_digits';

/** For each key of `tenure.pools`: PgBouncer's name, and the value in a new pgbouncer.ini. */
export const FIRST_POOL_SETTINGS = [
  { key: 'mode', name: 'pool_mode', first: 'transaction' },
  { key: 'max_clients', name: 'max_client_conn', first: 1000 },
  { key: 'size', name: 'default_pool_size', first: DEFAULT_SIZE },
] as const;
const FIRST_POOL_LINES = [
  '; A pause for a switchover needs transaction pooling.',
  ...FIRST_POOL_SETTINGS.map(({ name, first }) => `${name} = ${first}`),
];
const NO_LOG = 'log_connections = 0';
/** Enough for any number of logins, which would otherwise open a whole pool. */
const LOOKUP_POOL = 'pool_size=2';

const routeOf = ({ address, ports }: Machine): string =>
  `host=${localAddress(address)} port=${ports.primary}`;

/** How the daemon verifies the machines' PgBouncers. */
export function poolerTls({ caCert, serverCa }: Layout, isCompany: boolean): string {
  const [mode, file] = isCompany ? ['verify-ca', serverCa] : ['verify-full', caCert];
  return `sslmode=${mode}&sslrootcert=${encodeURI(file).replaceAll('+', '%2B')}`;
}

export function poolerUrls({ layout, ports }: Machine, addresses: readonly string[]): string[] {
  const tls = poolerTls(layout, companyCa(layout) !== null);
  return addresses.map(
    (host) => `postgresql://${PGBOUNCER_ROLE}@${hostPort(host, ports.pgbouncer)}/pgbouncer?${tls}`,
  );
}

/**
 * @param version what `pgbouncer --version` prints; empty if it is not installed yet
 * @param serverCa null: the CA of PostgreSQL's certificate is unknown
 */
export function pgbouncerConfig(
  machine: Machine,
  version: string,
  serverCa: string | null = machine.layout.caCert,
): string {
  const canTrack = hasBehavior('tracksExtraParameters', version);
  const { layout, ports } = machine;
  const route = routeOf(machine);
  return `; PgBouncer in front of this machine's HAProxy. After a change, run: ${serviceCommand('reload', 'tenure-pgbouncer')}

[databases]
* = ${route}
; Tenure tests the route through this entry before it resumes the others after a switchover.
tenure_probe = ${route} dbname=postgres

[pgbouncer]
listen_addr = ${listenAddress(machine)}
listen_port = ${ports.pgbouncer}
unix_socket_dir =

; That file asks for a password, and rejects the clients outside tenure.client_networks.
auth_type = hba
auth_hba_file = ${layout.pgbouncerHba}

; Clients log in with their PostgreSQL passwords. tenure-machine adds auth_dbname or, before
; PgBouncer 1.19, copies the roles to auth_file. It does neither if you change these settings.
auth_file = ${layout.pgbouncerUsers}
auth_user = ${PGBOUNCER_ROLE}
auth_query = ${LOOKUP_QUERY}
admin_users = ${PGBOUNCER_ROLE}

client_tls_sslmode = require
client_tls_cert_file = ${layout.serverCert}
client_tls_key_file = ${layout.serverCert}
server_tls_sslmode = ${serverCa === null ? 'require' : `verify-ca\nserver_tls_ca_file = ${serverCa}`}

${FIRST_POOL_LINES.join('\n')}
; The default of 15 s would be added to every failover.
server_login_retry = 0.1

tcp_keepidle = 30
tcp_keepintvl = 10
tcp_keepcnt = 3
${canTrack ? TRACKED : IGNORED}
${NO_LOG}
log_disconnections = 0
`;
}

const addTo = (text: string, section: string, line: string): string =>
  text.replace(new RegExp(`^\\[${section}\\].*`, 'm'), (heading) => `${heading}\n${line}`);

/** Takes two steps, because a reload applies ignore_startup_parameters, and only a restart track_extra_parameters. */
function withTracking(text: string, settings: Row): string {
  const { track_extra_parameters: tracked, ignore_startup_parameters: ignored } = settings;
  if (tracked === undefined || ignored !== 'extra_float_digits') return text;
  if (/\bextra_float_digits\b/.test(tracked ?? ''))
    return text.replace(IGNORED_LINE, 'ignore_startup_parameters =');
  // The operator's own list may be in an included file.
  const isChosen =
    /^\s*track_extra_parameters\b/m.test(text) || !/^(IntervalStyle)?$/.test(tracked ?? '');
  return isChosen ? text : text.replace(IGNORED_LINE, `${TRACKED}\n${IGNORED}`);
}

/** @param settings those of the running PgBouncer */
export function withCorrections(text: string, settings: Row): string {
  const corrected = withTracking(text, settings);
  const isChosen = /^\s*max_prepared_statements\b/m.test(text);
  return settings.max_prepared_statements === '0' && !isChosen
    ? addTo(corrected, 'pgbouncer', `max_prepared_statements = ${PREPARED_STATEMENTS}`)
    : corrected;
}

/** Ends the lookup in each client's database, unless the operator has configured the lookup. */
export function withLookup(machine: Machine, text: string, settings: Row): string {
  const { auth_query: query, auth_user: user, auth_file: file, auth_dbname: database } = settings;
  const isEdited =
    query !== LOOKUP_QUERY || user !== PGBOUNCER_ROLE || !text.includes(LOOKUP_QUERY);
  if (isEdited || database || /^[^;#\n]*auth_dbname/m.test(text)) return text;
  if (database === undefined)
    return file === machine.layout.pgbouncerUsers
      ? text.replaceAll(LOOKUP_QUERY, () => COPIED_ROLES_QUERY)
      : text;
  const routed = addTo(text, 'databases', `${LOOKUP_DATABASE} = ${routeOf(machine)}`);
  return addTo(routed, 'pgbouncer', `auth_dbname = ${LOOKUP_DATABASE}`);
}

/**
 * Includes the files of `tenure.pools` in place of the pool settings that the operator has not changed. They are two,
 * because a second `[pgbouncer]` would reset that section.
 */
export function withPoolFiles(machine: Machine, text: string, logsConnections = false): string {
  const { pgbouncer, pgbouncerDefaults, pgbouncerPools } = machine.layout;
  const lookup = `${LOOKUP_DATABASE} = ${routeOf(machine)}`;
  let lines = text.split('\n').map((one) => (one === lookup ? `${one} ${LOOKUP_POOL}` : one));
  const [defaults, pools] = [`%include ${pgbouncerDefaults}`, `%include ${pgbouncerPools}`];
  const has = (wanted: string): boolean => lines.some((one) => one.trim() === wanted);
  if (!has(defaults)) {
    lines = lines.filter((one) => !FIRST_POOL_LINES.includes(one));
    const heading = lines.findLastIndex((one) => /^\s*\[pgbouncer\]/.test(one));
    if (heading < 0) throw new Error(`${pgbouncer} has no section [pgbouncer]`);
    lines.splice(
      heading + 1,
      0,
      '; The defaults of tenure.pools. A setting here overrides them on this machine.',
      defaults,
    );
  }
  if (!has(pools)) {
    const first = lines.findIndex((one) => /^\s*[[%]/.test(one));
    lines.splice(
      first,
      0,
      '; The databases and roles of tenure.pools. An entry here overrides them on this machine.',
      pools,
      '',
    );
  }
  const [included, noLog] = [lines.indexOf(defaults), lines.indexOf(NO_LOG)];
  // The line from `init` moves above the defaults, where it applies again once the setting is off.
  if (logsConnections && included > 0 && noLog > included)
    lines = lines
      .toSpliced(noLog, 1)
      .toSpliced(included - Number(lines[included - 1]?.[0] === ';'), 0, NO_LOG);
  return lines.join('\n');
}
