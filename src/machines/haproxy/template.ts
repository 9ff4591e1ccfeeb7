/** The one source of HAProxy's configuration: for `init`, and for the files in deploy (scripts/build/haproxy-files.ts). */
import {
  ifLua,
  LOG_RULE,
  primaryRules,
  READ_RULES,
  retrySection,
  scriptRules,
  TIMELINE_RULE,
} from './primary-rules.ts';

export const BACKENDS = ['leader', 'primary', 'replicas'] as const;
export type Backend = (typeof BACKENDS)[number];

type Lines = readonly string[];

/** The number of the last migration of haproxy.cfg. A change of the rules or of tenure.lua needs one, so that a reload is pending. */
export const RULES_VERSION = 7;
/** Holds the version, in a file of `init` and in the process that has loaded it. */
export const VERSION_VARIABLE = 'proc.rules';
export const VERSION_RULE = `\
    # Tells tenure-machine that this file needs no update.
    set-var ${VERSION_VARIABLE} int(${RULES_VERSION})`;

/** Starts all checks at once, because clients are held until the primary has passed one. */
export const SPREAD_RULE = 'max-spread-checks 10ms';
export const MAXCONN_COMMENT =
  '# More than "primary" and "replicas" together, which leaves room for "retry".';
export const LEADER_COMMENT =
  '# Asks the daemons which node is the primary. No client connects here, so a failed check closes no session.';

const USER_TIMEOUT = '30s';
/** tenure-machine rewrites the server lines of `init`, so the operator changes the time with `setenv TCP_UT`. */
export const SLOT_USER_TIMEOUT = `tcp-ut "\${TCP_UT-${USER_TIMEOUT}}"`;

/** With tcp-ut, a session ends at the first unanswered probe after that time, so several must come before it. */
export const SERVER_PROBES = { idle: 'srvtcpka-idle 10s', interval: 'srvtcpka-intvl 5s' };

export const REPLICA_BALANCE = `\
    # A cancel request comes on a new connection, possibly encrypted, and must reach the session's replica.
    balance source
    hash-type consistent`;

export interface HaproxyOptions {
  /** Follows the primary by plain health checks, without the backend `leader` and the script. */
  readonly plainChecks: boolean;
  readonly comments: boolean;
  readonly logs: boolean;
  /** Text, because the chart passes expressions. */
  readonly maxconn: { readonly global: string; readonly eachPort?: string };
  readonly idleTimeout: string;
  readonly binds: Readonly<Record<'primary' | 'replicas' | 'retry' | 'stats', string>>;
  /** The path of tenure.lua. By default it lies beside the file. */
  readonly script?: string;
  /** The rules for an HAProxy without Lua, which otherwise rejects the file. */
  readonly withoutLua?: { readonly global: string; readonly primary: string };
  /** The daemons delay an unchanged answer. This is for checks with TLS and `inter 1s`. */
  readonly longChecks?: boolean;
  readonly adminSocket?: string;
  /** A file of the networks that may connect. */
  readonly clientsFile?: string;
  readonly resolvers?: {
    readonly name: string;
    readonly settings: Lines;
    readonly initAddr: string;
  };
  /** The last lines of a backend. */
  readonly servers: (backend: Backend) => Lines;
}

export const HAPROXY_DEFAULTS: Omit<HaproxyOptions, 'servers'> = {
  plainChecks: false,
  comments: true,
  logs: true,
  maxconn: { global: '2300', eachPort: '1000' },
  idleTimeout: '24d',
  binds: {
    primary: '*:5000',
    replicas: '*:5001',
    retry: '127.0.0.1:7001',
    stats: '127.0.0.1:7000',
  },
};

/** What follows `server NAME HOST:` in a backend. */
export function serverTarget(
  backend: Backend,
  ports: { readonly rest: number; readonly postgres: number },
  userTimeout = `tcp-ut ${USER_TIMEOUT}`,
): string {
  return {
    leader: `${ports.rest} check`,
    primary: `${ports.postgres} ${userTimeout}`,
    replicas: `${ports.postgres} ${userTimeout} check port ${ports.rest}`,
  }[backend];
}

/** A session rule sees the address that the PROXY protocol gives, and no connection rule of the operator skips it. */
export function clientsRule(file: string): string {
  return `tcp-request session reject unless { src -f ${file} }`;
}

export function indented(lines: readonly (string | false | undefined)[]): string {
  return lines.flatMap((line) => (line ? [`    ${line}`] : [])).join('\n');
}

/** The section `stats` comes last, so that a caller can append to it. */
export function haproxyText(options: HaproxyOptions): string {
  const { plainChecks, comments, resolvers } = options;
  const routes = plainChecks
    ? [plainPrimarySection, replicasSection]
    : [leaderSection, primarySection, replicasSection, () => retrySection(options.binds.retry)];
  const render = (section: Section): string =>
    section(options)
      .split('\n')
      .filter((line) => comments || (line !== '' && !line.trimStart().startsWith('#')))
      .join('\n');
  const sections = [
    render(globalSection),
    ...(resolvers ? [`resolvers ${resolvers.name}\n${indented(resolvers.settings)}`] : []),
    ...[defaultsSection, ...routes, statsSection].map(render),
  ];
  return `${sections.join('\n\n')}\n`;
}

type Section = (options: HaproxyOptions) => string;

const globalSection: Section = (options) => {
  const { adminSocket, plainChecks, maxconn, logs, script, withoutLua } = options;
  const settings = indented([
    adminSocket && `stats socket ${adminSocket} mode 600 level admin\n${VERSION_RULE}`,
    !plainChecks && MAXCONN_COMMENT,
    `maxconn ${maxconn.global}`,
    !plainChecks && SPREAD_RULE,
    logs && 'log stdout format raw local0 notice',
    !plainChecks && script === undefined && 'default-path config',
  ]);
  if (plainChecks) return `global\n${settings}`;
  return `global\n${settings}\n${ifLua(scriptRules(script ?? 'tenure.lua'), withoutLua?.global)}`;
};

const defaultsSection: Section = ({ resolvers, logs, maxconn, idleTimeout }) => `defaults
${indented([
  resolvers &&
    `default-server resolvers ${resolvers.name} resolve-prefer ipv4 init-addr ${resolvers.initAddr}`,
  'mode tcp',
  logs && 'log global',
  maxconn.eachPort && `maxconn ${maxconn.eachPort}`,
])}

    # A retry on the same server would only delay a client that reconnects during a failover.
    retries 0
    timeout connect 200ms

    # A long statement or a LISTEN is silent too, so these limits are close to HAProxy's maximum.
    timeout client ${idleTimeout}
    timeout server ${idleTimeout}
    # For a client that does not close its end after PostgreSQL has closed the session.
    timeout client-fin 30s

    # Keepalives end the session of a vanished client after a minute, which frees its locks.
    option clitcpka
    clitcpka-idle 30s
    clitcpka-intvl 10s
    clitcpka-cnt 3
    option srvtcpka
    ${SERVER_PROBES.idle}
    ${SERVER_PROBES.interval}
    srvtcpka-cnt 3
    # tcp-ut ends a session whose server acknowledges nothing, also after a reload, when no checks run. Linux
    # also ends one whose server reads nothing for that long while the buffers are full. It is on each
    # server line, because HAProxy ignores it in default-server.

    # How long a daemon may take to answer a check. A standby holds its answer for up to 900 ms.
    timeout check 1s

    # fall 3: a single lost packet does not mark a node down.
    # fastinter: a failed check is repeated at once, so a demoted node is still removed quickly.
    # on-marked-down: sessions to a node that lost its role are closed, so that clients reconnect.
    # A check must connect within both inter and timeout connect. Raise the two if round trips take
    # more than 100 ms.
    default-server inter 200ms fastinter 5ms downinter 100ms fall 3 rise 1 on-marked-down shutdown-sessions`;

export function longCheck(path: string): string {
  return `\
    # With "hold", the daemon delays an unchanged answer by up to that many ms, which saves TLS handshakes.
    option httpchk OPTIONS ${path}&hold=1800
    timeout check 2s`;
}

export const LONG_REPLICA_CHECK = `${longCheck('/replica?drain')}\n    http-check send-state`;

const SHORT_LEADER_CHECK = `\
    # With "hold", even of 0 ms, a primary fails this check shortly before a planned stop.
    option httpchk OPTIONS /primary?watch&hold=0`;

const leaderSection: Section = ({ servers, longChecks }) => `\
${LEADER_COMMENT}
backend leader
    # With "watch", a standby answers at the moment of its promotion, and a primary adds its timeline.
${longChecks ? longCheck('/primary?watch') : SHORT_LEADER_CHECK}
    http-check send-state
${TIMELINE_RULE}
    default-server downinter 50ms
${indented(servers('leader'))}`;

function listen(name: 'primary' | 'replicas', { binds, clientsFile }: HaproxyOptions): string {
  return `listen ${name}\n${indented([`bind ${binds[name]}`, clientsFile && clientsRule(clientsFile)])}`;
}

const logRule: Section = ({ withoutLua }) => ifLua(LOG_RULE, withoutLua && '');

const primarySection: Section = (options) => `${listen('primary', options)}
${ifLua(primaryRules(options.binds.retry), options.withoutLua?.primary)}

${logRule(options)}

${indented(options.servers('primary'))}`;

const plainPrimarySection: Section = (options) => `${listen('primary', options)}
    option httpchk OPTIONS /primary
    # The daemon delays its answer while it is about to become primary, unless HAProxy still has it UP.
    http-check send-state
    http-check expect status 200
${indented(options.servers('replicas'))}`;

const replicasSection: Section = (options) => `${listen('replicas', options)}
${REPLICA_BALANCE}
    # A replica that is being drained, or lags, answers 404. It gets no new sessions and keeps the open ones.
${options.longChecks ? LONG_REPLICA_CHECK : '    option httpchk OPTIONS /replica?drain'}
    http-check disable-on-404
    http-check expect status 200
${options.plainChecks ? '' : `${ifLua(READ_RULES, options.withoutLua && '')}\n${logRule(options)}\n`}\
${indented(options.servers('replicas'))}`;

const statsSection: Section = ({ binds }) => `listen stats
    bind ${binds.stats}
    mode http
    timeout client 10s
    stats enable
    stats uri /`;
